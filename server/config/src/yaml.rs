//! The rules of etcd's YAML that only the configuration file follows. `file.rs` gives the values
//! their meaning.

use serde_json::{Number, Value};

use crate::value;

/// Parses the first document of `text`. Also returns each part of the text that has no effect.
///
/// # Errors
/// Why the text is not YAML, or which limit it exceeds.
pub fn parse(text: &str) -> Result<(Value, Vec<keystead_yaml::Error>), String> {
    let parsed = keystead_yaml::from_str_like_etcd(text);
    parsed.map_err(|error| format!("not YAML: {error}"))
}

/// Parses a number as YAML 1.1 writes it, which [`parse`] returns as a text: with `_` anywhere
/// after its first character, with a leading 0 for base 8, or with a prefix in capitals.
pub fn number(text: &str) -> Option<Number> {
    if text.starts_with('_') {
        return None;
    }
    let plain = text.replace('_', "");
    let signed = value::integer(&plain).map(Number::from);
    let whole = signed.or_else(|_| value::unsigned(&plain).map(Number::from));
    whole.ok().or_else(|| Number::from_f64(plain.parse().ok()?))
}
