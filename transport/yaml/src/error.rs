//! A mistake in a file, before and after its line is known.

use std::fmt::Display;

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

impl Error {
    /// Converts an error of the parser.
    pub(crate) fn of_parser(text: &str, error: &yaml_serde::Error) -> Error {
        let place = error.location();
        let (line, column) = place.map_or((1, 1), |it| (it.line(), it.column()));
        let place = format!(" at line {line} column {column}");
        Error::new(text, line, error.to_string().replacen(&place, "", 1))
    }

    pub(crate) fn new(text: &str, line: usize, mut message: String) -> Error {
        // They look like spaces, and come with text that was copied from a web page.
        if text.contains('\u{a0}') {
            message += "; the file has no-break spaces, which must be replaced by spaces";
        }
        Error {
            line,
            message,
            duplicate_key: None,
        }
    }
}

/// An error whose line has not been looked up yet.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub(crate) struct UnlocatedError {
    /// The index of its node in the order of the file.
    pub position: Option<usize>,
    pub message: String,
    pub duplicate_key: Option<String>,
}

impl UnlocatedError {
    pub(crate) fn new(position: usize, message: impl Into<String>) -> UnlocatedError {
        UnlocatedError {
            position: Some(position),
            message: message.into(),
            duplicate_key: None,
        }
    }

    /// Attributes the mistake to a node, unless a node inside that one has caused it.
    pub(crate) fn at(mut self, position: usize) -> UnlocatedError {
        self.position.get_or_insert(position);
        self
    }
}

impl serde::de::Error for UnlocatedError {
    fn custom<T: Display>(message: T) -> UnlocatedError {
        UnlocatedError {
            position: None,
            message: message.to_string(),
            duplicate_key: None,
        }
    }
}
