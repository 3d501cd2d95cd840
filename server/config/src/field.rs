//! The types of the configuration's fields that a flag can set directly: how each is parsed, and
//! how the help shows its default.

use std::time::Duration;

use crate::value::{self, Kind};

/// A field of the configuration.
pub trait Field {
    /// The type of its flag.
    fn kind(&self) -> Kind;

    /// The value as a user would write it.
    fn text(&self) -> String;

    /// Replaces the value by the parsed `text`.
    ///
    /// # Errors
    /// Go's reason. The value is unchanged.
    fn set(&mut self, text: &str) -> Result<(), String>;
}

/// Implements [`Field`] for a type with its kind, its formatter and its parser.
macro_rules! field {
    ($type:ty, $kind:ident, $text:expr, $parse:expr) => {
        impl Field for $type {
            fn kind(&self) -> Kind {
                Kind::$kind
            }

            fn text(&self) -> String {
                $text(self)
            }

            fn set(&mut self, text: &str) -> Result<(), String> {
                *self = $parse(text)?;
                Ok(())
            }
        }
    };
}

field!(String, Text, String::clone, any_text);
field!(bool, Switch, bool::to_string, value::switch);
field!(u32, Unsigned, u32::to_string, value::count);
field!(u64, Unsigned, u64::to_string, value::count);
field!(usize, Unsigned, usize::to_string, value::count);
field!(Duration, Duration, duration_text, value::duration);
field!(Option<Duration>, Duration, interval_text, interval);

fn any_text(text: &str) -> Result<String, String> {
    Ok(text.to_owned())
}

/// Formats a duration in the largest unit that divides it.
fn duration_text(duration: &Duration) -> String {
    let units = [
        ("h", Duration::from_secs(3600)),
        ("m", Duration::from_secs(60)),
        ("s", Duration::from_secs(1)),
        ("ms", Duration::from_millis(1)),
    ];
    let nanos = duration.as_nanos();
    let mut units = units
        .map(|(name, unit)| (name, unit.as_nanos()))
        .into_iter();
    match units.find(|(_, unit)| nanos.is_multiple_of(*unit)) {
        _ if nanos == 0 => "0s".to_owned(),
        Some((name, unit)) => format!("{}{name}", nanos / unit),
        None => format!("{nanos}ns"),
    }
}

/// Parses the interval of a task that 0 turns off.
fn interval(text: &str) -> Result<Option<Duration>, String> {
    Ok(Some(value::duration(text)?).filter(|interval| !interval.is_zero()))
}

fn interval_text(interval: &Option<Duration>) -> String {
    duration_text(&interval.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_shown_as_they_are_written() {
        for text in ["0s", "2h", "90m", "5s", "1500ms", "1500ns"] {
            let mut field = Some(Duration::MAX);
            assert_eq!(field.set(text), Ok(()));
            assert_eq!(field.text(), text);
            assert_eq!(field.is_none(), text == "0s");
        }
    }
}
