//! Filters that convert stored text, with Ansible's names: `bool`, `int`, `float`, `b64encode` and
//! `b64decode`.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use minijinja::value::Kwargs;
use minijinja::{Environment, Error, State, Value, filters};

use super::mistake;
use super::warnings::Warnings;

const NO_NUMBER: &str =
    "a missing value or null becomes 0; choose the number with `default=`, as in `int(default=0)`";
const NO_BOOLEAN: &str =
    "`bool` takes an unknown word as true; store true or false, or compare the text with `==`";

pub(super) fn add(environment: &mut Environment, warnings: &Arc<Warnings>) {
    let log = warnings.clone();
    environment.add_filter("bool", move |state: &State, value: &Value| {
        boolean(state, value, &log)
    });
    let log = warnings.clone();
    let int = move |state: &State,
                    value: &Value,
                    default: Option<Value>,
                    base: Option<u32>,
                    kwargs: Kwargs| {
        let has_default = default.is_some() || kwargs.has("default");
        let number = filters::int(state, &trimmed(value), default, base, kwargs);
        number.inspect(|_| warn_if_missing(value, has_default, &log))
    };
    environment.add_filter("int", int);
    let log = warnings.clone();
    let float = move |state: &State, value: &Value, default: Option<Value>, kwargs: Kwargs| {
        let has_default = default.is_some() || kwargs.has("default");
        let number = filters::float(state, &trimmed(value), default, kwargs);
        number.inspect(|_| warn_if_missing(value, has_default, &log))
    };
    environment.add_filter("float", float);
    environment.add_filter("b64encode", encode);
    environment.add_filter("b64decode", decode);
}

/// The built-in filter takes all text but the empty one as true, even "false".
fn boolean(state: &State, value: &Value, warnings: &Warnings) -> Result<bool, Error> {
    let word = value.as_str().map(|text| text.trim().to_ascii_lowercase());
    match word.as_deref() {
        Some("false" | "no" | "off" | "0" | "") => Ok(false),
        Some("true" | "yes" | "on" | "1") | None => filters::bool(state, value),
        Some(_) => {
            warnings.report(NO_BOOLEAN);
            Ok(true)
        }
    }
}

fn warn_if_missing(value: &Value, has_default: bool, warnings: &Warnings) {
    if !has_default && (value.is_undefined() || value.is_none()) {
        warnings.report(NO_NUMBER);
    }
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

/// Ignores white space, because the `base64` command wraps its lines. The errors omit the text,
/// which may be a secret.
fn decode(state: &mut State, value: Value) -> Result<String, Error> {
    let text = String::from_iter(state.format(value)?.split_ascii_whitespace());
    let bytes = STANDARD
        .decode(text)
        .map_err(|_| mistake("the text is not base64"))?;
    String::from_utf8(bytes).map_err(|_| mistake("the decoded value is not UTF-8"))
}
