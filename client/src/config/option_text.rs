//! The form of durations and key prefixes in serialized options: text, as people write it in a
//! configuration file.

use std::time::Duration;

use bytes::Bytes;
use serde::de::{DeserializeOwned, Error as _};
use serde::ser::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

pub(crate) fn serialize<S: Serializer>(value: &impl AsText, to: S) -> Result<S::Ok, S::Error> {
    value.to_text().map_err(S::Error::custom)?.serialize(to)
}

pub(crate) fn deserialize<'de, T: AsText, D: Deserializer<'de>>(from: D) -> Result<T, D::Error> {
    T::from_text(T::Text::deserialize(from)?).map_err(D::Error::custom)
}

pub(crate) trait AsText: Sized {
    type Text: Serialize + DeserializeOwned;

    fn to_text(&self) -> Result<Self::Text, String>;
    fn from_text(text: Self::Text) -> Result<Self, String>;
}

impl AsText for Duration {
    type Text = String;

    fn to_text(&self) -> Result<String, String> {
        Ok(humantime::format_duration(*self).to_string())
    }

    fn from_text(text: String) -> Result<Duration, String> {
        humantime::parse_duration(&text).map_err(|error| format!("the duration {text:?}: {error}"))
    }
}

impl AsText for Bytes {
    type Text = String;

    fn to_text(&self) -> Result<String, String> {
        String::from_utf8(self.to_vec()).map_err(|_| format!("the namespace {self:?} is not UTF-8"))
    }

    fn from_text(text: String) -> Result<Bytes, String> {
        Ok(text.into())
    }
}

impl<T: AsText> AsText for Option<T> {
    type Text = Option<T::Text>;

    fn to_text(&self) -> Result<Self::Text, String> {
        self.as_ref().map(T::to_text).transpose()
    }

    fn from_text(text: Self::Text) -> Result<Option<T>, String> {
        text.map(T::from_text).transpose()
    }
}
