//! A mistake in a file, before and after its line is known.

use std::fmt::Display;

use serde::de::{Expected, Unexpected, value};

/// A mistake in a file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {message}")]
pub struct Error {
    /// The line, counted from 1.
    pub line: usize,
    /// What is wrong.
    pub message: String,
    /// The key, if the mistake is that it occurs twice.
    pub duplicate_key: Option<String>,
}

/// An error whose line may not be known yet.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct UnlocatedError {
    pub line: Option<usize>,
    pub message: String,
    pub duplicate_key: Option<String>,
}

impl UnlocatedError {
    pub(crate) fn new(line: usize, message: impl Into<String>) -> UnlocatedError {
        UnlocatedError {
            line: Some(line),
            message: message.into(),
            duplicate_key: None,
        }
    }

    /// Attributes the mistake to a node, unless a node inside that one has caused it.
    pub(crate) fn at(mut self, line: usize) -> UnlocatedError {
        self.line.get_or_insert(line);
        self
    }

    /// The error for the file with this text.
    pub(crate) fn locate(mut self, text: &str) -> Error {
        // They look like spaces, and come with text that was copied from a web page.
        if text.contains('\u{a0}') {
            self.message += "; the file has no-break spaces, which must be replaced by spaces";
        }
        Error {
            line: self.line.unwrap_or(1),
            message: self.message,
            duplicate_key: self.duplicate_key,
        }
    }
}

impl serde::de::Error for UnlocatedError {
    /// A misplaced string may be a password, or the whole of a file that was quoted.
    fn invalid_type(found: Unexpected, expected: &dyn Expected) -> UnlocatedError {
        let found = match found {
            Unexpected::Str(_) => Unexpected::Other("string"),
            other => other,
        };
        Self::custom(value::Error::invalid_type(found, expected))
    }

    /// A missing space or colon makes the value a part of the key.
    fn unknown_field(field: &str, expected: &'static [&'static str]) -> UnlocatedError {
        let field = match field.split_once([':', '=', ' ']) {
            Some((start, _)) => &format!("{start}..."),
            None => field,
        };
        Self::custom(value::Error::unknown_field(field, expected))
    }

    fn custom<T: Display>(message: T) -> UnlocatedError {
        UnlocatedError {
            line: None,
            message: message.to_string(),
            duplicate_key: None,
        }
    }
}
