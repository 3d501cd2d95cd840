//! Reads and edits JSON text without re-encoding its values, so that metadata keeps its numbers and
//! the order of its fields. serde_json's features for that would change how every other crate of an
//! application parses JSON.

use serde::de::IgnoredAny;
use serde_json::{Deserializer, Number, Value};

/// Parses `text`. Unlike serde_json by default, it gives each number the nearest `f64`.
pub(super) fn parse(text: &str) -> serde_json::Result<Value> {
    let mut value = serde_json::from_str(text)?;
    round_correctly(&mut value, text.trim());
    Ok(value)
}

/// The text of the field `name` of a valid object.
pub(super) fn field<'a>(object: &'a str, name: &str) -> Option<&'a str> {
    let parts = parts(object);
    let mut fields = parts.chunks_exact(2);
    fields.rfind(|it| is_named(it[0], name)).map(|it| it[1])
}

/// A valid object with its field `name` replaced by `value`, or with that field appended.
pub(super) fn with_field(object: &str, name: &str, value: &str) -> String {
    let parts = parts(object);
    let fields = parts.chunks_exact(2).map(|it| match is_named(it[0], name) {
        true => format!("{}:{value}", it[0]),
        false => it.join(":"),
    });
    let added = field(object, name).is_none();
    let added = added.then(|| format!("{}:{value}", Value::from(name)));
    format!("{{{}}}", Vec::from_iter(fields.chain(added)).join(","))
}

fn round_correctly(value: &mut Value, text: &str) {
    match value {
        Value::Number(number) if number.is_f64() => {
            if let Some(nearest) = text.parse().ok().and_then(Number::from_f64) {
                *number = nearest;
            }
        }
        Value::Array(elements) => {
            for (element, text) in elements.iter_mut().zip(parts(text)) {
                round_correctly(element, text);
            }
        }
        Value::Object(fields) => {
            for field in parts(text).chunks_exact(2) {
                let name: String = serde_json::from_str(field[0]).unwrap_or_default();
                if let Some(value) = fields.get_mut(&name) {
                    round_correctly(value, field[1]);
                }
            }
        }
        _ => {}
    }
}

/// The elements of an array, or the names and values of an object in turn.
fn parts(container: &str) -> Vec<&str> {
    let mut rest = container.trim_start().get(1..).unwrap_or_default();
    let mut parts = Vec::new();
    loop {
        rest = rest.trim_start_matches([' ', '\t', '\n', '\r', ',', ':']);
        let mut values = Deserializer::from_str(rest).into_iter::<IgnoredAny>();
        if !matches!(values.next(), Some(Ok(_))) {
            return parts;
        }
        let part;
        (part, rest) = rest.split_at(values.byte_offset());
        parts.push(part);
    }
}

fn is_named(quoted: &str, name: &str) -> bool {
    serde_json::from_str::<String>(quoted).is_ok_and(|it| it == name)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn every_float_is_parsed_as_it_was_written() {
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..2000 {
            let float = f64::from_bits(random.u64(..));
            let value = json!({"a": [float, {"b\"": -float}], "c": "1.0"});
            assert_eq!(parse(&value.to_string()).ok(), Some(value));
        }
    }

    #[test]
    fn a_field_is_read_and_replaced_without_changing_the_others() {
        let object = r#" { "z" : [1.0, "]"] , "a":18446744073709551616,"\u007a":{ "z": null } } "#;
        assert_eq!(field(object, "a"), Some("18446744073709551616"));
        assert_eq!(field(object, "z"), Some(r#"{ "z": null }"#));
        assert_eq!(field(object, "b"), None);
        assert_eq!(
            with_field(r#"{"z": 1.0}"#, "a", "[]"),
            r#"{"z":1.0,"a":[]}"#
        );
        assert_eq!(with_field(r#"{"z":1,"a":2}"#, "z", "3"), r#"{"z":3,"a":2}"#);
        assert_eq!(with_field("{}", "a", "1"), r#"{"a":1}"#);
    }
}
