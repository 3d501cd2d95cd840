//! Puts failures into words. A reason is stored in the registry and shown in tables, so it is one
//! short line, and quotes nothing that the server has sent.

use std::io::{self, ErrorKind};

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
