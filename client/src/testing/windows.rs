//! Stands in for the launcher on Windows, where no member can run.

use std::io;
use std::path::Path;

use super::options::{ServerOptions, StartError};

/// A launcher that cannot be created.
#[derive(Debug)]
pub enum Launcher {}

#[allow(missing_docs, reason = "`unix.rs` describes the methods")]
impl Launcher {
    pub fn new(_: &ServerOptions) -> io::Result<Launcher> {
        let text = "the Keystead server does not run on Windows; start a member in WSL, in a container or on another machine, and \
                    connect to its address";
        Err(io::Error::new(io::ErrorKind::Unsupported, text))
    }

    pub fn start(&mut self, _: &ServerOptions, _: impl FnMut() -> bool) -> Result<(), StartError> {
        match *self {}
    }

    pub fn stop(&mut self) {
        match *self {}
    }

    pub fn kill(&mut self) {
        match *self {}
    }

    pub fn endpoint(&self) -> String {
        match *self {}
    }

    pub fn directory(&self) -> &Path {
        match *self {}
    }

    pub fn pid(&mut self) -> Option<u32> {
        match *self {}
    }

    pub fn log(&self) -> String {
        match *self {}
    }
}
