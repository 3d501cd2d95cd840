//! Limits nesting that MiniJinja does not limit, and that would exhaust the stack or the memory of
//! the process.

use minijinja::machinery::{self, Token};
use minijinja::value::{Kwargs, Rest, ValueKind};
use minijinja::{Environment, Error, State, Value, filters, functions};

use super::line_breaks::intended;
use super::text::{MAX_DEPTH, check_data};
use super::{BYTES_PER_FUEL, mistake};

/// Each token of an expression may add a level to the syntax tree, which is parsed, compiled and
/// freed recursively.
const MAX_EXPRESSION_TOKENS: usize = 2000;
/// Each `elif` adds a level too.
const MAX_BRANCHES: usize = 10_000;
/// The indentation of `pprint` and `debug`.
const DEBUG_WIDTH: u64 = 4;

/// The first line at which the syntax tree may be too deep, with the reason. The parser reports
/// invalid tokens.
pub(super) fn excess(environment: &Environment, source: &str) -> Option<(usize, String)> {
    let (mut length, mut branches) = (0, 0);
    // Of the items between two brackets, only the longest counts. This has the length before them,
    // and that maximum.
    let mut open: Vec<(usize, usize)> = Vec::new();
    let tokens = machinery::tokenize(source, false, environment.syntax().clone());
    for (token, span) in tokens.map_while(Result::ok) {
        length += 1;
        match token {
            Token::TemplateData(_) | Token::BlockEnd | Token::VariableEnd => length = 0,
            Token::ParenOpen | Token::BracketOpen | Token::BraceOpen => open.push((length, length)),
            Token::ParenClose | Token::BracketClose | Token::BraceClose => {
                length = open
                    .pop()
                    .map_or(length, |(_, longest)| longest.max(length));
            }
            Token::Comma => {
                if let Some((before, longest)) = open.last_mut() {
                    (*longest, length) = (length.max(*longest), *before);
                }
            }
            Token::Ident("elif") => branches += 1,
            _ => {}
        }
        let reason = if length > MAX_EXPRESSION_TOKENS {
            format!("the expression has more than {MAX_EXPRESSION_TOKENS} operators and operands")
        } else if branches > MAX_BRANCHES {
            format!("the template has more than {MAX_BRANCHES} `elif` branches")
        } else {
            continue;
        };
        return Some((span.start_line as usize, reason));
    }
    None
}

/// Replaces the built-ins that indent nested values. The engine would charge for their text only
/// after creating it.
pub(super) fn add(environment: &mut Environment) {
    environment.add_filter("tojson", tojson);
    environment.add_filter("pprint", |state: &State, value: Value| {
        charge(state, &value, DEBUG_WIDTH, 0)?;
        Ok::<_, Error>(intended(filters::pprint(&value).into()))
    });
    environment.add_function("debug", debug);
}

fn tojson(
    state: &State,
    value: &Value,
    indent: Option<Value>,
    options: Kwargs,
) -> Result<Value, Error> {
    check_data(state, value)?;
    let indent = indent.or(options.get("indent")?);
    if let Some(width) = indent.clone().and_then(|it| u64::try_from(it).ok()) {
        charge(state, value, width, 0)?;
    }
    filters::tojson(value, indent, options)
}

/// Without arguments, it prints all variables.
fn debug(state: &State, values: Rest<Value>) -> Result<Value, Error> {
    let names = state
        .known_variables()
        .into_iter()
        .filter(|_| values.is_empty());
    for value in names
        .filter_map(|name| state.lookup(&name))
        .chain(values.to_vec())
    {
        charge(state, &value, DEBUG_WIDTH, 0)?;
    }
    Ok(intended(functions::debug(state, values).into()))
}

/// Charges for printing each part of a value on its own line, with `width` spaces for each level.
fn charge(state: &State, value: &Value, width: u64, level: usize) -> Result<(), Error> {
    if level == MAX_DEPTH {
        return Err(mistake("the value is nested too deeply"));
    }
    let text_bytes = value.as_str().map_or(0, str::len) as u64;
    let line_bytes = width
        .saturating_mul(level as u64 + 1)
        .saturating_add(text_bytes);
    state.consume_fuel(1 + line_bytes / BYTES_PER_FUEL)?;
    if matches!(
        value.kind(),
        ValueKind::Seq | ValueKind::Iterable | ValueKind::Map
    ) {
        for item in value.try_iter().into_iter().flatten() {
            charge(state, &item, width, level + 1)?;
            if value.kind() == ValueKind::Map {
                charge(state, &value.get_item(&item)?, width, level + 1)?;
            }
        }
    }
    Ok(())
}
