//! Writes an encoded protobuf message as JSON, in the form of etcd's gateway: names as in the
//! `.proto` files, 64-bit integers as strings, bytes as base64, and no default values.
//!
//! A decoded message can take fifty times its encoded size. So a large one is never decoded as a
//! whole: the messages in it are written one at a time.

use bytes::{Buf as _, Bytes};
use prost::encoding::{self, DecodeContext, WireType, decode_key, skip_field};
use prost::{DecodeError, Message as _};
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, SerializeOptions};
use serde_json::Serializer;

const WRITING: SerializeOptions = SerializeOptions::new().use_proto_field_name(true);

/// The largest message that is decoded as a whole.
const WHOLE_BYTES: usize = 16 << 10;

/// Appends the JSON form of a service's response to `text`.
///
/// # Errors
/// The message cannot be decoded.
pub fn message(
    kind: MessageDescriptor,
    message: Bytes,
    text: &mut Vec<u8>,
) -> Result<(), DecodeError> {
    // prost also refuses the response to more than 50 nested transactions. The recursion for these
    // is limited, because a response is as deep as its request.
    if message.len() <= WHOLE_BYTES
        && let Ok(decoded) = DynamicMessage::decode(kind.clone(), message.clone())
    {
        serialize(&decoded, text);
        return Ok(());
    }
    Pieces::new(kind, message).write(text, usize::MAX).map(drop)
}

/// Writes a message in pieces, so that its whole text need not be in memory either.
pub struct Pieces {
    kind: MessageDescriptor,
    message: Bytes,
    fields: std::vec::IntoIter<FieldDescriptor>,
    /// The list of messages that is being written: their kind, and those that are left.
    list: Option<(MessageDescriptor, Occurrences)>,
    /// Whether the object has been opened, which its first member does.
    is_open: bool,
}

impl Pieces {
    /// Begins with a service's response.
    pub fn new(kind: MessageDescriptor, message: Bytes) -> Self {
        Self {
            fields: Vec::from_iter(kind.fields()).into_iter(),
            kind,
            message,
            list: None,
            is_open: false,
        }
    }

    /// Appends to `text` until it has `enough_bytes`. Returns true if the message is complete.
    ///
    /// # Errors
    /// The message cannot be decoded.
    pub fn write(&mut self, text: &mut Vec<u8>, enough_bytes: usize) -> Result<bool, DecodeError> {
        while text.len() < enough_bytes {
            if let Some((kind, elements)) = &mut self.list {
                match elements.next_message()? {
                    Some(element) => {
                        text.push(b',');
                        message(kind.clone(), element, text)?;
                    }
                    None => {
                        text.push(b']');
                        self.list = None;
                    }
                }
            } else if let Some(field) = self.fields.next() {
                self.field(&field, text)?;
            } else {
                text.extend_from_slice(if self.is_open { b"}" } else { b"{}" });
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Writes a field, but of a list of messages only the first.
    fn field(&mut self, field: &FieldDescriptor, text: &mut Vec<u8>) -> Result<(), DecodeError> {
        let mut occurrences = Occurrences {
            tag: field.number(),
            rest: self.message.clone(),
        };
        let kind = match field.kind() {
            Kind::Message(kind) if !field.is_map() => kind,
            _ => return self.plain_field(occurrences, text),
        };
        let Some(first) = occurrences.next_message()? else {
            return Ok(());
        };
        self.begin_member(text);
        text.extend_from_slice(format!("\"{}\":", field.name()).as_bytes());
        if field.is_list() {
            text.push(b'[');
            self.list = Some((kind.clone(), occurrences));
        }
        message(kind, first, text)
    }

    /// Takes the member from the JSON form of a message that has only this field.
    fn plain_field(
        &mut self,
        mut occurrences: Occurrences,
        text: &mut Vec<u8>,
    ) -> Result<(), DecodeError> {
        let mut alone = DynamicMessage::new(self.kind.clone());
        while let Some(wire_type) = occurrences.next_key()? {
            let Occurrences { tag, rest } = &mut occurrences;
            alone.merge_field(*tag, wire_type, rest, DecodeContext::default())?;
        }
        let mut object = Vec::new();
        serialize(&alone, &mut object);
        if let [b'{', member @ .., b'}'] = &object[..]
            && !member.is_empty()
        {
            self.begin_member(text);
            text.extend_from_slice(member);
        }
        Ok(())
    }

    fn begin_member(&mut self, text: &mut Vec<u8>) {
        text.push(if self.is_open { b',' } else { b'{' });
        self.is_open = true;
    }
}

/// The values of one field in the rest of a message.
struct Occurrences {
    tag: u32,
    rest: Bytes,
}

impl Occurrences {
    /// Moves to the next value.
    fn next_key(&mut self) -> Result<Option<WireType>, DecodeError> {
        while self.rest.has_remaining() {
            let (tag, wire_type) = decode_key(&mut self.rest)?;
            if tag == self.tag {
                return Ok(Some(wire_type));
            }
            skip_field(wire_type, tag, &mut self.rest, DecodeContext::default())?;
        }
        Ok(None)
    }

    fn next_message(&mut self) -> Result<Option<Bytes>, DecodeError> {
        let Some(wire_type) = self.next_key()? else {
            return Ok(None);
        };
        let (mut message, context) = (Bytes::new(), DecodeContext::default());
        encoding::bytes::merge(wire_type, &mut message, &mut self.rest, context)?;
        Ok(Some(message))
    }
}

fn serialize(message: &DynamicMessage, text: &mut Vec<u8>) {
    message
        .serialize_with_options(&mut Serializer::new(text), &WRITING)
        .expect("writing to a vector never fails");
}

#[cfg(test)]
mod tests {
    use keystead_proto::etcdserverpb::{ResponseHeader, WatchResponse};
    use keystead_proto::mvccpb::{Event, KeyValue};

    use super::*;

    #[test]
    fn pieces_of_any_size_give_the_text_of_the_decoded_message() {
        let kind = crate::describe("/etcdserverpb.Watch/Watch");
        let kind = kind.expect("a method").output();
        let event = |value_bytes| Event {
            kv: Some(KeyValue {
                key: "k".into(),
                value: vec![7; value_bytes].into(),
                mod_revision: 5,
                ..KeyValue::default()
            }),
            ..Event::default()
        };
        let full = WatchResponse {
            header: Some(ResponseHeader::default()),
            watch_id: 3,
            fragment: true,
            cancel_reason: "\"why\"".into(),
            events: vec![event(1), Event::default(), event(2 * WHOLE_BYTES)],
            ..WatchResponse::default()
        };
        for response in [WatchResponse::default(), full] {
            let encoded = Bytes::from(response.encode_to_vec());
            let decoded = DynamicMessage::decode(kind.clone(), encoded.clone());
            let mut expected = Vec::new();
            serialize(&decoded.expect("it was encoded"), &mut expected);
            for piece_bytes in [1, 100, 1 << 20] {
                let (mut pieces, mut text) =
                    (Pieces::new(kind.clone(), encoded.clone()), Vec::new());
                let mut enough_bytes = piece_bytes;
                while !pieces.write(&mut text, enough_bytes).expect("it is valid") {
                    enough_bytes = text.len() + piece_bytes;
                }
                assert_eq!(str::from_utf8(&text), str::from_utf8(&expected));
            }
        }
    }
}
