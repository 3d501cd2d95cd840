//! Parses JSON, with the comments and trailing commas that configuration files often have.
//! serde_json keeps neither the lines of keys nor the spelling of numbers.

use std::collections::HashMap;

use jsonc_parser::ast::{Object, Value};
use jsonc_parser::common::Ranged;
use jsonc_parser::{CollectOptions, ParseOptions, parse_to_ast};

use super::keys::duplicate;
use super::tree::{Content, Lines, Node};
use crate::error::Error;

pub(super) fn parse(text: &str) -> Result<Node, Error> {
    let options = ParseOptions {
        allow_missing_commas: false,
        // It would drop the backslash of "C:\data".
        allow_extended_string_escapes: false,
        ..ParseOptions::default()
    };
    let parsed = parse_to_ast(text, &CollectOptions::default(), &options)
        .map_err(|error| Error::syntax(error.line_display(), error.kind().to_string()))?;
    match parsed.value {
        Some(value) => node(value, &Lines::of(text)),
        None => Ok(Node {
            line: 1,
            content: Content::Map(Vec::new()),
        }),
    }
}

fn node(value: Value, lines: &Lines) -> Result<Node, Error> {
    let line = lines.at(value.start());
    let content = match value {
        Value::StringLit(it) => Content::Text(it.value.into_owned()),
        Value::NumberLit(it) => Content::Text(it.value.to_owned()),
        Value::BooleanLit(it) => Content::Text(it.value.to_string()),
        Value::NullKeyword(_) => Content::Text(String::new()),
        Value::Array(array) => {
            let items = array.elements.into_iter().map(|it| node(it, lines));
            Content::List(Result::from_iter(items)?)
        }
        Value::Object(object) => map(object, lines)?,
    };
    Ok(Node { line, content })
}

fn map(object: Object, lines: &Lines) -> Result<Content, Error> {
    let (mut entries, mut seen) = (Vec::new(), HashMap::new());
    for property in object.properties {
        let line = lines.at(property.name.start());
        let name = property.name.into_string();
        if let Some(first) = seen.insert(name.clone(), line) {
            return Err(duplicate(&name, first, line));
        }
        let content = node(property.value, lines)?.content;
        entries.push((name, Node { line, content }));
    }
    Ok(Content::Map(entries))
}
