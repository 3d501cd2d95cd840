//! A document as a tree in which each scalar has both its type and its text, aliases are expanded
//! and maps are merged.

use std::collections::{BTreeMap, HashMap};

use serde::de::Error as _;
use serde_json::Value;

use crate::error::{Error, UnlocatedError};
use crate::parser::{Event, Kind, Parser};
use crate::scalar::Scalar;

/// How deep lists and maps may be nested, as in JSON. It also ends an alias that contains itself.
const MAX_DEPTH: usize = 128;
/// What aliases may add to a document. Without a limit, thirty lines could expand to a billion
/// nodes.
const MAX_ALIAS_BYTES: usize = 16 << 20;
/// What a node counts for, in addition to its text.
const NODE_BYTES: usize = 16;
/// What `!!` stands for.
const STANDARD_PREFIX: &str = "tag:yaml.org,2002:";
/// The tags with `!!` that have their meaning here.
const STANDARD_TAGS: [&str; 8] = ["str", "int", "float", "bool", "null", "seq", "map", "merge"];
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

/// One document of a text.
pub(crate) struct Document {
    pub root: Node,
    /// The parts of the text that are not in the tree.
    pub ignored: Vec<UnlocatedError>,
}

/// A value and its place in the text.
pub struct Node {
    /// Inside an alias, this is the line in its anchor.
    pub line: usize,
    /// The value.
    pub content: Content,
}

/// The value of a node.
pub enum Content {
    /// Its type and its text.
    Scalar(Scalar, String),
    /// A sequence.
    List(Vec<Node>),
    /// A mapping, with the line of each key.
    Map(Entries),
}

/// By the text of each key: the key's line, and the value.
pub(crate) type Entries = BTreeMap<String, (usize, Node)>;

impl Document {
    pub(crate) fn parse(text: &str, dialect: Dialect) -> Result<Document, Error> {
        Document::build(text, dialect).map_err(|mistake| mistake.locate(text))
    }

    fn build(text: &str, dialect: Dialect) -> Result<Document, UnlocatedError> {
        let mut parser = Parser::new(text);
        let events = next_document(&mut parser)?;
        let mut document = Document::of_events(&events, dialect, &mut budget_bytes(text))?;
        document.ignored.extend(expect_end(&mut parser).err());
        Ok(document)
    }

    /// The roots of all documents, which share one budget for aliases. Tags are dropped.
    pub(crate) fn roots(text: &str) -> Result<Vec<Node>, UnlocatedError> {
        let (mut parser, mut budget_bytes) = (Parser::new(text), budget_bytes(text));
        let mut roots = Vec::new();
        loop {
            // Even an empty document has an event, for its null.
            let events = next_document(&mut parser)?;
            if events.is_empty() {
                return Ok(roots);
            }
            let Document { root, ignored } =
                Document::of_events(&events, Dialect::Standard, &mut budget_bytes)?;
            match ignored.into_iter().find(|it| it.duplicate_key.is_some()) {
                Some(duplicate) => return Err(duplicate),
                None => roots.push(root),
            }
        }
    }

    fn of_events(
        events: &[Event],
        dialect: Dialect,
        budget_bytes: &mut usize,
    ) -> Result<Document, UnlocatedError> {
        let mut builder = Builder {
            events,
            aliases: resolve_aliases(events)?,
            next: 0,
            budget_bytes: *budget_bytes,
            dialect,
            ignored: Vec::new(),
        };
        let root = builder.node(0)?.unwrap_or(Node {
            line: 1,
            content: Content::Scalar(Scalar::Null, String::new()),
        });
        *budget_bytes = builder.budget_bytes;
        let ignored = builder.ignored;
        Ok(Document { root, ignored })
    }
}

fn budget_bytes(text: &str) -> usize {
    MAX_ALIAS_BYTES + 2 * NODE_BYTES * text.len()
}

/// The events of its nodes. Stops at the depth limit, because each level slows the parser down.
fn next_document(parser: &mut Parser) -> Result<Vec<Event>, UnlocatedError> {
    let (mut events, mut depth) = (Vec::new(), 0);
    loop {
        let event = parser.next_event()?;
        match event.kind {
            Kind::Start => continue,
            Kind::DocumentEnd | Kind::TextEnd => return Ok(events),
            Kind::ListStart | Kind::MapStart => depth = deeper(depth, event.line)?,
            Kind::CollectionEnd => depth -= 1,
            Kind::Scalar { .. } | Kind::Alias => {}
        }
        events.push(event);
    }
}

fn deeper(depth: usize, line: usize) -> Result<usize, UnlocatedError> {
    match depth < MAX_DEPTH {
        true => Ok(depth + 1),
        false => Err(UnlocatedError::new(
            line,
            format!("recursion limit exceeded: more than {MAX_DEPTH} levels"),
        )),
    }
}

/// Maps the index of each alias to that of the latest anchor of its name before it.
fn resolve_aliases(events: &[Event]) -> Result<HashMap<usize, usize>, UnlocatedError> {
    let (mut anchors, mut aliases) = (HashMap::new(), HashMap::new());
    for (index, event) in events.iter().enumerate() {
        let Some(name) = &event.anchor else { continue };
        let unknown = || UnlocatedError::new(event.line, "unknown anchor");
        match event.kind {
            Kind::Alias => aliases.insert(index, *anchors.get(name).ok_or_else(unknown)?),
            _ => anchors.insert(name, index),
        };
    }
    Ok(aliases)
}

/// Checks that the rest of the text has only empty documents.
fn expect_end(parser: &mut Parser) -> Result<(), UnlocatedError> {
    loop {
        let event = parser.next_event()?;
        match event.kind {
            Kind::TextEnd => return Ok(()),
            Kind::Start | Kind::DocumentEnd => {}
            Kind::Scalar { text, is_plain }
                if matches!(Scalar::resolve(&text, is_plain, None), Some(Scalar::Null)) => {}
            _ => {
                let message = "a second document follows after `---`, but only one is read";
                return Err(UnlocatedError::new(event.line, message));
            }
        }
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
                let not_finite = || UnlocatedError::new(self.line, "the number is not finite");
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

struct Builder<'a> {
    events: &'a [Event],
    aliases: HashMap<usize, usize>,
    /// The index of the next event.
    next: usize,
    /// What the expanded document may still take.
    budget_bytes: usize,
    dialect: Dialect,
    ignored: Vec<UnlocatedError>,
}

impl<'a> Builder<'a> {
    /// Reads the next node, inside `depth` lists and maps. `None` at the end of the innermost one.
    fn node(&mut self, depth: usize) -> Result<Option<Node>, UnlocatedError> {
        let index = self.next;
        self.next += 1;
        let Some(event) = self.events.get(index) else {
            return Ok(None);
        };
        let (line, tag) = (event.line, self.standard_tag(event));
        let content = match &event.kind {
            Kind::Alias => {
                self.next = self.aliases[&index];
                let node = self.node(depth);
                self.next = index + 1;
                return node;
            }
            Kind::Scalar { text, is_plain } => {
                self.charge(text.len(), line)?;
                let mismatch =
                    || UnlocatedError::new(line, "the value does not have the type of its tag");
                let scalar = Scalar::resolve(text, *is_plain, tag).ok_or_else(mismatch)?;
                Content::Scalar(scalar, text.clone())
            }
            Kind::ListStart => self.list(deeper(depth, line)?)?,
            Kind::MapStart => self.map(deeper(depth, line)?)?,
            _ => return Ok(None),
        };
        self.charge(NODE_BYTES, line)?;
        Ok(Some(Node { line, content }))
    }

    fn charge(&mut self, bytes: usize, line: usize) -> Result<(), UnlocatedError> {
        let limit = MAX_ALIAS_BYTES >> 20;
        let exceeded = || UnlocatedError::new(line, format!("aliases add more than {limit} MiB"));
        self.budget_bytes = self.budget_bytes.checked_sub(bytes).ok_or_else(exceeded)?;
        Ok(())
    }

    /// The name after `!!` in the node's tag. Notes a tag that has no meaning here.
    fn standard_tag(&mut self, event: &'a Event) -> Option<&'a str> {
        let (line, name) = (
            event.line,
            event.tag.as_ref()?.strip_prefix(STANDARD_PREFIX),
        );
        if !name.is_some_and(|it| STANDARD_TAGS.contains(&it)) {
            // The text of a tag is left out, because it may be the beginning of a password.
            let message =
                "YAML takes a leading `!` for a tag and drops it; put the value in quotes";
            self.ignored.push(UnlocatedError::new(line, message));
        }
        name
    }

    fn list(&mut self, depth: usize) -> Result<Content, UnlocatedError> {
        let mut list = Vec::new();
        while let Some(item) = self.node(depth)? {
            list.push(item);
        }
        Ok(Content::List(list))
    }

    fn map(&mut self, depth: usize) -> Result<Content, UnlocatedError> {
        let (mut own, mut merged) = (Entries::new(), Entries::new());
        let mut merge_line = None;
        while let Some(Node { line, content }) = self.node(depth)? {
            let Content::Scalar(_, key) = content else {
                return Err(UnlocatedError::new(line, "a key is a list or a map"));
            };
            let value = self
                .node(depth)?
                .expect("the parser gives each key a value");
            let first_line = if key == MERGE_KEY {
                let entries = entries_to_merge(value).map_err(|it| it.at(line))?;
                if self.dialect == Dialect::Etcd {
                    self.drop_overridden(&mut own, &entries);
                }
                merged.extend(entries);
                merge_line.replace(line)
            } else {
                own.insert(key.clone(), (line, value)).map(|it| it.0)
            };
            if let Some(first) = first_line {
                let message = format!("the key `{key}` occurs twice, first at line {first}");
                self.ignored.push(UnlocatedError {
                    duplicate_key: Some(key),
                    ..UnlocatedError::new(line, message)
                });
            }
        }
        merged.extend(own);
        Ok(Content::Map(merged))
    }

    fn drop_overridden(&mut self, own: &mut Entries, merged: &Entries) {
        for (key, (line, _)) in merged.keys().filter_map(|key| own.remove_entry(key)) {
            let message = format!("as in etcd, the `<<` below overrides `{key}`; put `<<` first");
            self.ignored.push(UnlocatedError::new(line, message));
        }
    }
}

/// The entries of one map or of a list of maps, among which the first takes precedence.
fn entries_to_merge(value: Node) -> Result<Entries, UnlocatedError> {
    let maps = match value.content {
        Content::List(maps) => maps,
        _ => vec![value],
    };
    let mut merged = Entries::new();
    for map in maps.into_iter().rev() {
        let Content::Map(entries) = map.content else {
            return Err(UnlocatedError::custom(
                "the value of `<<` is neither a map nor a list of maps",
            ));
        };
        merged.extend(entries);
    }
    Ok(merged)
}
