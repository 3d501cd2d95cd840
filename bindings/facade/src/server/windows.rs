//! Stands in for the server on Windows, where no member can run. Its start fails with a message that says so.

use std::io;
use std::path::PathBuf;

use super::{ServerOptions, StartError};

/// A member that never starts.
#[derive(Debug)]
pub struct Server(());

#[allow(missing_docs, reason = "`unix.rs` describes the methods")]
impl Server {
    pub fn new(_options: ServerOptions) -> Server {
        Server(())
    }

    pub fn start(&self, _interrupted: impl FnMut() -> bool) -> Result<(), StartError> {
        let text = "the Keystead server does not run on Windows; start a member in WSL, in a container or on another machine, and \
                    connect to its address";
        Err(io::Error::new(io::ErrorKind::Unsupported, text).into())
    }

    pub fn stop(&self) {}

    pub fn kill(&self) {}

    pub fn close(&self) {}

    pub fn endpoint(&self) -> Option<String> {
        None
    }

    pub fn directory(&self) -> Option<PathBuf> {
        None
    }

    pub fn pid(&self) -> Option<u32> {
        None
    }

    pub fn log(&self) -> String {
        String::new()
    }
}
