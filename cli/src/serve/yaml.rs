//! Parses the YAML of a configuration file as etcd's library does, within limits of time and memory.
//! `file.rs` calls it and gives the values their meaning.

use std::fmt;

use serde::de::{self, DeserializeSeed, EnumAccess, MapAccess, SeqAccess, VariantAccess, Visitor};
use serde_json::{Map, Number, Value};

use crate::serve::value;

/// The most `[` and `{` in a file. The parser's time grows with the square of their depth, and it
/// checks the depth only afterwards. Their number bounds it without a parser of our own.
const MAX_BRACKETS: usize = 1000;
/// The most keys and values, counting an alias as what it stands for. All options together have 400.
const MAX_VALUES: usize = 10_000;
/// The most bytes of text in these keys and values.
const MAX_TEXT_BYTES: usize = 1 << 20;

/// The key whose value holds further entries of its map.
const MERGE_KEY: &str = "<<";

/// Parses the first document of `text`. Of a key that stands twice in a map, the last value counts.
///
/// # Errors
/// Why the text is not YAML, or which limit it exceeds.
pub fn parse(text: &str) -> Result<Value, String> {
    if text.matches(['[', '{']).count() > MAX_BRACKETS {
        return Err(format!("more than {MAX_BRACKETS} opening brackets"));
    }
    let Some(document) = yaml_serde::Deserializer::from_str(text).next() else {
        return Ok(Value::Null);
    };
    let mut size = Size::default();
    let parsed = (&mut size).deserialize(document);
    size.check()?;
    parsed.map_err(|error| {
        // They look like spaces, and come with text that was copied from a web page.
        let hint = match text.contains('\u{a0}') {
            true => "; the file has no-break spaces, which must be replaced by spaces",
            false => "",
        };
        format!("not YAML: {error}{hint}")
    })
}

/// Parses a number as YAML 1.1 writes it, which [`parse`] returns as a text: with `_` anywhere after
/// its first character, with a leading 0 for base 8, or with a prefix in capitals.
pub fn number(text: &str) -> Option<Number> {
    if text.starts_with('_') {
        return None;
    }
    let plain = text.replace('_', "");
    let signed = value::integer(&plain).map(Number::from);
    let whole = signed.or_else(|_| value::unsigned(&plain).map(Number::from));
    whole.ok().or_else(|| Number::from_f64(plain.parse().ok()?))
}

/// The size of the values that were built so far. It builds them as a visitor.
#[derive(Default)]
struct Size {
    values: usize,
    text_bytes: usize,
}

impl Size {
    fn check(&self) -> Result<(), String> {
        let exceeded = if self.values > MAX_VALUES {
            format!("{MAX_VALUES} keys and values")
        } else if self.text_bytes > MAX_TEXT_BYTES {
            format!("{MAX_TEXT_BYTES} bytes of text")
        } else {
            return Ok(());
        };
        Err(format!(
            "more than {exceeded}, counting what aliases repeat"
        ))
    }
}

impl<'de> DeserializeSeed<'de> for &mut Size {
    type Value = Value;

    fn deserialize<D: de::Deserializer<'de>>(self, node: D) -> Result<Value, D::Error> {
        self.values += 1;
        self.check().map_err(de::Error::custom)?;
        node.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for &mut Size {
    type Value = Value;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("a text, a number of at most 64 bits, a boolean, a list or a map")
    }

    fn visit_none<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, on: bool) -> Result<Value, E> {
        Ok(on.into())
    }

    fn visit_i64<E>(self, number: i64) -> Result<Value, E> {
        Ok(number.into())
    }

    fn visit_u64<E>(self, number: u64) -> Result<Value, E> {
        Ok(number.into())
    }

    /// As in etcd, `.inf` and `.nan` are refused.
    fn visit_f64<E: de::Error>(self, number: f64) -> Result<Value, E> {
        let finite = Number::from_f64(number).map(Value::Number);
        finite.ok_or_else(|| E::custom("the number is not finite"))
    }

    fn visit_str<E>(self, text: &str) -> Result<Value, E> {
        self.text_bytes += text.len();
        Ok(text.into())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        let mut list = Vec::new();
        while let Some(item) = items.next_element_seed(&mut *self)? {
            list.push(item);
        }
        Ok(list.into())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Value, A::Error> {
        let mut map = Map::new();
        while let Some(key) = entries.next_key_seed(&mut *self)? {
            let value = entries.next_value_seed(&mut *self)?;
            match key {
                Value::String(key) if key == MERGE_KEY => merge(&mut map, value)?,
                Value::String(key) => drop(map.insert(key, value)),
                Value::Array(_) | Value::Object(_) => {
                    return Err(de::Error::custom("a key is a list or a map"));
                }
                other => drop(map.insert(other.to_string(), value)),
            }
        }
        Ok(map.into())
    }

    /// A value with a tag such as `!secret`. As in etcd, the tag is ignored.
    fn visit_enum<A: EnumAccess<'de>>(self, tagged: A) -> Result<Value, A::Error> {
        let (_tag, value) = tagged.variant_seed(&mut *self)?;
        value.newtype_variant_seed(self)
    }
}

/// Adds the entries of one map or of several. They replace the entries before them, and among
/// several maps the first has precedence.
fn merge<E: de::Error>(map: &mut Map<String, Value>, merged: Value) -> Result<(), E> {
    let maps = match merged {
        Value::Array(maps) => maps,
        one => vec![one],
    };
    for other in maps.into_iter().rev() {
        let Value::Object(entries) = other else {
            return Err(E::custom(
                "the value of << is neither a map nor a list of maps",
            ));
        };
        map.extend(entries);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn merges_repeated_keys_tags_and_further_documents_are_read_as_in_etcd() {
        for (text, expected) in [
            ("", json!(null)),
            ("# a comment", json!(null)),
            ("a: 1\na: 2", json!({"a": 2})),
            ("a: 1\n---\nb: 2\n---\n", json!({"a": 1})),
            ("a: !secret b\n5: c", json!({"a": "b", "5": "c"})),
            ("a: [\nb\n]", json!({"a": ["b"]})),
            (
                "a: &a {x: 1, y: 1}\nb: {<<: *a, y: 2}",
                json!({"a": {"x": 1, "y": 1}, "b": {"x": 1, "y": 2}}),
            ),
            ("x: 0\n<<: [{x: 1}, {x: 2, y: 2}]", json!({"x": 1, "y": 2})),
        ] {
            assert_eq!(parse(text), Ok(expected), "{text}");
        }
    }

    #[test]
    fn nesting_and_aliases_are_limited() {
        let nested = |open: &str, close: &str, depth| open.repeat(depth) + &close.repeat(depth);
        let doublings = (1..100).map(|at| format!("a{at}: &a{at} [*a{0}, *a{0}]\n", at - 1));
        let long_text = format!("a: &a {}\nb: [{}]", "x".repeat(100_000), "*a,".repeat(11));
        for (text, reason) in [
            (nested("[", "]", 100_000), "more than 1000 opening brackets"),
            (nested("{a: ", "}", 1001), "more than 1000 opening brackets"),
            (
                nested("[']',", "]", 1001),
                "more than 1000 opening brackets",
            ),
            (nested("[", "]", 129), "recursion limit exceeded"),
            (nested("- ", "", 100_000), "recursion limit exceeded"),
            ("a: &a [*a]".to_owned(), "recursion limit exceeded"),
            (
                format!("a0: &a0 x\n{}", String::from_iter(doublings)),
                "more than 10000 keys and values",
            ),
            (long_text, "more than 1048576 bytes of text"),
            ("<<: 5".to_owned(), "neither a map nor a list of maps"),
            ("a: .inf".to_owned(), "not finite"),
        ] {
            let refused = parse(&text).expect_err(reason);
            assert!(refused.contains(reason), "{reason}: {refused}");
        }
        assert!(parse(&nested("[", "]", 128)).is_ok());
    }
}
