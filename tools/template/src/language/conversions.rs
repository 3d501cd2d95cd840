//! Filters that convert stored text, with Ansible's names: `bool`, `int`, `float`, `b64encode` and `b64decode`.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use minijinja::value::Kwargs;
use minijinja::{Environment, Error, State, Value, filters};

use super::mistake;

pub(super) fn add(environment: &mut Environment) {
    environment.add_filter("bool", boolean);
    environment.add_filter("int", int);
    environment.add_filter("float", float);
    environment.add_filter("b64encode", encode);
    environment.add_filter("b64decode", decode);
}

/// The built-in filter takes all text but the empty one as true, even "false".
fn boolean(state: &State, value: &Value) -> Result<bool, Error> {
    let word = value.as_str().map(|text| text.trim().to_ascii_lowercase());
    match word.as_deref() {
        Some("false" | "no" | "off" | "0" | "") => Ok(false),
        _ => filters::bool(state, value),
    }
}

fn int(
    state: &State,
    value: &Value,
    default: Option<Value>,
    base: Option<u32>,
    kwargs: Kwargs,
) -> Result<Value, Error> {
    filters::int(state, &trimmed(value), default, base, kwargs)
}

fn float(
    state: &State,
    value: &Value,
    default: Option<Value>,
    kwargs: Kwargs,
) -> Result<Value, Error> {
    filters::float(state, &trimmed(value), default, kwargs)
}

/// A number that was stored from a file or with `echo` ends with a newline.
fn trimmed(value: &Value) -> Value {
    value
        .as_str()
        .map_or_else(|| value.clone(), |text| text.trim().into())
}

fn encode(state: &mut State, value: Value) -> Result<String, Error> {
    Ok(STANDARD.encode(state.format(value)?))
}

/// Ignores white space, because the `base64` command wraps its lines. The errors omit the text, which may be a secret.
fn decode(state: &mut State, value: Value) -> Result<String, Error> {
    let text = String::from_iter(state.format(value)?.split_ascii_whitespace());
    let bytes = STANDARD
        .decode(text)
        .map_err(|_| mistake("the text is not base64"))?;
    String::from_utf8(bytes).map_err(|_| mistake("the decoded value is not UTF-8"))
}
