//! The second pass over a document: a tree in which each scalar has both its type and its text, and maps are merged.

use std::collections::BTreeMap;
use std::{fmt, vec};

use serde::de::{self, DeserializeSeed, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::Value;

use crate::error::{Error, UnlocatedError};
use crate::scan::{Budget, Scalar, Scan, Type};

/// The key whose value has further entries for its map.
const MERGE_KEY: &str = "<<";

/// Whose reading of a merge key applies.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dialect {
    /// A map's own entries take precedence over merged ones.
    Standard,
    /// Merged entries replace those before the merge key.
    Etcd,
}

/// The first document of a text.
pub(crate) struct Document {
    pub root: Node,
    /// The parts of the text that are not in the tree.
    pub ignored: Vec<UnlocatedError>,
}

pub(crate) struct Node {
    /// Its index in the [`Scan`].
    pub position: usize,
    pub content: Content,
}

pub(crate) enum Content {
    Scalar(Scalar, String),
    List(Vec<Node>),
    Map(Entries),
}

/// By the text of each key: the key's position, and the value.
pub(crate) type Entries = BTreeMap<String, (usize, Node)>;

impl Document {
    pub(crate) fn parse(text: &str, dialect: Dialect) -> Result<Document, Error> {
        let failed = |error| Error::of_parser(text, &error);
        let scan = Scan::of(text).map_err(failed)?;
        // The text of a tag is left out, because it may be the beginning of a password.
        let tag = "YAML takes a leading `!` for a tag and drops it; put the value in quotes";
        let is_empty = matches!(scan.types[..], [] | [Type::Scalar(Scalar::Null)]);
        let mut builder = Builder {
            types: scan.types.into_iter(),
            position: 0,
            budget: scan.budget,
            dialect,
            ignored: Vec::from_iter(
                scan.tagged
                    .into_iter()
                    .map(|it| UnlocatedError::new(it, tag)),
            ),
        };
        let mut documents = yaml_serde::Deserializer::from_str(text);
        let root = match documents.next().filter(|_| !is_empty) {
            Some(document) => (&mut builder).deserialize(document).map_err(failed)?,
            None => Node {
                position: 0,
                content: Content::Scalar(Scalar::Null, String::new()),
            },
        };
        let mut ignored = builder.ignored;
        if documents
            .map(Option::<IgnoredAny>::deserialize)
            .any(|it| !matches!(it, Ok(None)))
        {
            let message = "a second document follows after `---`, but only one is read";
            ignored.push(de::Error::custom(message));
        }
        Ok(Document { root, ignored })
    }
}

impl Node {
    /// Converts the tree, whatever the spelling of its numbers.
    pub(crate) fn into_json(self) -> Result<Value, UnlocatedError> {
        Ok(match self.content {
            Content::Scalar(Scalar::Null, _) => Value::Null,
            Content::Scalar(Scalar::Bool(value), _) => value.into(),
            Content::Scalar(Scalar::String, text) => text.into(),
            Content::Scalar(Scalar::Number(number), _) => {
                let not_finite = || UnlocatedError::new(self.position, "the number is not finite");
                number.ok_or_else(not_finite)?.into()
            }
            Content::List(items) => Result::from_iter(items.into_iter().map(Node::into_json))?,
            Content::Map(entries) => {
                let entries = entries.into_iter();
                Result::from_iter(
                    entries.map(|(key, (_, it))| Ok::<_, UnlocatedError>((key, it.into_json()?))),
                )?
            }
        })
    }
}

struct Builder {
    /// The types of the nodes that are still to come.
    types: vec::IntoIter<Type>,
    /// The position of the next node.
    position: usize,
    budget: Budget,
    dialect: Dialect,
    ignored: Vec<UnlocatedError>,
}

impl<'de> DeserializeSeed<'de> for &mut Builder {
    type Value = Node;

    fn deserialize<D: Deserializer<'de>>(self, node: D) -> Result<Node, D::Error> {
        let position = self.position;
        self.position += 1;
        let content = match self.types.next().expect("the scan has seen the same nodes") {
            Type::List => node.deserialize_seq(self)?,
            Type::Map => node.deserialize_map(self)?,
            Type::Scalar(scalar) => {
                let text = String::deserialize(node)?;
                // The scan has counted the text of strings.
                if matches!(scalar, Scalar::Number(_)) {
                    self.budget.spend(text.len())?;
                }
                Content::Scalar(scalar, text)
            }
        };
        Ok(Node { position, content })
    }
}

impl<'de> Visitor<'de> for &mut Builder {
    type Value = Content;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("a list or a map")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Content, A::Error> {
        let mut list = Vec::new();
        while let Some(item) = items.next_element_seed(&mut *self)? {
            list.push(item);
        }
        Ok(Content::List(list))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut access: A) -> Result<Content, A::Error> {
        let (mut own, mut merged) = (Entries::new(), Entries::new());
        let mut has_merge_key = false;
        while let Some(Node { position, content }) = access.next_key_seed(&mut *self)? {
            let Content::Scalar(_, key) = content else {
                return Err(de::Error::custom("a key is a list or a map"));
            };
            let value = access.next_value_seed(&mut *self)?;
            let is_duplicate = if key == MERGE_KEY {
                let entries = entries_to_merge(value)?;
                if self.dialect == Dialect::Etcd {
                    self.drop_overridden(&mut own, &entries);
                }
                merged.extend(entries);
                std::mem::replace(&mut has_merge_key, true)
            } else {
                own.insert(key.clone(), (position, value)).is_some()
            };
            if is_duplicate {
                let message = format!("the key `{key}` occurs twice");
                self.ignored.push(UnlocatedError {
                    duplicate_key: Some(key),
                    ..UnlocatedError::new(position, message)
                });
            }
        }
        merged.extend(own);
        Ok(Content::Map(merged))
    }
}

impl Builder {
    fn drop_overridden(&mut self, own: &mut Entries, merged: &Entries) {
        for (key, (position, _)) in merged.keys().filter_map(|key| own.remove_entry(key)) {
            let message = format!("as in etcd, the `<<` below overrides `{key}`; put `<<` first");
            self.ignored.push(UnlocatedError::new(position, message));
        }
    }
}

/// The entries of one map or of a list of maps, among which the first takes precedence.
fn entries_to_merge<E: de::Error>(value: Node) -> Result<Entries, E> {
    let maps = match value.content {
        Content::List(maps) => maps,
        _ => vec![value],
    };
    let mut merged = Entries::new();
    for map in maps.into_iter().rev() {
        let Content::Map(entries) = map.content else {
            return Err(E::custom(
                "the value of `<<` is neither a map nor a list of maps",
            ));
        };
        merged.extend(entries);
    }
    Ok(merged)
}
