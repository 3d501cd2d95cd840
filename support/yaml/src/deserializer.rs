//! Converts a tree to the caller's type, and attributes each error to the innermost node that
//! caused it.

use std::collections::btree_map;
use std::slice;

use serde::de::value::StrDeserializer;
use serde::de::{DeserializeSeed, Error as _, MapAccess, SeqAccess, Visitor};
use serde::{Deserializer, forward_to_deserialize_any};
use serde_json::Number;

use crate::error::UnlocatedError;
use crate::scalar::Scalar;
use crate::tree::{Content, Node};

impl<'de> Deserializer<'de> for &Node {
    type Error = UnlocatedError;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, UnlocatedError> {
        match &self.content {
            Content::Scalar(Scalar::Null, _) => visitor.visit_unit(),
            Content::Scalar(Scalar::Bool(value), _) => visitor.visit_bool(*value),
            Content::Scalar(Scalar::String, text) => visitor.visit_str(text),
            Content::Scalar(Scalar::Number(Some(number)), text) if number.to_string() == *text => {
                visit_number(number, visitor)
            }
            Content::Scalar(Scalar::Number(Some(number)), text) => {
                Err(UnlocatedError::custom(format_args!(
                    "YAML reads {text} as the number {number}; write \"{text}\" for a string"
                )))
            }
            Content::Scalar(Scalar::Number(None), text) => Err(UnlocatedError::custom(
                format_args!("the number {text} is not finite; write \"{text}\" for a string"),
            )),
            Content::List(items) => visitor.visit_seq(Items(items.iter())),
            Content::Map(entries) => visitor.visit_map(Fields::new(entries.iter())),
        }
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, UnlocatedError> {
        match &self.content {
            Content::Scalar(_, text) => visitor.visit_str(text),
            _ => self.deserialize_any(visitor),
        }
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, UnlocatedError> {
        self.deserialize_str(visitor)
    }

    fn deserialize_f64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, UnlocatedError> {
        match &self.content {
            Content::Scalar(Scalar::Number(Some(number)), _) => visit_number(number, visitor),
            _ => self.deserialize_any(visitor),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, UnlocatedError> {
        match &self.content {
            Content::Scalar(Scalar::Null, _) => visitor.visit_none(),
            _ => visitor.visit_some(self),
        }
    }

    /// A key without a value stands for an empty list.
    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, UnlocatedError> {
        match &self.content {
            Content::Scalar(Scalar::Null, _) => visitor.visit_seq(Items([].iter())),
            _ => self.deserialize_any(visitor),
        }
    }

    /// A key without a value stands for an empty map.
    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, UnlocatedError> {
        match &self.content {
            Content::Scalar(Scalar::Null, _) => visitor.visit_map(Fields::new(Default::default())),
            _ => self.deserialize_any(visitor),
        }
    }

    /// serde would also take a list of the fields' values.
    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _name: &str,
        _fields: &[&str],
        visitor: V,
    ) -> Result<V::Value, UnlocatedError> {
        match &self.content {
            Content::List(_) => Err(UnlocatedError::invalid_type(
                serde::de::Unexpected::Seq,
                &visitor,
            )),
            _ => self.deserialize_map(visitor),
        }
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 char bytes byte_buf unit unit_struct newtype_struct tuple tuple_struct
        enum identifier ignored_any
    }
}

fn visit_number<'de, V: Visitor<'de>>(
    number: &Number,
    visitor: V,
) -> Result<V::Value, UnlocatedError> {
    number
        .deserialize_any(visitor)
        .map_err(UnlocatedError::custom)
}

struct Items<'a>(slice::Iter<'a, Node>);

impl<'de> SeqAccess<'de> for Items<'_> {
    type Error = UnlocatedError;

    fn next_element_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, UnlocatedError> {
        let read = |item: &Node| seed.deserialize(item).map_err(|it| it.at(item.line));
        self.0.next().map(read).transpose()
    }
}

struct Fields<'a> {
    entries: btree_map::Iter<'a, String, (usize, Node)>,
    /// The entry whose key was read last.
    current: Option<(&'a str, &'a Node)>,
}

impl<'a> Fields<'a> {
    fn new(entries: btree_map::Iter<'a, String, (usize, Node)>) -> Self {
        Fields {
            entries,
            current: None,
        }
    }
}

impl<'de> MapAccess<'de> for Fields<'_> {
    type Error = UnlocatedError;

    fn next_key_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, UnlocatedError> {
        let Some((key, (line, value))) = self.entries.next() else {
            return Ok(None);
        };
        self.current = Some((key, value));
        let read = seed.deserialize(StrDeserializer::<UnlocatedError>::new(key));
        read.map(Some).map_err(|it| it.at(*line))
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<S::Value, UnlocatedError> {
        let (key, value) = self.current.expect("serde reads a key before its value");
        seed.deserialize(value)
            .map_err(|mistake| match mistake.line {
                Some(_) => mistake,
                None => UnlocatedError::new(value.line, format!("{key}: {mistake}")),
            })
    }
}
