//! The gateway's JSON. An input is a line with the path of a method, and its request. An accepted
//! request must be valid protobuf, and stay the same when it is written and read again.

#![no_main]

use bytes::Bytes;
use keystead_fuzz::{first_line, write_seeds};
use keystead_json::{describe, read, write};
use prost::Message as _;
use prost_reflect::{DescriptorPool, DynamicMessage, Kind, MessageDescriptor, Value};

libfuzzer_sys::fuzz_target!(init: write_seeds(seeds), |input: &[u8]| {
    translate(input);
});

fn translate(input: &[u8]) -> Option<()> {
    let (path, document) = first_line(input)?;
    let kind = describe(path)?.input();
    let written = json(&kind, read::message(&kind, document).ok()?);
    assert_eq!(
        json(&kind, read::message(&kind, written.as_bytes()).unwrap()),
        written
    );
    Some(())
}

fn json(kind: &MessageDescriptor, message: Bytes) -> String {
    let mut text = Vec::new();
    write::message(kind.clone(), message, &mut text).unwrap();
    String::from_utf8(text).unwrap()
}

fn seeds() -> Vec<Vec<u8>> {
    let mut seeds = Vec::new();
    for service in DescriptorPool::decode(keystead_proto::DESCRIPTORS)
        .unwrap()
        .services()
    {
        for method in service.methods() {
            let request = json(
                &method.input(),
                filled(method.input(), 3).encode_to_vec().into(),
            );
            let seed = format!("/{}/{}\n{request}", service.full_name(), method.name());
            translate(seed.as_bytes()).expect("a seed is valid");
            seeds.push(seed.into());
        }
    }
    seeds
}

/// A message with a value in every field, and `levels` of messages below it.
fn filled(kind: MessageDescriptor, levels: usize) -> DynamicMessage {
    let mut message = DynamicMessage::new(kind.clone());
    for field in kind.fields() {
        let value = match field.kind() {
            Kind::Message(inner) if levels > 0 => Value::Message(filled(inner, levels - 1)),
            Kind::Bool => Value::Bool(true),
            Kind::Int64 => Value::I64(i64::MIN),
            Kind::Uint32 => Value::U32(u32::MAX),
            Kind::Uint64 => Value::U64(u64::MAX),
            Kind::String => Value::String("é\n".into()),
            Kind::Bytes => Value::Bytes("a/key".into()),
            Kind::Enum(_) => Value::EnumNumber(1),
            _ => continue,
        };
        match field.is_list() {
            true => message.set_field(&field, Value::List(vec![value])),
            false => message.set_field(&field, value),
        }
    }
    message
}
