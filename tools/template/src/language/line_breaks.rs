//! Keeps a stored line break from adding a line to the file.
//!
//! A text with a line break is printed only if it is *intended*, which Jinja's flag `safe` records.
//! The template's own strings are intended, and so is what its macros and blocks have printed, and
//! what `safe`, `indent` or a quoting filter returns. An operation on texts passes the flag on if all
//! their line breaks are intended. Any other operation loses it, so the rendering fails if in doubt.

use minijinja::value::{Kwargs, ValueKind};
use minijinja::{AutoEscape, Error, State, Value};

use super::mistake;

/// The characters at which common parsers end a line.
const LINE_BREAKS: [char; 7] = [
    '\n', '\r', '\u{b}', '\u{c}', '\u{85}', '\u{2028}', '\u{2029}',
];

/// Fails unless the value may be printed.
pub(super) fn check(value: &Value) -> Result<(), Error> {
    match is_unintended(value) {
        true => Err(mistake(
            "the value has a line break, which would add a line to the file; use a quoting filter such as `yaml`, \
             `trim` for a final line break, or `safe` to write the lines as they are",
        )),
        false => Ok(()),
    }
}

/// Marks the line breaks of a text as intended.
pub(super) fn intended(value: Value) -> Value {
    match with_line_break(&value) {
        Some(text) if !value.is_safe() => Value::from_safe_string(text.to_owned()),
        _ => value,
    }
}

/// Marks all texts in a constant of the template, which may be a list, a map or keyword arguments.
/// `None` if it has no line break.
pub(super) fn intended_constant(value: &Value) -> Option<Value> {
    if !matches!(value.kind(), ValueKind::Seq | ValueKind::Map) {
        return with_line_break(value).map(|_| intended(value.clone()));
    }
    let mut is_changed = false;
    let mut marked = |item: Value| {
        let new = intended_constant(&item);
        is_changed |= new.is_some();
        new.unwrap_or(item)
    };
    let items = value.try_iter().into_iter().flatten();
    let rebuilt = if value.kind() == ValueKind::Seq {
        items.map(marked).collect()
    } else {
        let pairs = items.map(|key| (marked(value.get_item(&key).unwrap_or_default()), key));
        match value.is_kwargs() {
            true => Kwargs::from_iter(pairs.map(|(item, key)| (key.to_string(), item))).into(),
            false => Value::from_pairs(pairs.map(|(item, key)| (key, item))),
        }
    };
    is_changed.then_some(rebuilt)
}

/// Removes the mark, because the built-in filters take it to mean that a text is escaped for HTML.
pub(super) fn unmarked(value: Value) -> Value {
    match with_line_break(&value) {
        Some(text) if value.is_safe() => text.into(),
        _ => value,
    }
}

/// Marks the result of an operation if all line breaks in its operands are intended. An operand may
/// be a list or a map of texts.
pub(super) fn inherit(state: &State, result: Value, operands: &[Value]) -> Value {
    if with_line_break(&result).is_none() {
        return result;
    }
    let has_unintended = |operand: &Value| {
        let mut items = operand.try_iter().into_iter().flatten();
        match operand.kind() {
            ValueKind::Seq => items.any(|it| is_unintended(&it)),
            ValueKind::Map => {
                items.any(|key| operand.get_item(&key).is_ok_and(|it| is_unintended(&it)))
            }
            _ => is_unintended(operand),
        }
    };
    // In a block of `autoescape`, the mark would exempt the text from escaping.
    match operands.iter().any(has_unintended) || !matches!(state.auto_escape(), AutoEscape::None) {
        true => unmarked(result),
        false => intended(result),
    }
}

fn is_unintended(value: &Value) -> bool {
    !value.is_safe() && with_line_break(value).is_some()
}

fn with_line_break(value: &Value) -> Option<&str> {
    // A search for one character is much faster than one for a set.
    let has_one = |text: &&str| LINE_BREAKS.iter().any(|it| text.contains(*it));
    value.as_str().filter(has_one)
}
