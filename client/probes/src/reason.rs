//! Puts failures into words. A reason is stored in the registry and shown in tables, so it is one
//! short line.

use std::io::{self, ErrorKind};

/// The most characters of a server's own words in a reason.
const QUOTE_LIMIT_CHARS: usize = 200;

/// The reason if the connection ends too early.
pub(crate) const CLOSED: &str = "the server closed the connection before it responded";

/// Describes the failure of a connection.
pub(crate) fn of(error: &io::Error) -> String {
    match error.kind() {
        ErrorKind::ConnectionReset
        | ErrorKind::ConnectionAborted
        | ErrorKind::BrokenPipe
        | ErrorKind::UnexpectedEof => CLOSED.to_owned(),
        ErrorKind::ConnectionRefused
        | ErrorKind::HostUnreachable
        | ErrorKind::NetworkUnreachable
        | ErrorKind::TimedOut => error.kind().to_string(),
        _ => error.to_string(),
    }
}

/// Adds the beginning of the server's own words to a reason, if there are any.
pub(crate) fn quoting(reason: String, words: &str) -> String {
    let words = words.split(|letter: char| letter.is_whitespace() || letter.is_control());
    let line = Vec::from_iter(words.filter(|word| !word.is_empty())).join(" ");
    match line.char_indices().nth(QUOTE_LIMIT_CHARS) {
        Some((end, _)) => format!("{reason}: {}...", &line[..end]),
        None if line.is_empty() => reason,
        None => format!("{reason}: {line}"),
    }
}
