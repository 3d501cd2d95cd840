//! How a value becomes text, whether it is printed or passed to a filter: a boolean is `true` or
//! `false`, and an undefined value or null is an error. Jinja would write `True`, nothing and
//! `None` into the configuration.

use minijinja::value::{Kwargs, Rest, ValueKind, ValueOrKwargs};
use minijinja::{
    Environment, Error, ErrorKind, Output, State, UndefinedBehavior, Value, escape_formatter,
};
use minijinja_contrib::pycompat;

use super::line_breaks::{self, inherit, intended, unmarked};
use super::{BYTES_PER_FUEL, mistake};

/// `debug` and `key` are functions, and also likely names of a variable that was never set.
pub(super) const FUNCTION: &str =
    "the value is a function; call it, or give your variable a value with `set`";

/// The built-in filters that convert arguments to text, and how many of their first arguments.
#[rustfmt::skip]
const TEXT_FILTERS: [(&str, usize); 11] = [
    ("capitalize", 1), ("e", 1), ("escape", 1), ("indent", 1), ("lower", 1),
    ("replace", 3), ("safe", 1), ("string", 1), ("title", 1), ("trim", 1), ("upper", 1),
];
/// As for JSON. A namespace that contains itself has no end.
pub(super) const MAX_DEPTH: usize = 128;
/// The longest escape of one byte: `\u0000`.
const MAX_ESCAPE_BYTES: usize = 6;

pub(super) fn add(environment: &mut Environment) {
    environment.set_undefined_behavior(UndefinedBehavior::SemiStrict);
    environment.set_formatter(print);
    for (name, texts) in TEXT_FILTERS {
        environment.add_filter(
            name,
            move |state: &mut State, arguments: Rest<ValueOrKwargs>| {
                let mut arguments = arguments.into_values();
                for argument in arguments.iter_mut().take(texts) {
                    *argument = as_text(state, argument.clone())?;
                }
                let result = builtin(state, name, &arguments)?;
                Ok::<_, Error>(match name {
                    "indent" | "safe" => intended(result),
                    _ => result,
                })
            },
        );
    }
    environment.add_filter("format", format);
    environment.add_filter("join", join);
    environment.set_unknown_method_callback(method);
}

/// The text of a value that is not printed yet, and so may have any line breaks.
pub(super) fn of(state: &mut State, value: Value) -> Result<String, Error> {
    match (value.kind(), value.as_str()) {
        (ValueKind::String, Some(text)) => Ok(text.to_owned()),
        _ => state.format(value),
    }
}

/// The engine has already refused undefined values, except the empty result of an `if` without
/// `else`.
fn print(out: &mut Output, state: &mut State, value: &Value) -> Result<(), Error> {
    match value.kind() {
        ValueKind::None => return Err(mistake("the value is null, so it has no text")),
        ValueKind::Plain => return Err(mistake(FUNCTION)),
        ValueKind::Bool => {
            return escape_formatter(out, state, &value.is_true().to_string().into());
        }
        ValueKind::Seq | ValueKind::Map | ValueKind::Iterable | ValueKind::Invalid => {
            visit(state, value, MAX_DEPTH, &|inner| match inner.kind() {
                ValueKind::None | ValueKind::Bool => Err(mistake(
                    "a list or map that contains null or a boolean has no text; use the filter `yaml` or `join`",
                )),
                _ => Ok(()),
            })?;
        }
        _ => line_breaks::check(value)?,
    }
    escape_formatter(out, state, value)
}

/// The values for the pattern are further arguments, or the fields of one map or of the keyword
/// arguments.
fn format(state: &mut State, pattern: Value, values: Rest<ValueOrKwargs>) -> Result<Value, Error> {
    let has_names = pattern.as_str().is_some_and(|it| it.contains("%("));
    let mut arguments = vec![pattern.clone()];
    for value in values.into_values() {
        if !has_names || value.kind() != ValueKind::Map {
            arguments.push(as_text(state, value)?);
            continue;
        }
        let mut fields = Vec::new();
        for name in value.try_iter()? {
            if pattern
                .as_str()
                .is_some_and(|it| it.contains(&format!("%({name})")))
            {
                fields.push((name.clone(), as_text(state, value.get_item(&name)?)?));
            }
        }
        arguments.push(Value::from_pairs(fields));
    }
    builtin(state, "format", &arguments)
}

fn join(
    state: &mut State,
    mut items: Value,
    separator: Option<Value>,
    attribute: Option<Value>,
    options: Kwargs,
) -> Result<Value, Error> {
    let separator = separator.or(options.get("d")?).unwrap_or_else(|| "".into());
    if let Some(attribute) = attribute.or(options.get("attribute")?) {
        let attribute = Kwargs::from_iter([("attribute", attribute)]);
        items = state.apply_filter("map", &[items, attribute.into()])?;
    }
    options.assert_all_used()?;
    if matches!(items.kind(), ValueKind::Undefined | ValueKind::None) {
        // Both would count as an empty list.
        state.format(items.clone())?;
    }
    let mut texts = Vec::new();
    for item in items.try_iter()?.checked() {
        state.consume_fuel(1)?;
        texts.push(as_text(state, item?)?);
    }
    let separator = as_text(state, separator)?;
    builtin(state, "join", &[texts.into(), separator])
}

/// Python's methods of strings, maps and lists, except where they would convert values to text by
/// Jinja's rules.
fn method(
    state: &mut State,
    value: &Value,
    name: &str,
    arguments: &[Value],
) -> Result<Value, Error> {
    match (value.kind(), name, arguments) {
        (ValueKind::String, "join", [items]) => {
            state.apply_filter("join", &[items.clone(), value.clone()])
        }
        (ValueKind::String, "format", _) => Err(mistake(
            "there is no method `format`; use the filter, as in `'%s' | format(value)`",
        )),
        (ValueKind::String, ..) => {
            let result = pycompat::unknown_method_callback(state, value, name, arguments)?;
            let operands = [std::slice::from_ref(value), arguments].concat();
            Ok(inherit(state, result, &operands))
        }
        _ => pycompat::unknown_method_callback(state, value, name, arguments),
    }
}

/// Strings stay as they are, and so do numbers and keyword arguments, which `format` needs.
fn as_text(state: &mut State, value: Value) -> Result<Value, Error> {
    match value.is_kwargs() || matches!(value.kind(), ValueKind::String | ValueKind::Number) {
        true => Ok(value),
        false => state.format(value).map(Value::from),
    }
}

/// Calls a built-in filter that this file has replaced. The engine charges for its result.
fn builtin(state: &State, name: &str, arguments: &[Value]) -> Result<Value, Error> {
    let mut original = Environment::new();
    original.set_fuel(state.fuel_levels().map(|(_, remaining)| remaining));
    let plain = Vec::from_iter(arguments.iter().cloned().map(unmarked));
    let result = original.empty_state().apply_filter(name, &plain)?;
    Ok(inherit(state, result, arguments))
}

/// Checks that a value can be written as JSON, which has null and booleans but no undefined values.
pub(super) fn check_data(state: &State, value: &Value) -> Result<(), Error> {
    visit(state, value, MAX_DEPTH, &|_| Ok(()))
}

/// Charges for a text before it is quoted.
pub(super) fn charge_for_quoting(state: &State, text: &str) -> Result<(), Error> {
    state.consume_fuel((MAX_ESCAPE_BYTES * text.len()) as u64 / BYTES_PER_FUEL + 1)
}

/// Checks a value and everything in it. That costs fuel, because lists that share their items can
/// be huge as text.
fn visit(
    state: &State,
    value: &Value,
    depth: usize,
    check: &dyn Fn(&Value) -> Result<(), Error>,
) -> Result<(), Error> {
    charge_for_quoting(state, value.as_str().unwrap_or_default())?;
    let depth = depth
        .checked_sub(1)
        .ok_or_else(|| mistake("the value is nested too deeply"))?;
    match value.kind() {
        ValueKind::Undefined => Err(ErrorKind::UndefinedError.into()),
        // Only an iterator gives access to the error that an invalid value holds.
        ValueKind::Invalid => Value::from(vec![value.clone()])
            .try_iter()?
            .checked()
            .try_for_each(|it| it.map(drop)),
        ValueKind::Seq | ValueKind::Iterable => value
            .try_iter()?
            .try_for_each(|it| visit(state, &it, depth, check)),
        ValueKind::Map => value.try_iter()?.try_for_each(|key| {
            visit(state, &key, depth, check)?;
            visit(state, &value.get_item(&key)?, depth, check)
        }),
        _ => check(value),
    }
}
