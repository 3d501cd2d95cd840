//! The file of `export` and `import`: JSON in which a change of one key, or of one line of a value,
//! changes one line.
//!
//! ```json
//! {
//!   "prefix": "app/",
//!   "keys": {
//!     "app/color": "red",
//!     "app/hosts": ["first line", "second line", ""],
//!     "app/logo": {"base64": "iVBORw=="}
//!   }
//! }
//! ```
//! In a key, `\xNN` stands for a byte. `import` also reads the same structure in YAML.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};
use std::io::{self, Write};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use serde::de::{DeserializeSeed, Error as _, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::Value;

use crate::error::Error;
use crate::lists::Lists;

const VALUE_FORMS: &str = r#"a string, a list of lines, or {"base64": "..."}"#;

/// The contents of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct File {
    /// What all keys begin with, if the file says it.
    pub(crate) prefix: Option<Bytes>,
    pub(crate) keys: BTreeMap<Bytes, Bytes>,
    /// Only configuration files have lists. The keys of an export or a dump may be any data.
    pub(crate) lists: Lists,
    pub(crate) origin: Origin,
}

/// What a file is, as far as `--prefix` and `--prune` depend on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// Only an export can stand for the whole store.
    Export,
    /// Consul's or etcdctl's output, which has whole keys but does not state their prefix.
    Dump,
    Configuration,
    /// It merely parses as JSON or YAML, as `404: Not Found` does.
    Unknown,
}

#[derive(Deserialize)]
#[serde(
    deny_unknown_fields,
    expecting = r#"an object with "prefix" and "keys""#
)]
struct Stored {
    prefix: Option<String>,
    #[serde(deserialize_with = "read_keys")]
    keys: BTreeMap<Bytes, Bytes>,
}

impl File {
    /// Parses the text of a file: as JSON if it begins with `{`, and otherwise as YAML.
    ///
    /// # Errors
    /// [`Error::Json`], [`Error::Yaml`] and [`Error::OutsidePrefix`].
    pub fn parse(text: &str) -> Result<Self, Error> {
        let Stored { prefix, keys } = match text.trim_start().starts_with('{') {
            true => serde_json::from_str(text)?,
            false => keystead_yaml::from_str(text)?,
        };
        let prefix = prefix.map(|prefix| unescape(&prefix));
        let required = prefix.clone().unwrap_or_default();
        match keys.keys().find(|key| !key.starts_with(&required)) {
            Some(key) => Err(Error::OutsidePrefix {
                key: escape(key),
                prefix: escape(&required),
            }),
            None => Ok(Self {
                prefix,
                keys,
                lists: Lists::default(),
                origin: Origin::Export,
            }),
        }
    }

    /// Replaces the prefix of all keys. A dump that is under the new one already stays in place.
    pub(crate) fn moved_to(mut self, prefix: Bytes) -> Self {
        if self.origin == Origin::Dump && self.keys.keys().all(|it| it.starts_with(&prefix)) {
            self.prefix = Some(prefix.clone());
        }
        let old_bytes = self.prefix.map_or(0, |old| old.len());
        let moved = |key: Bytes| Bytes::from([&prefix[..], &key[old_bytes..]].concat());
        let keys = self
            .keys
            .into_iter()
            .map(|(key, value)| (moved(key), value));
        Self {
            keys: keys.collect(),
            lists: Lists {
                names: self.lists.names.into_iter().map(moved).collect(),
            },
            prefix: Some(prefix),
            origin: self.origin,
        }
    }
}

/// Reads the keys one by one, so that an error has its line, and a repeated key is noticed.
fn read_keys<'de, D: Deserializer<'de>>(from: D) -> Result<BTreeMap<Bytes, Bytes>, D::Error> {
    struct Keys;

    impl<'de> Visitor<'de> for Keys {
        type Value = BTreeMap<Bytes, Bytes>;

        fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
            out.write_str("an object with a value for each key")
        }

        fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
            let mut keys = BTreeMap::new();
            while let Some(key) = map.next_key::<String>()? {
                let refused = |problem| A::Error::custom(format_args!("the key {key:?} {problem}"));
                let value = map.next_value_seed(ValueOf(&key))?;
                if key.is_empty() {
                    return Err(refused("is empty"));
                }
                if keys.insert(unescape(&key), value).is_some() {
                    return Err(refused("occurs twice"));
                }
            }
            Ok(keys)
        }
    }

    // YAML that was cut off after `keys:` must not count as an empty map, which --prune would act
    // on.
    from.deserialize_any(Keys)
}

/// Reads the value of this key. An error in here gets the line of that value.
struct ValueOf<'a>(&'a str);

impl<'de> DeserializeSeed<'de> for ValueOf<'_> {
    type Value = Bytes;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<Bytes, D::Error> {
        let refused = |problem| D::Error::custom(format_args!("the key {:?} {problem}", self.0));
        read_value(Value::deserialize(from)?).map_err(refused)
    }
}

/// A number or an object is refused, because it has many spellings and a value has one.
fn read_value(value: Value) -> Result<Bytes, String> {
    let other = || format!("must have as its value {VALUE_FORMS}");
    match value {
        Value::String(text) => Ok(text.into()),
        Value::Array(lines) => {
            let lines: Option<Vec<_>> = lines.iter().map(Value::as_str).collect();
            Ok(lines.ok_or_else(other)?.join("\n").into())
        }
        Value::Object(fields) if fields.len() == 1 => {
            let encoded = fields.get("base64").and_then(Value::as_str);
            let encoded: String = encoded.ok_or_else(other)?.split_whitespace().collect();
            let decoded = BASE64.decode(encoded).map(Bytes::from);
            decoded.map_err(|error| format!("has a value that is not base64 ({error})"))
        }
        _ => Err(other()),
    }
}

/// Writes a file, one key at a time.
pub(crate) struct Writer<W> {
    out: W,
    is_empty: bool,
}

impl<W: Write> Writer<W> {
    pub(crate) fn begin(mut out: W, prefix: &[u8]) -> io::Result<Self> {
        let prefix = quoted(&escape(prefix));
        write!(out, "{{\n  \"prefix\": {prefix},\n  \"keys\": {{")?;
        Ok(Self {
            out,
            is_empty: true,
        })
    }

    pub(crate) fn add(&mut self, key: &[u8], value: &[u8]) -> io::Result<()> {
        let comma = if self.is_empty { "" } else { "," };
        self.is_empty = false;
        write!(self.out, "{comma}\n    {}: ", quoted(&escape(key)))?;
        let is_binary = |letter: char| letter.is_control() && !"\t\n\r".contains(letter);
        match str::from_utf8(value)
            .ok()
            .filter(|it| !it.contains(is_binary))
        {
            Some(text) if text.trim_end_matches('\n').contains('\n') => {
                let lines = Vec::from_iter(text.split('\n').map(quoted));
                write!(self.out, "[\n      {}\n    ]", lines.join(",\n      "))
            }
            Some(text) => write!(self.out, "{}", quoted(text)),
            None => write!(self.out, "{{\"base64\": \"{}\"}}", BASE64.encode(value)),
        }
    }

    pub(crate) fn finish(mut self) -> io::Result<()> {
        let indent = if self.is_empty { "" } else { "\n  " };
        writeln!(self.out, "{indent}}}\n}}")?;
        self.out.flush()
    }
}

fn quoted(text: &str) -> String {
    Value::from(text).to_string()
}

/// Writes `\xNN` for bytes that are not UTF-8, and for a backslash that would be read as the
/// beginning of that.
fn escape(key: &[u8]) -> String {
    let mut text = String::with_capacity(key.len());
    for chunk in key.utf8_chunks() {
        for (at, letter) in chunk.valid().char_indices() {
            match escaped_byte(&chunk.valid().as_bytes()[at..]) {
                Some(_) => text.push_str("\\x5c"),
                None => text.push(letter),
            }
        }
        for byte in chunk.invalid() {
            write!(text, "\\x{byte:02x}").expect("writing to a String never fails");
        }
    }
    text
}

fn unescape(text: &str) -> Bytes {
    let (mut rest, mut key) = (text.as_bytes(), Vec::with_capacity(text.len()));
    while let Some(first) = rest.first() {
        let (byte, length) = escaped_byte(rest).map_or((*first, 1), |byte| (byte, 4));
        key.push(byte);
        rest = &rest[length..];
    }
    key.into()
}

/// The byte that `text` begins with as `\xNN`.
fn escaped_byte(text: &[u8]) -> Option<u8> {
    let [b'\\', b'x', high, low, ..] = *text else {
        return None;
    };
    let digit = |digit: u8| char::from(digit).to_digit(16);
    u8::try_from(digit(high)? << 4 | digit(low)?).ok()
}

#[cfg(test)]
mod tests {
    use proptest::collection::{btree_map, vec};
    use proptest::prelude::*;
    use proptest::sample::select;

    use super::*;

    fn written(keys: &[(&[u8], &[u8])]) -> String {
        let mut text = Vec::new();
        let mut file = Writer::begin(&mut text, b"a/").expect("written");
        for (key, value) in keys {
            file.add(key, value).expect("written");
        }
        file.finish().expect("written");
        String::from_utf8(text).expect("text")
    }

    #[test]
    fn each_key_and_each_line_of_a_value_has_a_line() {
        let text = written(&[
            (b"a/color", "grün\n".as_bytes()),
            (b"a/hosts", b"one\r\ntwo\n"),
            (b"a/\xff", b"\0\x01"),
        ]);
        let expected = r#"{
  "prefix": "a/",
  "keys": {
    "a/color": "grün\n",
    "a/hosts": [
      "one\r",
      "two",
      ""
    ],
    "a/\\xff": {"base64": "AAE="}
  }
}
"#;
        assert_eq!(text, expected);
    }

    /// Random bytes, and those that the format treats specially.
    fn bytes() -> impl Strategy<Value = Vec<u8>> {
        let special = [
            "\n", "\r", "\\", "x", "5c", "41", "\"", "\0", "é", "\u{85}", "\u{feff}", " ",
        ];
        let special = select(special.to_vec()).prop_map(|it| it.as_bytes().to_vec());
        vec(prop_oneof![9 => special, 1 => vec(any::<u8>(), 1)], 0..6).prop_map(|it| it.concat())
    }

    proptest! {
        #[test]
        fn any_keys_are_read_as_they_were_written(keys in btree_map(bytes(), bytes(), 0..8)) {
            let keys = keys.into_iter().map(|(key, value)| ([b"a/", &key[..]].concat().into(), value.into()));
            let keys: BTreeMap<Bytes, Bytes> = keys.collect();
            let text = written(&Vec::from_iter(keys.iter().map(|(key, value)| (&key[..], &value[..]))));
            prop_assert_eq!(File::parse(&text).expect(&text).keys, keys);
        }
    }

    #[test]
    fn a_file_in_yaml_means_the_same_as_in_json() {
        let yaml = "prefix: a/\nkeys:\n  a/x: &x '1.10'\n  <<: {a/y: *x}\n  a/z: |\n    one\n";
        let json = r#"{"prefix": "a/", "keys": {"a/x": "1.10", "a/y": "1.10", "a/z": "one\n"}}"#;
        assert_eq!(
            File::parse(yaml).expect("YAML"),
            File::parse(json).expect("JSON")
        );
    }

    #[test]
    fn a_mistake_is_named_with_its_line() {
        for (text, expected) in [
            (
                "{\"keys\": {\n\"a\": 80}}",
                "\"a\" must have as its value a string",
            ),
            (
                "{\"keys\": {\"a\": \"\",\n\"a\": \"\"}}",
                "\"a\" occurs twice at line 2",
            ),
            (r#"{"keys": {"a": {"base64": "!"}}}"#, "not base64"),
            (r#"{"keys": {"a": [1]}}"#, "a list of lines"),
            (r#"{"keys": {"": ""}}"#, "is empty"),
            (
                r#"{"prefix": "b", "keys": {"a": ""}}"#,
                "does not begin with",
            ),
            (r#"{"a": "b"}"#, "expected `prefix` or `keys`"),
            (r#"{"keys": {"a": "b""#, "EOF"),
            (
                "keys:\n  a: x\n  b: 80",
                "line 3: b: the key \"b\" must have",
            ),
            ("keys:\n  a: ! test", "line 2: YAML takes a leading `!`"),
            ("prefix: a/\nkeys:", "line 2: keys: invalid type"),
            ("", "missing field `keys`"),
        ] {
            let error = File::parse(text).expect_err(text).to_string();
            assert!(error.contains(expected), "{error}");
        }
    }
}
