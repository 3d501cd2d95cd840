//! The type of a scalar, by the core schema of YAML 1.2.

use serde_json::Number;

/// What a scalar means where any type is allowed.
pub enum Scalar {
    /// `null`, `~` or nothing.
    Null,
    /// `true` or `false`.
    Bool(bool),
    /// `None` if it is not finite.
    Number(Option<Number>),
    /// Any other text.
    String,
}

impl Scalar {
    /// `tag` is the name after `!!`. Returns `None` if the text is not of that type.
    pub(crate) fn resolve(text: &str, is_plain: bool, tag: Option<&str>) -> Option<Scalar> {
        match tag {
            None if is_plain => {
                let typed = [null, boolean, integer, float]
                    .iter()
                    .find_map(|read| read(text));
                typed.or(Some(Scalar::String))
            }
            Some("null") => null(text),
            Some("bool") => boolean(text),
            Some("int") => integer(text),
            Some("float") => float(text),
            _ => Some(Scalar::String),
        }
    }
}

fn null(text: &str) -> Option<Scalar> {
    matches!(text, "" | "~" | "null" | "Null" | "NULL").then_some(Scalar::Null)
}

fn boolean(text: &str) -> Option<Scalar> {
    let is_true = matches!(text, "true" | "True" | "TRUE");
    (is_true || matches!(text, "false" | "False" | "FALSE")).then_some(Scalar::Bool(is_true))
}

fn integer(text: &str) -> Option<Scalar> {
    let unsigned = magnitude(text)?;
    let (digits, radix) = match unsigned.split_at_checked(2) {
        Some(("0x", digits)) => (digits, 16),
        Some(("0o", digits)) => (digits, 8),
        Some(("0b", digits)) => (digits, 2),
        _ => (unsigned, 10),
    };
    let sign = if text.starts_with('-') { '-' } else { '+' };
    let value = i128::from_str_radix(&format!("{sign}{digits}"), radix).ok()?;
    Some(Scalar::Number(
        Number::from_i128(value).or_else(|| Number::from_f64(value as f64)),
    ))
}

fn float(text: &str) -> Option<Scalar> {
    let is_infinite = matches!(magnitude(text)?, ".inf" | ".Inf" | ".INF");
    if is_infinite || matches!(text, ".nan" | ".NaN" | ".NAN") {
        return Some(Scalar::Number(None));
    }
    Number::from_f64(text.parse().ok()?).map(|it| Scalar::Number(Some(it)))
}

/// The text without its sign. `None` for digits with a leading zero, on whose base the versions of
/// YAML disagree.
fn magnitude(text: &str) -> Option<&str> {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    match unsigned.as_bytes() {
        digits @ [b'0', _, ..] if digits.iter().all(u8::is_ascii_digit) => None,
        _ => Some(unsigned),
    }
}
