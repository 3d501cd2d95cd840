//! Filters that write any value as one quoted word of a target's syntax, so that the target reads
//! the same value back. A value that the syntax cannot hold is an error, which the test `quotable`
//! foresees.

use minijinja::{Environment, Error, ErrorKind, State, Value};

use super::line_breaks::intended;
use super::mistake;
use super::text::{self, charge_for_quoting, check_data};

type Filter = fn(&mut State, &Value) -> Result<String, Error>;

const FILTERS: [(&str, Filter); 4] = [
    ("nginx", nginx),
    ("haproxy", haproxy),
    ("shell", shell),
    ("yaml", yaml),
];

pub(super) fn add(environment: &mut Environment) {
    for (name, filter) in FILTERS {
        environment.add_filter(name, move |state: &mut State, value: &Value| {
            filter(state, value).map(|quoted| intended(quoted.into()))
        });
    }
    environment.add_test("quotable", is_quotable);
}

/// Whether the filter `target` takes the value.
fn is_quotable(state: &mut State, value: &Value, target: &str) -> Result<bool, Error> {
    match FILTERS.iter().find(|(name, _)| *name == target) {
        Some((_, filter)) => Ok(filter(state, value).is_ok()),
        None => Err(mistake(format!("no filter quotes for {target:?}"))),
    }
}

fn nginx(state: &mut State, value: &Value) -> Result<String, Error> {
    // nginx has no escape for the sign of its variables.
    let text = without(state, value, &['$', '\0'], "nginx")?;
    Ok(in_double_quotes(&text))
}

fn haproxy(state: &mut State, value: &Value) -> Result<String, Error> {
    let text = without(state, value, &['\0'], "HAProxy")?;
    Ok(in_double_quotes(&text))
}

fn shell(state: &mut State, value: &Value) -> Result<String, Error> {
    let text = without(state, value, &['\0'], "a shell")?;
    Ok(format!("'{}'", text.replace('\'', r"'\''")))
}

/// Writes JSON, which YAML includes. It escapes what YAML forbids or takes for the end of a line,
/// and `{{`, because Traefik runs its files as Go templates. All of these occur only inside
/// strings.
fn yaml(state: &mut State, value: &Value) -> Result<String, Error> {
    check_data(state, value)?;
    let json = serde_json::to_string(value).map_err(|error| mistake(error.to_string()))?;
    let mut quoted = String::with_capacity(json.len());
    for letter in json.chars() {
        let is_special = match letter {
            '{' => quoted.ends_with('{'),
            '\u{7f}'..='\u{9f}' | '\u{2028}' | '\u{2029}' => true,
            '\u{feff}' | '\u{fffe}' | '\u{ffff}' => true,
            _ => false,
        };
        if is_special {
            quoted.push_str(&format!("\\u{:04x}", u32::from(letter)));
        } else {
            quoted.push(letter);
        }
    }
    Ok(quoted)
}

/// The text of a value that has none of these characters. The error does not show the value, which
/// may be a secret.
fn without(
    state: &mut State,
    value: &Value,
    forbidden: &[char],
    target: &str,
) -> Result<String, Error> {
    if value.is_undefined() {
        return Err(ErrorKind::UndefinedError.into());
    }
    let text = text::of(state, value.clone())?;
    charge_for_quoting(state, &text)?;
    match forbidden.iter().find(|&&it| text.contains(it)) {
        Some(letter) => Err(mistake(format!(
            "the value contains {letter:?}, which cannot be quoted for {target}; the test `quotable` finds such values"
        ))),
        None => Ok(text),
    }
}

fn in_double_quotes(text: &str) -> String {
    let mut quoted = String::from('"');
    for letter in text.chars() {
        match letter {
            '"' | '\\' | '$' => quoted.extend(['\\', letter]),
            '\n' | '\r' | '\t' => quoted.extend(letter.escape_default()),
            _ => quoted.push(letter),
        }
    }
    quoted + "\""
}
