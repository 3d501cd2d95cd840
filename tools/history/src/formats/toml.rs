//! Parses TOML. Numbers and dates keep their spelling.

use std::ops::Range;

use ::toml::Spanned;
use ::toml::de::{DeTable, DeValue};

use super::keys::duplicate;
use super::tree::{Content, Lines, Node};
use crate::error::Error;

/// The parser limits dotted keys and inline tables separately, so their depths multiply.
const MAX_DEPTH: usize = 80;
/// Replaces a duplicate key, to find the table that it belongs to.
const MARKER: &str = "keystead-duplicate-key";

pub(super) fn parse(text: &str) -> Result<Node, Error> {
    let error = match DeTable::parse(text) {
        Ok(table) => return root(table.get_ref(), text),
        Err(error) => error,
    };
    let Some(span) = error.span() else {
        return Err(Error::Unusable(error.message().to_owned()));
    };
    let line = Lines::of(text).at(span.start);
    if error.message().starts_with("duplicate key")
        && let Some((name, first)) = first_definition(text, span)
    {
        return Err(duplicate(&name, first, line));
    }
    Err(Error::syntax(line, error.message()))
}

fn root(table: &DeTable, text: &str) -> Result<Node, Error> {
    let content = map(table, text, &Lines::of(text), 1)?;
    Ok(Node { line: 1, content })
}

fn map(table: &DeTable, text: &str, lines: &Lines, depth: usize) -> Result<Content, Error> {
    let entries = table.iter().map(|(name, value)| {
        let line = lines.at(name.span().start);
        let content = node(value, text, lines, depth)?.content;
        Ok((name.get_ref().to_string(), Node { line, content }))
    });
    Result::from_iter(entries).map(Content::Map)
}

fn node(value: &Spanned<DeValue>, text: &str, lines: &Lines, depth: usize) -> Result<Node, Error> {
    let line = lines.at(value.span().start);
    if depth > MAX_DEPTH {
        return Err(Error::syntax(
            line,
            format!("the nesting exceeds {MAX_DEPTH} levels"),
        ));
    }
    let content = match value.get_ref() {
        DeValue::Table(table) => map(table, text, lines, depth + 1)?,
        DeValue::Array(items) => {
            let items = items.iter().map(|it| node(it, text, lines, depth + 1));
            Content::List(Result::from_iter(items)?)
        }
        DeValue::String(string) => Content::Text(string.to_string()),
        _ => Content::Text(text[value.span()].to_owned()),
    };
    Ok(Node { line, content })
}

/// The name and the first line of the duplicate key at `span`. The parser reports only the second.
fn first_definition(text: &str, span: Range<usize>) -> Option<(String, usize)> {
    let name = text.get(span.clone())?.trim_matches(['"', '\'']);
    let renamed = [&text[..span.start], MARKER, &text[span.end..]].concat();
    let root = root(DeTable::parse_recoverable(&renamed).0.get_ref(), &renamed).ok()?;
    Some((name.to_owned(), marked_table(&root)?.get(name)?.line))
}

fn marked_table(node: &Node) -> Option<&Node> {
    match &node.content {
        Content::Map(_) if node.get(MARKER).is_some() => Some(node),
        Content::Map(entries) => entries.iter().find_map(|it| marked_table(&it.1)),
        Content::List(items) => items.iter().find_map(marked_table),
        Content::Text(_) => None,
    }
}
