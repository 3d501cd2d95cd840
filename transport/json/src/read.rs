//! Reads JSON into an encoded protobuf message, by the rules of Go's protojson with which etcd
//! reads it. prost-reflect's reader has other rules for numbers, base64, enums and repeated names,
//! and `serde_json` stops it at 42 nested transactions.
//!
//! `serde_json` checks the syntax first and reads each single value. This file only walks through
//! the objects and arrays that belong to the message.

use base64::Engine as _;
use base64::alphabet;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use bytes::Bytes;
use prost::encoding::{WireType, encode_key, encode_varint};
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};
use serde::de::IgnoredAny;
use serde_json::Deserializer;

/// How many transactions may be nested in each other: as many as a member decodes.
pub const MAX_NESTED_TXNS: usize = 256;
/// How many messages may be nested. Each transaction takes two: itself and an operation.
const MAX_DEPTH: usize = 2 * MAX_NESTED_TXNS + 1;

/// Why a document is not a message.
#[derive(Debug, thiserror::Error)]
pub enum Unreadable {
    /// The document is not JSON.
    #[error(transparent)]
    Syntax(#[from] serde_json::Error),
    /// The document is not text.
    #[error("the document is not UTF-8: {0}")]
    Encoding(#[from] std::str::Utf8Error),
    /// The message with this name is not an object.
    #[error("expected a JSON object for {0}")]
    NotAnObject(String),
    /// This repeated field is not an array.
    #[error("expected a JSON array for the field {0}")]
    NotAnArray(String),
    /// This field has a value of another type.
    #[error("invalid value for the field {0}: expected {1}")]
    Value(String, &'static str),
    /// An object names this field twice.
    #[error("the field {0} is given twice")]
    Twice(String),
    /// These fields belong to the same `oneof`.
    #[error("the fields {0} and {1} exclude each other")]
    Exclusive(String, String),
    /// More than [`MAX_NESTED_TXNS`] transactions are nested in each other.
    #[error("transactions are nested too deep")]
    TooDeep,
}

/// Returns the length of the first JSON value in `text` and the white space before it. None if
/// `text` has only white space.
///
/// # Errors
/// `text` does not begin with a complete value. If [`serde_json::Error::is_eof`] is true, more text
/// may complete it.
pub fn first_value(text: &[u8]) -> Result<Option<usize>, serde_json::Error> {
    let mut values = Deserializer::from_slice(text).into_iter::<IgnoredAny>();
    match values.next() {
        Some(value) => value.map(|_| Some(values.byte_offset())),
        None => Ok(None),
    }
}

/// Encodes the message in the first JSON value of `text`. Without a value, the message is empty.
/// Unknown fields and unknown names of enum values are ignored.
///
/// # Errors
/// Every kind of [`Unreadable`].
pub fn message(kind: &MessageDescriptor, text: &[u8]) -> Result<Bytes, Unreadable> {
    let Some(length) = first_value(text)? else {
        return Ok(Bytes::new());
    };
    let mut rest = Rest(str::from_utf8(&text[..length])?);
    Ok(rest.message(kind, MAX_DEPTH)?.into())
}

/// What is left of a document with valid syntax.
struct Rest<'a>(&'a str);

/// The value of a field, as the wire has it.
enum Value {
    Varint(u64),
    Delimited(Vec<u8>),
}

impl<'a> Rest<'a> {
    fn message(&mut self, kind: &MessageDescriptor, levels: usize) -> Result<Vec<u8>, Unreadable> {
        let below = levels.checked_sub(1).ok_or(Unreadable::TooDeep)?;
        if !self.skip("{") {
            return Err(Unreadable::NotAnObject(kind.name().to_owned()));
        }
        let (mut encoded, mut seen) = (Vec::new(), SeenFields::default());
        while !self.skip("}") {
            let name: String = serde_json::from_str(self.take_value()?)?;
            self.skip(":");
            let field = kind.get_field_by_json_name(&name);
            match field.or_else(|| kind.get_field_by_name(&name)) {
                Some(field) => {
                    let is_null = self.skip("null");
                    seen.add(&field, is_null)?;
                    if !is_null {
                        self.field(&field, below, &mut encoded)?;
                    }
                }
                None => drop(self.take_value()?),
            }
            self.skip(",");
        }
        Ok(encoded)
    }

    fn field(
        &mut self,
        field: &FieldDescriptor,
        levels: usize,
        encoded: &mut Vec<u8>,
    ) -> Result<(), Unreadable> {
        if !field.is_list() {
            return self.element(field, levels, encoded);
        }
        if !self.skip("[") {
            return Err(Unreadable::NotAnArray(field.name().to_owned()));
        }
        while !self.skip("]") {
            self.element(field, levels, encoded)?;
            self.skip(",");
        }
        Ok(())
    }

    fn element(
        &mut self,
        field: &FieldDescriptor,
        levels: usize,
        encoded: &mut Vec<u8>,
    ) -> Result<(), Unreadable> {
        let value = match field.kind() {
            Kind::Message(kind) => Some(Value::Delimited(self.message(&kind, levels)?)),
            kind => scalar(&kind, self.take_value()?)
                .map_err(|expected| Unreadable::Value(field.name().to_owned(), expected))?,
        };
        let keeps_default = field.is_list() || field.supports_presence();
        match value {
            Some(Value::Varint(number)) if number != 0 || keeps_default => {
                encode_key(field.number(), WireType::Varint, encoded);
                encode_varint(number, encoded);
            }
            Some(Value::Delimited(bytes)) if !bytes.is_empty() || keeps_default => {
                encode_key(field.number(), WireType::LengthDelimited, encoded);
                encode_varint(bytes.len() as u64, encoded);
                encoded.extend(bytes);
            }
            _ => {}
        }
        Ok(())
    }

    /// Skips `token` if it comes next, and returns true if it did.
    fn skip(&mut self, token: &str) -> bool {
        self.0 = self.0.trim_ascii_start();
        let after = self.0.strip_prefix(token);
        self.0 = after.unwrap_or(self.0);
        after.is_some()
    }

    /// Takes the text of the next value. It may be nested to any depth.
    fn take_value(&mut self) -> Result<&'a str, Unreadable> {
        let length = first_value(self.0.as_bytes())?.unwrap_or_default();
        let (value, rest) = self.0.split_at(length);
        self.0 = rest;
        Ok(value.trim_ascii_start())
    }
}

/// The fields that an object has named so far, and whether each was null.
#[derive(Default)]
struct SeenFields(Vec<(FieldDescriptor, bool)>);

impl SeenFields {
    fn add(&mut self, field: &FieldDescriptor, is_null: bool) -> Result<(), Unreadable> {
        let oneof = field.containing_oneof().filter(|_| !is_null);
        for (earlier, was_null) in &self.0 {
            let name = || field.name().to_owned();
            if earlier == field {
                return Err(Unreadable::Twice(name()));
            }
            if oneof.is_some() && !was_null && earlier.containing_oneof() == oneof {
                return Err(Unreadable::Exclusive(earlier.name().to_owned(), name()));
            }
        }
        self.0.push((field.clone(), is_null));
        Ok(())
    }
}

/// Reads a value that is not a message. None for the unknown name of an enum value.
///
/// # Errors
/// What the value should have been.
fn scalar(kind: &Kind, value: &str) -> Result<Option<Value>, &'static str> {
    let string = value
        .starts_with('"')
        .then(|| serde_json::from_str::<String>(value));
    let string = string.transpose().map_err(|_| "valid Unicode")?;
    let integer_in = |min: i128, max: i128| {
        let integer = integer(string.as_deref().unwrap_or(value));
        // The wire has a negative number as its two's complement in 64 bits.
        integer
            .filter(|it| (min..=max).contains(it))
            .map(|it| Value::Varint(it as u64))
    };
    let value = match kind {
        Kind::Bool => value
            .parse::<bool>()
            .map(|it| Value::Varint(it.into()))
            .or(Err("true or false")),
        Kind::Int64 => integer_in(i64::MIN.into(), i64::MAX.into()).ok_or("an integer of 64 bits"),
        Kind::Uint32 => integer_in(0, u32::MAX.into()).ok_or("an unsigned integer of 32 bits"),
        Kind::Uint64 => integer_in(0, u64::MAX.into()).ok_or("an unsigned integer of 64 bits"),
        Kind::String => string
            .map(|it| Value::Delimited(it.into()))
            .ok_or("a string"),
        Kind::Bytes => string
            .and_then(base64)
            .map(Value::Delimited)
            .ok_or("a string in base64"),
        Kind::Enum(values) => match &string {
            Some(name) => {
                let known = values.get_value_by_name(name);
                return Ok(known.map(|it| Value::Varint(i64::from(it.number()) as u64)));
            }
            None => integer_in(i32::MIN.into(), i32::MAX.into()).ok_or("a name or an integer"),
        },
        // A test shows that no request has such a field.
        _ => Err("a type that the gateway can read"),
    };
    value.map(Some)
}

/// Reads a JSON number that is a whole number, such as `-7`, `7.0` or `0.7e1`, without rounding.
fn integer(text: &str) -> Option<i128> {
    // Only a string can hold something that is not a number of JSON.
    if first_value(text.as_bytes()).ok()? != Some(text.len())
        || text.starts_with(|it| !matches!(it, '-' | '0'..='9'))
    {
        return None;
    }
    let (decimal, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = decimal.split_once('.').unwrap_or((decimal, ""));
    let digits = [whole, fraction].concat();
    let significant = digits.trim_end_matches('0');
    if matches!(significant, "" | "-") {
        return Some(0);
    }
    let shift = significant.len() as i64 - whole.len() as i64;
    let zeros = u32::try_from(exponent.parse::<i64>().ok()?.checked_sub(shift)?).ok()?;
    significant
        .parse::<i128>()
        .ok()?
        .checked_mul(10i128.checked_pow(zeros)?)
}

/// Reads base64 as Go does: either alphabet, padded if the length says so, with line breaks.
fn base64(mut text: String) -> Option<Vec<u8>> {
    let has = |letters: [u8; 2]| letters.iter().any(|it| text.as_bytes().contains(it));
    let alphabet = if has(*b"-_") {
        &alphabet::URL_SAFE
    } else {
        &alphabet::STANDARD
    };
    let padding = match text.len() % 4 {
        0 => DecodePaddingMode::RequireCanonical,
        _ => DecodePaddingMode::RequireNone,
    };
    if has(*b"\r\n") {
        text.retain(|letter| !matches!(letter, '\r' | '\n'));
    }
    let config = GeneralPurposeConfig::new()
        .with_decode_padding_mode(padding)
        .with_decode_allow_trailing_bits(true);
    GeneralPurpose::new(alphabet, config).decode(text).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_field_of_every_request_has_a_type_that_can_be_read() {
        let mut kinds = Vec::new();
        for service in crate::DESCRIPTORS.services() {
            kinds.extend(service.methods().map(|method| method.input()));
        }
        let mut next = 0;
        while let Some(kind) = kinds.get(next).cloned() {
            for field in kind.fields() {
                assert!(!field.is_map(), "{}", field.full_name());
                match field.kind() {
                    Kind::Message(inner) if kinds.contains(&inner) => {}
                    Kind::Message(inner) => kinds.push(inner),
                    kind => {
                        let is_read = ["true", "1", "\"\""].map(|it| scalar(&kind, it).is_ok());
                        assert!(is_read.contains(&true), "{}", field.full_name());
                    }
                }
            }
            next += 1;
        }
    }
}
