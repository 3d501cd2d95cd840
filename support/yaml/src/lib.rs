//! Reads the YAML that people write: the services file, a file to import and a member's
//! configuration.
//!
//! The syntax is that of libyaml, as in etcd; stricter parsers refuse files that etcd accepts. This
//! crate gives libyaml's events their meaning:
//!
//! ```text
//! text ──parser──► events ──tree──► nodes with their text and line, maps merged ──deserializer──► the caller's type
//! ```

mod deserializer;
mod error;
mod parser;
mod scalar;
mod tree;

use serde::de::DeserializeOwned;
use serde_json::Value;

pub use error::Error;
use error::UnlocatedError;
pub use scalar::Scalar;
pub use tree::{Content, Node};
use tree::{Dialect, Document};

/// The warnings of one file. Aliases can repeat one mistake very often.
const MAX_WARNINGS: usize = 10;

/// Reads one document of YAML 1.2, with aliases and merge keys.
///
/// Where `T` expects a string, a scalar is the text that the file has. Where `T` takes any type, a
/// number must be written as JSON would write it, because `1.10` is more often a version than the
/// number 1.1.
///
/// # Errors
/// The text is not YAML or does not fit `T`. A tag, a duplicate key and a second document are
/// errors too, because a part of the file would be ignored.
pub fn from_str<T: DeserializeOwned>(text: &str) -> Result<T, Error> {
    let root = tree(text)?;
    T::deserialize(&root).map_err(|mistake| mistake.at(root.line).locate(text))
}

/// Like [`from_str`], for a document of any shape.
///
/// # Errors
/// The text is not YAML, or a part of it would be ignored.
pub fn tree(text: &str) -> Result<Node, Error> {
    let Document { root, ignored } = Document::parse(text, Dialect::Standard)?;
    match ignored.into_iter().next() {
        Some(mistake) => Err(mistake.locate(text)),
        None => Ok(root),
    }
}

/// Reads all documents, to validate a text for another application. Any tag is allowed, because
/// that application may know it.
///
/// # Errors
/// The text is not YAML, or has a duplicate key.
pub fn documents(text: &str) -> Result<Vec<Node>, Error> {
    Document::roots(text).map_err(|mistake| mistake.locate(text))
}

/// Reads a document as etcd reads its configuration file, and returns a warning for each part that
/// etcd ignores.
///
/// # Errors
/// The text is not YAML, or has a number that is not finite.
pub fn from_str_like_etcd(text: &str) -> Result<(Value, Vec<Error>), Error> {
    let Document { root, ignored } = Document::parse(text, Dialect::Etcd)?;
    let locate = |mistake: UnlocatedError| mistake.locate(text);
    let warnings = ignored.into_iter().take(MAX_WARNINGS).map(locate);
    Ok((root.into_json().map_err(locate)?, warnings.collect()))
}
