//! Filters that convert stored text, with Ansible's names: `bool`, `int`, `float`, `b64encode` and
//! `b64decode`. None of them guesses, and their errors omit the text, which may be a secret.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use minijinja::value::{Kwargs, ValueKind};
use minijinja::{Environment, Error, State, Value, filters};

use super::{mistake, text};

const TRUE_WORDS: [&str; 4] = ["true", "yes", "on", "1"];
const FALSE_WORDS: [&str; 4] = ["false", "no", "off", "0"];

pub(super) fn add(environment: &mut Environment) {
    environment.add_filter("bool", boolean);
    environment.add_filter("int", int);
    environment.add_filter("float", float);
    environment.add_filter("b64encode", encode);
    environment.add_filter("b64decode", decode);
}

/// Refuses a condition that Jinja takes as true against its author's intention.
pub(super) fn condition(value: Value) -> Result<Value, Error> {
    if value.kind() == ValueKind::Plain {
        return Err(mistake(text::FUNCTION));
    }
    match value.as_str().is_some_and(|it| is_among(it, FALSE_WORDS)) {
        true => Err(mistake(
            "the condition is a text that means false, but any text counts as true; convert it with `| bool`, or \
             compare it with `!= ''`",
        )),
        false => Ok(value),
    }
}

/// The built-in filter takes all text but the empty one as true, even "false".
fn boolean(state: &State, value: &Value) -> Result<bool, Error> {
    match value.as_str() {
        None => filters::bool(state, &condition(value.clone())?),
        Some(word) if is_among(word, TRUE_WORDS) => Ok(true),
        Some(word) if is_among(word, FALSE_WORDS) || word.trim().is_empty() => Ok(false),
        Some(_) => Err(mistake(
            "the text is not a boolean; store true, yes, on, 1, false, no, off or 0, or compare the text with `==`",
        )),
    }
}

fn is_among(text: &str, words: [&str; 4]) -> bool {
    words.iter().any(|it| it.eq_ignore_ascii_case(text.trim()))
}

/// The built-in filter drops the fraction of a text.
fn int(
    state: &State,
    value: &Value,
    default: Option<Value>,
    base: Option<u32>,
    options: Kwargs,
) -> Result<Value, Error> {
    let value = numeric(value, default.is_some() || options.has("default"))?;
    let number = value.as_str().and_then(|it| it.parse::<f64>().ok());
    if number.is_some_and(|it| it.fract() != 0.0) {
        return Err(mistake(
            "the text is not a whole number; use `float`, or `float | int` to drop its fraction",
        ));
    }
    filters::int(state, &value, default, base, options)
}

fn float(
    state: &State,
    value: &Value,
    default: Option<Value>,
    options: Kwargs,
) -> Result<Value, Error> {
    let value = numeric(value, default.is_some() || options.has("default"))?;
    filters::float(state, &value, default, options)
}

/// Prepares a value for the built-in filters, which take null as 0. A number that was stored from a
/// file or with `echo` ends with a newline.
fn numeric(value: &Value, has_default: bool) -> Result<Value, Error> {
    if !has_default && (value.is_undefined() || value.is_none()) {
        return Err(mistake(
            "the value is undefined or null, so it is no number; choose one with `default=`, as in `int(default=0)`",
        ));
    }
    let text = value.as_str();
    Ok(text.map_or_else(|| value.clone(), |it| it.trim().into()))
}

fn encode(state: &mut State, value: Value) -> Result<String, Error> {
    Ok(STANDARD.encode(text::of(state, value)?))
}

/// Ignores white space, because the `base64` command wraps its lines.
fn decode(state: &mut State, value: Value) -> Result<String, Error> {
    let text = String::from_iter(text::of(state, value)?.split_ascii_whitespace());
    let bytes = STANDARD
        .decode(text)
        .map_err(|_| mistake("the text is not base64"))?;
    String::from_utf8(bytes).map_err(|_| mistake("the decoded value is not UTF-8"))
}
