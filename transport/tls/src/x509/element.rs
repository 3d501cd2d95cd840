//! The elements of DER in which extensions are written. Every function takes its input whole, or
//! returns None.
//!
//! x509-parser's own decoders of extensions stop at the first part that they cannot read, and
//! report success. They would drop a damaged list of excluded names.

use der::asn1::AnyRef;
use der::{Decode as _, Reader as _, SliceReader, Tag};
use x509_parser::asn1_rs::Oid;

pub(super) const BOOLEAN: u8 = 0x01;
pub(super) const INTEGER: u8 = 0x02;
pub(super) const BIT_STRING: u8 = 0x03;
pub(super) const OCTET_STRING: u8 = 0x04;
const OBJECT_IDENTIFIER: u8 = 0x06;
const SEQUENCE: u8 = 0x30;
/// These bits of a tag say that its number follows in further bytes. Go refuses such tags.
const LONG_TAG: u8 = 0x1f;

/// A tag and its content.
#[derive(Clone, Copy)]
pub(super) struct Element<'a> {
    pub(super) tag: u8,
    pub(super) content: &'a [u8],
}

impl<'a> Element<'a> {
    /// Returns the only element of `bytes`.
    pub(super) fn single(bytes: &'a [u8]) -> Option<Self> {
        match Self::all(bytes)?[..] {
            [element] => Some(element),
            _ => None,
        }
    }

    /// Returns the elements that fill `bytes`.
    pub(super) fn all(bytes: &'a [u8]) -> Option<Vec<Self>> {
        let mut reader = SliceReader::new(bytes).ok()?;
        let mut all = Vec::new();
        while let Some(tag) = reader.peek_byte() {
            let content = AnyRef::decode(&mut reader).ok()?.value();
            all.push((tag & LONG_TAG != LONG_TAG).then_some(Self { tag, content })?);
        }
        Some(all)
    }

    /// Returns the content if the element has this tag.
    pub(super) fn tagged(self, tag: u8) -> Option<&'a [u8]> {
        (self.tag == tag).then_some(self.content)
    }

    pub(super) fn sequence(self) -> Option<Vec<Self>> {
        Self::all(self.tagged(SEQUENCE)?)
    }

    /// Reads a sequence of optional fields, which have these tags and this order.
    pub(super) fn fields<const N: usize>(self, tags: [u8; N]) -> Option<[Option<Self>; N]> {
        let mut given = self.sequence()?.into_iter().peekable();
        let fields = tags.map(|tag| given.next_if(|field| field.tag == tag));
        given.next().is_none().then_some(fields)
    }

    /// Reads the content as a boolean, whatever the tag.
    pub(super) fn boolean(self) -> Option<bool> {
        AnyRef::new(Tag::Boolean, self.content)
            .ok()?
            .decode_as()
            .ok()
    }

    /// Reads the content as a count, whatever the tag.
    pub(super) fn count(self) -> Option<u32> {
        AnyRef::new(Tag::Integer, self.content)
            .ok()?
            .decode_as()
            .ok()
    }

    /// Returns an object identifier with dots. As in Go, each of its numbers must fit 31 bits.
    pub(super) fn identifier(self) -> Option<String> {
        let fits = |number: &[u8]| number.len() < 5 || number.len() == 5 && number[0] < 0x88;
        self.policy().filter(|_| self.numbers().all(fits))
    }

    /// Returns the identifier of a policy, whose numbers may have any size.
    pub(super) fn policy(self) -> Option<String> {
        let bytes = self.tagged(OBJECT_IDENTIFIER)?;
        let is_valid = *bytes.last()? < 0x80 && self.numbers().all(|number| number[0] != 0x80);
        is_valid.then(|| Oid::new(bytes.into()).to_id_string())
    }

    /// The numbers of an object identifier. Each byte but a number's last has its highest bit set.
    fn numbers(self) -> impl Iterator<Item = &'a [u8]> {
        self.content.split_inclusive(|byte| *byte < 0x80)
    }
}
