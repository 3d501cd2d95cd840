//! Replaces an `:authority` that is not the authority of a URI, before `h2` refuses the request.
//! Many gRPC clients send their target there: a list of addresses, or the path of a socket file.
//! grpc-go accepts any text, and no service reads it.
//!
//! Only a connection whose first request needs it is filtered. The replacement has the length of
//! the original, so HPACK's tables of the client and of `h2` evict the same entries. The filter
//! therefore needs no table of its own: a reference to the entry finds the replacement.

use std::borrow::Cow;
use std::io;
use std::ops::Range;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, BytesMut};
use httlib_huffman::DecoderSpeed;
use http::uri::Authority;
use prost::encoding::{decode_varint, encode_varint};
use tokio::io::{AsyncRead, ReadBuf};

use super::head::{HEAD_BYTES, HEADERS, Head, PREFACE_BYTES};

/// The largest frame that `h2` accepts. A larger one is passed on, and `h2` refuses it.
const FRAME_BYTES: usize = 16 << 10;
/// The flags of a HEADERS frame that put other data around its fields.
const PADDED: u8 = 0x08;
const PRIORITY: u8 = 0x20;
/// The index of `:authority` in HPACK's static table.
const AUTHORITY_INDEX: usize = 1;
/// Marks an HPACK string in Huffman code.
const HUFFMAN: u8 = 0x80;
/// The letter of a replacement. No letter has a shorter Huffman code, so a frame never grows.
const FILLER: u8 = b'a';

/// Filters the bytes that a client sends.
pub(super) struct AuthorityFilter {
    need: Need,
    /// How many further bytes belong to the preface, or to a frame that is passed on unchanged.
    to_pass: usize,
    /// The part of a frame's head, or of a HEADERS frame, that has arrived.
    incomplete: Vec<u8>,
    /// The filtered bytes that have not been read yet.
    filtered: BytesMut,
}

/// Whether a connection needs the filter.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Need {
    Unknown,
    Needed,
    Needless,
}

impl AuthorityFilter {
    pub(super) fn new() -> Self {
        Self {
            need: Need::Unknown,
            to_pass: PREFACE_BYTES,
            incomplete: Vec::new(),
            filtered: BytesMut::new(),
        }
    }

    /// Whether the rest of the connection may be read without the filter.
    pub(super) fn is_finished(&self) -> bool {
        self.need == Need::Needless && self.filtered.is_empty()
    }

    /// Reads from `stream` through the filter.
    pub(super) fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        stream: &mut (impl AsyncRead + Unpin),
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        while self.filtered.is_empty() {
            ready!(Pin::new(&mut *stream).poll_read(cx, buffer))?;
            if buffer.filled().len() == before {
                return Poll::Ready(Ok(()));
            }
            self.push(&buffer.filled()[before..]);
            buffer.set_filled(before);
        }
        let length = self.filtered.len().min(buffer.remaining());
        buffer.put_slice(&self.filtered[..length]);
        self.filtered.advance(length);
        Poll::Ready(Ok(()))
    }

    fn push(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() && self.need != Need::Needless {
            let taken;
            if self.to_pass > 0 {
                (taken, bytes) = bytes.split_at(self.to_pass.min(bytes.len()));
                self.to_pass -= taken.len();
                self.filtered.extend_from_slice(taken);
            } else {
                (taken, bytes) = bytes.split_at(self.missing().min(bytes.len()));
                self.incomplete.extend_from_slice(taken);
                self.pass_if_complete();
            }
        }
        self.filtered.extend_from_slice(bytes);
    }

    /// How many bytes must still arrive before the incomplete ones can be passed on.
    fn missing(&self) -> usize {
        let head = Head::parse(&self.incomplete).filter(is_inspected);
        HEAD_BYTES + head.map_or(0, |head| head.length) - self.incomplete.len()
    }

    fn pass_if_complete(&mut self) {
        let Some(head) = Head::parse(&self.incomplete).filter(|_| self.missing() == 0) else {
            return;
        };
        if !is_inspected(&head) {
            self.to_pass = head.length;
        } else if replace_authority(&mut self.incomplete, head.flags) {
            self.need = Need::Needed;
        } else if self.need == Need::Unknown {
            self.need = Need::Needless;
        }
        self.filtered.extend_from_slice(&self.incomplete);
        self.incomplete.clear();
    }
}

/// Pseudo-headers come first, so the CONTINUATION frames after a full frame do not hold them.
fn is_inspected(head: &Head) -> bool {
    head.kind == HEADERS && head.length <= FRAME_BYTES
}

/// Replaces the authority in a HEADERS frame if `h2` would refuse it. Returns true if it did.
fn replace_authority(frame: &mut Vec<u8>, flags: u8) -> bool {
    let Some((place, text)) = find_authority(frame, flags) else {
        return false;
    };
    // An empty text has no valid replacement of the same length.
    if text.is_empty() || Authority::try_from(&*text).is_ok() {
        return false;
    }
    let replacement = huffman_string(&vec![FILLER; text.len()]);
    frame.splice(place, replacement);
    let length = (frame.len() - HEAD_BYTES) as u32;
    frame[..3].copy_from_slice(&length.to_be_bytes()[1..]);
    true
}

/// Returns the place of the authority's string in a HEADERS frame, and its text. None if the frame
/// only refers to a table for it, or is malformed. The forms of a field are those of RFC 7541,
/// section 6.
fn find_authority(frame: &[u8], flags: u8) -> Option<(Range<usize>, Cow<'_, [u8]>)> {
    let (mut begin, mut end) = (HEAD_BYTES, frame.len());
    if flags & PADDED != 0 {
        end = end.checked_sub(usize::from(*frame.get(begin)?))?;
        begin += 1;
    }
    if flags & PRIORITY != 0 {
        begin += 5;
    }
    let mut rest = frame.get(begin..end)?;
    loop {
        let (prefix_bits, is_literal) = match rest.first()?.leading_zeros() {
            0 => (7, false),
            1 => (6, true),
            2 => (5, false),
            _ => (4, true),
        };
        let index = take_integer(&mut rest, prefix_bits)?;
        if !is_literal {
            continue;
        }
        let is_authority = match index {
            0 => *take_string(&mut rest)?.text()? == *b":authority",
            index => index == AUTHORITY_INDEX,
        };
        let value_begin = end - rest.len();
        let value = take_string(&mut rest)?;
        if is_authority {
            return Some((value_begin..end - rest.len(), value.text()?));
        }
    }
}

/// A string as HPACK sends it.
struct Coded<'a> {
    bytes: &'a [u8],
    is_huffman: bool,
}

impl<'a> Coded<'a> {
    fn text(&self) -> Option<Cow<'a, [u8]>> {
        if !self.is_huffman {
            return Some(self.bytes.into());
        }
        let mut text = Vec::new();
        httlib_huffman::decode(self.bytes, &mut text, DecoderSpeed::FiveBits).ok()?;
        Some(text.into())
    }
}

fn take_string<'a>(rest: &mut &'a [u8]) -> Option<Coded<'a>> {
    let is_huffman = rest.first()? & HUFFMAN != 0;
    let length = take_integer(rest, 7)?;
    let bytes = rest.split_off(..length)?;
    Some(Coded { bytes, is_huffman })
}

/// What does not fit the prefix of an HPACK integer follows it in the form of protobuf's varint.
fn take_integer(rest: &mut &[u8], prefix_bits: u8) -> Option<usize> {
    let full = (1 << prefix_bits) - 1;
    let prefix = usize::from(*rest.split_off_first()?) & full;
    if prefix < full {
        return Some(prefix);
    }
    full.checked_add(decode_varint(rest).ok()?.try_into().ok()?)
}

fn huffman_string(text: &[u8]) -> Vec<u8> {
    const FULL: usize = 0x7f;
    let mut coded = Vec::new();
    httlib_huffman::encode(text, &mut coded).expect("every byte has a code");
    let mut string = vec![HUFFMAN | coded.len().min(FULL) as u8];
    if let Some(more) = coded.len().checked_sub(FULL) {
        encode_varint(more as u64, &mut string);
    }
    string.extend(coded);
    string
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn frame(kind: u8, flags: u8, payload: &[u8]) -> Vec<u8> {
        let length = (payload.len() as u32).to_be_bytes();
        [&length[1..], &[kind, flags, 0, 0, 0, 1], payload].concat()
    }

    /// A request with `:method`, `:path`, an authority in the static table's name, and `:scheme`.
    fn request(authority: &[u8]) -> Vec<u8> {
        let fields = [
            b"\x83\x04\x02/a\x41",
            &huffman_string(authority)[..],
            b"\x86",
        ];
        frame(HEADERS, 0, &fields.concat())
    }

    fn filter(frames: &[u8], step: usize) -> (Vec<u8>, Need) {
        let mut filter = AuthorityFilter::new();
        let sent = [&[0; PREFACE_BYTES], frames].concat();
        sent.chunks(step).for_each(|some| filter.push(some));
        (filter.filtered[PREFACE_BYTES..].to_vec(), filter.need)
    }

    #[test]
    fn odd_authorities_are_replaced_however_the_bytes_are_split() {
        let data = frame(0, 0, &request(b"x,y:1:2"));
        let connection = |authorities: [&[u8]; 3]| {
            let requests = authorities.map(request).join(&data[..]);
            [frame(4, 0, &[]), requests].concat()
        };
        let sent = connection([b"/s.sock", b"host:1", &[b'#'; 300]]);
        let expected = connection([b"aaaaaaa", b"host:1", &[b'a'; 300]]);
        for step in 1..=sent.len() {
            assert!(
                filter(&sent, step) == (expected.clone(), Need::Needed),
                "{step}"
            );
        }
    }

    #[test]
    fn an_authority_is_found_in_every_form_of_a_field() {
        let coded_name = [b"\x10", &huffman_string(b":authority")[..]].concat();
        for (flags, before, after) in [
            (0, &b"\x01"[..], &b""[..]),
            (0, b"\x11", b""),
            (0, b"\x40\x0a:authority", b""),
            (0, &coded_name, b""),
            (0, b"\x3f\xe1\x1f\xff\x01\x41", b""),
            (PADDED | PRIORITY, b"\x02\0\0\0\0\x10\x41", b"\0\0"),
        ] {
            let with = |value: &[u8]| frame(HEADERS, flags, &[before, value, after].concat());
            let (filtered, _) = filter(&with(b"\x04/a/\xff"), 100);
            assert_eq!(filtered, with(&huffman_string(b"aaaa")), "{before:?}");
        }
    }

    #[test]
    fn a_connection_that_begins_with_a_valid_authority_is_not_filtered() {
        let sent = [request(b"host:1"), request(b"/s.sock")].concat();
        assert!(filter(&sent, 7) == (sent, Need::Needless));
    }

    proptest! {
        #[test]
        fn any_text_becomes_a_valid_authority_of_the_same_length(text: Vec<u8>) {
            let text = [b"/", &text[..]].concat();
            let (filtered, _) = filter(&request(&text), 1000);
            prop_assert_eq!(filtered, request(&vec![FILLER; text.len()]));
        }

        #[test]
        fn any_frame_stays_a_frame_and_never_grows(
            flags: u8,
            name in prop::sample::select(vec![&b""[..], b"\x41\x83", b"\x41\x88", b"\x41\x05"]),
            payload: Vec<u8>,
        ) {
            let sent = frame(HEADERS, flags, &[name, &payload].concat());
            let (filtered, _) = filter(&sent, 1000);
            let head = Head::parse(&filtered).expect("a frame");
            prop_assert_eq!(HEAD_BYTES + head.length, filtered.len());
            prop_assert!(filtered.len() <= sent.len());
        }
    }
}
