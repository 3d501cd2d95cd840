//! What JSON, YAML and TOML have in common, and how it becomes keys. Lists and null follow Spring
//! Boot, so that the starter finds the properties that the file would have given it.

use std::fmt::Write as _;

use keystead_yaml::{self as yaml, Scalar};

use super::keys::Keys;
use crate::error::Error;

pub(super) struct Node {
    /// In a map, the line of the key.
    pub line: usize,
    pub content: Content,
}

pub(super) enum Content {
    /// A scalar as the file spells it. Null is empty.
    Text(String),
    List(Vec<Node>),
    Map(Vec<(String, Node)>),
}

impl Node {
    pub(super) fn get(&self, name: &str) -> Option<&Node> {
        let Content::Map(entries) = &self.content else {
            return None;
        };
        entries.iter().find(|it| it.0 == name).map(|it| &it.1)
    }

    /// The scalar with this name in a map.
    pub(super) fn text(&self, name: &str) -> Option<&str> {
        match &self.get(name)?.content {
            Content::Text(text) => Some(text),
            _ => None,
        }
    }

    pub(super) fn items(&self) -> Option<&[Node]> {
        match &self.content {
            Content::List(items) => Some(items),
            _ => None,
        }
    }

    /// The entries of a whole document.
    pub(super) fn top_level(&self) -> Result<&[(String, Node)], Error> {
        let found = match &self.content {
            Content::Map(entries) => return Ok(entries),
            Content::Text(text) if text.is_empty() => return Ok(&[]),
            Content::Text(_) => "a single value",
            Content::List(_) => "a list",
        };
        Err(Error::syntax(
            self.line,
            format!("expected a map of keys, but found {found}"),
        ))
    }

    /// Adds a key for each scalar of a document.
    pub(super) fn flatten(&self, keys: &mut Keys) -> Result<(), Error> {
        add_entries(self.top_level()?, &mut String::new(), keys)
    }

    fn add(&self, path: &mut String, keys: &mut Keys) -> Result<(), Error> {
        let value = match &self.content {
            Content::Map(entries) => return add_entries(entries, path, keys),
            Content::List(items) if !items.is_empty() => return add_items(items, path, keys),
            Content::List(_) => String::new(),
            Content::Text(text) => text.clone(),
        };
        keys.lists.add_implied(path, &value);
        keys.insert(self.line, path.clone().into(), value.into())
    }
}

fn add_entries(
    entries: &[(String, Node)],
    path: &mut String,
    keys: &mut Keys,
) -> Result<(), Error> {
    let parent_bytes = path.len();
    for (name, node) in entries {
        keys.check_name(node.line, name)?;
        if parent_bytes > 0 && !name.starts_with('[') {
            path.push('/');
        }
        path.push_str(name);
        node.add(path, keys)?;
        path.truncate(parent_bytes);
    }
    Ok(())
}

fn add_items(items: &[Node], path: &mut String, keys: &mut Keys) -> Result<(), Error> {
    keys.lists.add(path);
    let (parent_bytes, size_before) = (path.len(), keys.size_bytes);
    for (index, node) in items.iter().enumerate() {
        write!(path, "[{index}]").expect("writing to a String never fails");
        node.add(path, keys)?;
        path.truncate(parent_bytes);
    }
    // A list of empty maps has no keys, but its name takes memory.
    if keys.size_bytes == size_before {
        keys.charge(items[0].line, parent_bytes)?;
    }
    Ok(())
}

impl From<yaml::Node> for Node {
    fn from(yaml::Node { line, content }: yaml::Node) -> Node {
        let entry = |(name, (line, node))| {
            (
                name,
                Node {
                    line,
                    ..Node::from(node)
                },
            )
        };
        let content = match content {
            yaml::Content::Scalar(Scalar::Null, _) => Content::Text(String::new()),
            yaml::Content::Scalar(_, text) => Content::Text(text),
            yaml::Content::List(items) => {
                Content::List(items.into_iter().map(Node::from).collect())
            }
            yaml::Content::Map(entries) => Content::Map(entries.into_iter().map(entry).collect()),
        };
        Node { line, content }
    }
}

/// Finds the line of an offset in a text.
pub(super) struct Lines(Vec<usize>);

impl Lines {
    pub(super) fn of(text: &str) -> Lines {
        Lines(text.match_indices('\n').map(|it| it.0).collect())
    }

    pub(super) fn at(&self, offset: usize) -> usize {
        self.0.partition_point(|end| *end < offset) + 1
    }
}
