//! Checks values while the YAML parser still stands at them, so that it adds their line to an error.

use std::fmt::{self, Display};
use std::marker::PhantomData;

use serde::de::value::MapAccessDeserializer;
use serde::de::{Deserialize, DeserializeSeed, Deserializer, Error, MapAccess, Visitor};

/// Reads any single value as the text that the file has, and parses that.
pub(super) fn text<'de, D: Deserializer<'de>, T, E: Display>(
    from: D,
    parse: fn(&str) -> Result<T, E>,
) -> Result<T, D::Error> {
    from.deserialize_str(Text(parse))
}

struct Text<T, E>(fn(&str) -> Result<T, E>);

impl<T, E: Display> Visitor<'_> for Text<T, E> {
    type Value = T;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("a single value")
    }

    fn visit_str<Failure: Error>(self, text: &str) -> Result<T, Failure> {
        self.0(text).map_err(Failure::custom)
    }
}

/// Reads a map as `Fields`, and then builds a value from them.
pub(super) struct Map<Fields, Build>(Build, PhantomData<Fields>);

impl<Fields, Build> Map<Fields, Build> {
    pub(super) fn new<T>(build: Build) -> Self
    where
        Build: FnOnce(Fields) -> Result<T, String>,
    {
        Map(build, PhantomData)
    }
}

impl<'de, Fields, T, Build> DeserializeSeed<'de> for Map<Fields, Build>
where
    Fields: Deserialize<'de>,
    Build: FnOnce(Fields) -> Result<T, String>,
{
    type Value = T;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<T, D::Error> {
        from.deserialize_map(self)
    }
}

impl<'de, Fields, T, Build> Visitor<'de> for Map<Fields, Build>
where
    Fields: Deserialize<'de>,
    Build: FnOnce(Fields) -> Result<T, String>,
{
    type Value = T;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("a map of `key: value`")
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<T, A::Error> {
        let fields = Fields::deserialize(MapAccessDeserializer::new(map))?;
        self.0(fields).map_err(A::Error::custom)
    }
}
