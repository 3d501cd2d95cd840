//! Converts JSON from the cluster to the values of a template.

use minijinja::{Error, State, Value};
use serde_json::Value as Json;

use super::{BYTES_PER_FUEL, mistake};

/// The parser rounds integers that need more than 64 bits.
const MAX_EXACT: f64 = i64::MAX as f64;

/// The filter `fromjson`.
pub(super) fn parse(state: &State, text: &str) -> Result<Value, Error> {
    let parsed = serde_json::from_str(text.trim_start_matches('\u{feff}'));
    convert(
        state,
        &parsed.map_err(|error| mistake(format!("the text is not JSON: {error}")))?,
    )
}

/// Charges for each part, because the engine charges only for the outermost. A number that may have
/// lost digits fails only the templates that use it.
pub(super) fn convert(state: &State, json: &Json) -> Result<Value, Error> {
    let charge = |text: &str| state.consume_fuel(1 + text.len() as u64 / BYTES_PER_FUEL);
    charge(json.as_str().unwrap_or_default())?;
    Ok(match json {
        Json::Array(items) => Result::from_iter(items.iter().map(|it| convert(state, it)))?,
        Json::Object(fields) => {
            let fields = fields
                .iter()
                .map(|(name, it)| charge(name).and(convert(state, it)).map(|it| (name, it)));
            Value::from_pairs(fields.collect::<Result<Vec<_>, _>>()?)
        }
        Json::Number(number)
            if number.is_f64() && number.as_f64().is_some_and(|it| it.abs() >= MAX_EXACT) =>
        {
            mistake("the number has more than 64 bits and would lose digits; store it as a string")
                .into()
        }
        scalar => minijinja::value::Serde(scalar).into(),
    })
}
