//! Writes an encoded protobuf message as JSON, in the form of etcd's gateway: names as in the
//! `.proto` files, 64-bit integers as strings, bytes as base64, and no default values.

use bytes::{Buf as _, Bytes};
use prost::encoding::{self, DecodeContext, decode_key};
use prost::{DecodeError, Message as _};
use prost_reflect::{DynamicMessage, Kind, MessageDescriptor, SerializeOptions, Value};
use serde_json::Serializer;

const WRITING: SerializeOptions = SerializeOptions::new().use_proto_field_name(true);

/// Appends the JSON form of a service's response to `text`.
///
/// # Errors
/// The message cannot be decoded.
pub fn message(
    kind: MessageDescriptor,
    message: Bytes,
    text: &mut Vec<u8>,
) -> Result<(), DecodeError> {
    let decoded = DynamicMessage::decode(kind.clone(), message.clone());
    decoded
        .or_else(|_| decode_deep(kind, message))?
        .serialize_with_options(&mut Serializer::new(text), &WRITING)
        .expect("writing to a vector never fails");
    Ok(())
}

/// Decodes the response to more than 50 nested transactions, which prost refuses. The recursion is
/// limited, because a response is as deep as its request.
fn decode_deep(kind: MessageDescriptor, mut message: Bytes) -> Result<DynamicMessage, DecodeError> {
    let mut decoded = DynamicMessage::new(kind.clone());
    while message.has_remaining() {
        let (tag, wire_type) = decode_key(&mut message)?;
        let field = kind.get_field(tag).map(|field| (field.kind(), field));
        let Some((Kind::Message(inner), field)) = field else {
            decoded.merge_field(tag, wire_type, &mut message, DecodeContext::default())?;
            continue;
        };
        let mut bytes = Bytes::new();
        encoding::bytes::merge(
            wire_type,
            &mut bytes,
            &mut message,
            DecodeContext::default(),
        )?;
        let value = Value::Message(decode_deep(inner, bytes)?);
        match decoded.get_field_mut(&field) {
            Value::List(list) => list.push(value),
            single => *single = value,
        }
    }
    Ok(decoded)
}
