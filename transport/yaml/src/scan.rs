//! The first pass over a document: the type of each node, and which nodes have a tag.
//!
//! Through serde, the parser reports either the type of a scalar or its text, and a line only with an error. So the text
//! comes from a second pass, and a line from a pass that fails at the node in question.

use std::fmt;

use serde::Deserializer;
use serde::de::{self, DeserializeSeed, EnumAccess, MapAccess, SeqAccess};
use serde::de::{VariantAccess, Visitor};
use serde_json::Number;

use crate::error::{Error, UnlocatedError};

/// What aliases may add to a document. Without a limit, thirty lines could expand to a billion nodes.
const MAX_ALIAS_BYTES: usize = 16 << 20;
/// What a node counts for, in addition to its text.
const NODE_BYTES: usize = 16;
/// The tags with `!!` that have their meaning here.
const STANDARD_TAGS: [&str; 8] = ["str", "int", "float", "bool", "null", "seq", "map", "merge"];

/// The type of a node.
pub(crate) enum Type {
    Scalar(Scalar),
    List,
    Map,
}

/// What a scalar means where any type is allowed.
pub(crate) enum Scalar {
    Null,
    Bool(bool),
    /// `None` if it is not finite.
    Number(Option<Number>),
    String,
}

/// The nodes of a document in the order of the file, with aliases expanded. A node's position is its index here.
pub(crate) struct Scan {
    pub types: Vec<Type>,
    /// The positions of the nodes that have a tag such as `!`, `!secret` or `!!binary`.
    pub tagged: Vec<usize>,
    pub budget: Budget,
    fail_at: Option<usize>,
}

/// The bytes that the expanded document may still take.
pub(crate) struct Budget(usize);

impl Scan {
    /// Scans the first document of `text`.
    pub(crate) fn of(text: &str) -> Result<Scan, yaml_serde::Error> {
        let mut scan = Scan::run(text, None)?;
        if text.contains("!!") {
            // The parser reports only tags with a single `!`. This copy has the same nodes.
            scan.tagged = Scan::run(&text.replace("!!", "!~"), None)?.tagged;
        }
        Ok(scan)
    }

    fn run(text: &str, fail_at: Option<usize>) -> Result<Scan, yaml_serde::Error> {
        let mut scan = Scan {
            types: Vec::new(),
            tagged: Vec::new(),
            budget: Budget(MAX_ALIAS_BYTES + 2 * NODE_BYTES * text.len()),
            fail_at,
        };
        if let Some(document) = yaml_serde::Deserializer::from_str(text).next() {
            (&mut scan).deserialize(document)?;
        }
        Ok(scan)
    }

    fn push<E: de::Error>(&mut self, node: Type) -> Result<(), E> {
        self.types.push(node);
        self.budget.spend(NODE_BYTES)
    }

    fn number<E: de::Error>(&mut self, number: Option<Number>) -> Result<(), E> {
        self.push(Type::Scalar(Scalar::Number(number)))
    }
}

impl Budget {
    pub(crate) fn spend<E: de::Error>(&mut self, bytes: usize) -> Result<(), E> {
        let limit = MAX_ALIAS_BYTES >> 20;
        let exceeded = || E::custom(format_args!("aliases add more than {limit} MiB"));
        self.0 = self.0.checked_sub(bytes).ok_or_else(exceeded)?;
        Ok(())
    }
}

/// Looks up the line of a mistake. Inside an alias, that is the line in its anchor.
pub(crate) fn locate(text: &str, mistake: UnlocatedError) -> Error {
    let failure = mistake
        .position
        .and_then(|it| Scan::run(text, Some(it)).err());
    let line = failure.and_then(|it| it.location()).map(|it| it.line());
    Error {
        duplicate_key: mistake.duplicate_key,
        ..Error::new(text, line.unwrap_or(1), mistake.message)
    }
}

impl<'de> DeserializeSeed<'de> for &mut Scan {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, node: D) -> Result<(), D::Error> {
        match self.fail_at == Some(self.types.len()) {
            true => node.deserialize_any(Refuse),
            false => node.deserialize_any(self),
        }
    }
}

impl<'de> Visitor<'de> for &mut Scan {
    type Value = ();

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("a scalar, a list or a map")
    }

    fn visit_none<E: de::Error>(self) -> Result<(), E> {
        self.visit_unit()
    }

    fn visit_unit<E: de::Error>(self) -> Result<(), E> {
        self.push(Type::Scalar(Scalar::Null))
    }

    fn visit_bool<E: de::Error>(self, value: bool) -> Result<(), E> {
        self.push(Type::Scalar(Scalar::Bool(value)))
    }

    fn visit_i64<E: de::Error>(self, number: i64) -> Result<(), E> {
        self.number(Some(number.into()))
    }

    fn visit_u64<E: de::Error>(self, number: u64) -> Result<(), E> {
        self.number(Some(number.into()))
    }

    fn visit_i128<E: de::Error>(self, number: i128) -> Result<(), E> {
        self.visit_f64(number as f64)
    }

    fn visit_u128<E: de::Error>(self, number: u128) -> Result<(), E> {
        self.visit_f64(number as f64)
    }

    fn visit_f64<E: de::Error>(self, number: f64) -> Result<(), E> {
        self.number(Number::from_f64(number))
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<(), E> {
        self.budget.spend(text.len())?;
        self.push(Type::Scalar(Scalar::String))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        self.push(Type::List)?;
        while items.next_element_seed(&mut *self)?.is_some() {}
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<(), A::Error> {
        self.push(Type::Map)?;
        while entries.next_key_seed(&mut *self)?.is_some() {
            entries.next_value_seed(&mut *self)?;
        }
        Ok(())
    }

    /// The parser presents a tagged node as a variant of an enum.
    fn visit_enum<A: EnumAccess<'de>>(self, tagged: A) -> Result<(), A::Error> {
        let (tag, node) = tagged.variant::<String>()?;
        if !tag
            .strip_prefix('~')
            .is_some_and(|it| STANDARD_TAGS.contains(&it))
        {
            self.tagged.push(self.types.len());
        }
        node.newtype_variant_seed(self)
    }
}

/// Fails at every node, so that the parser reports where that is.
struct Refuse;

impl Visitor<'_> for Refuse {
    type Value = ();

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("nothing")
    }
}
