//! A Keystead member for scripts and tests. This file makes the client's launcher safe for threads
//! and forks.

use std::path::PathBuf;
use std::sync::Arc;

use arc_swap::ArcSwapOption;
use keystead_client::mutex::Mutex;
use keystead_client::testing::Launcher;
pub use keystead_client::testing::{NoProgram, ServerOptions, StartError};

use crate::error::Error;
use crate::fork::ProcessLocal;

/// A Keystead member: a process on two free ports of the loopback interface.
///
/// It also stops when this process exits, crashes or is killed. It keeps its ports until it is
/// closed, so after [`Server::kill`] and [`Server::start`] it has the same address. In a forked
/// child its endpoint is known, but the child cannot stop it.
#[derive(Debug)]
pub struct Server {
    options: ServerOptions,
    location: ArcSwapOption<Location>,
    held: ProcessLocal<Mutex<Option<Launcher>>>,
}

/// Where a server that is not closed listens and stores its data.
#[derive(Debug)]
struct Location {
    endpoint: String,
    data: PathBuf,
}

impl Server {
    /// Prepares a server. Starts nothing.
    pub fn new(options: ServerOptions) -> Server {
        Server {
            options,
            location: ArcSwapOption::empty(),
            held: ProcessLocal::new(Mutex::new(None)),
        }
    }

    /// Starts the member and returns when it serves clients. Later starts use the same ports and
    /// data. Does nothing if the member is running. Calls `interrupted` about every 50 ms, and ends
    /// the start when it returns true.
    ///
    /// # Errors
    /// See [`StartError`].
    pub fn start(&self, interrupted: impl FnMut() -> bool) -> Result<(), StartError> {
        let mut slot = self.held.get().ok_or(StartError::Forked)?.lock();
        let held = match &mut *slot {
            Some(held) => held,
            none => {
                let held = none.insert(Launcher::new(&self.options)?);
                self.location.store(Some(Arc::new(Location {
                    endpoint: held.endpoint(),
                    data: held.directory().to_owned(),
                })));
                held
            }
        };
        held.start(&self.options, interrupted)
    }

    /// Stops the member and waits until it has exited. After 20 s it is killed. Data and ports are
    /// kept.
    pub fn stop(&self) {
        self.end(Launcher::stop);
    }

    /// Kills the member, like a crash, and waits until it has exited. Data and ports are kept.
    pub fn kill(&self) {
        self.end(Launcher::kill);
    }

    fn end(&self, how: fn(&mut Launcher)) {
        if let Some(held) = self.held.get()
            && let Some(held) = &mut *held.lock()
        {
            how(held);
        }
    }

    /// Kills the member if it is running, releases its ports, and deletes a temporary directory.
    /// Call [`Server::stop`] before for an orderly end.
    pub fn close(&self) {
        if let Some(held) = self.held.get() {
            self.location.store(None);
            drop(held.lock().take());
        }
    }

    /// The member's client URL, which stays the same until it is closed. `None` before the first
    /// start and after the end.
    pub fn endpoint(&self) -> Option<String> {
        Some(self.location.load().as_ref()?.endpoint.clone())
    }

    /// The data directory. `None` before the first start and after the end.
    pub fn directory(&self) -> Option<PathBuf> {
        Some(self.location.load().as_ref()?.data.clone())
    }

    /// The process id of the member. `None` if it is not running.
    pub fn pid(&self) -> Option<u32> {
        self.held.get()?.lock().as_mut()?.pid()
    }

    /// The member's log as lines of JSON, including earlier starts.
    pub fn log(&self) -> String {
        let held = self.held.get().map(Mutex::lock);
        held.and_then(|held| Some(held.as_ref()?.log()))
            .unwrap_or_default()
    }
}

impl From<StartError> for Error {
    fn from(error: StartError) -> Error {
        match error {
            StartError::Interrupted => Error::interrupted(),
            StartError::Forked => Error::forked(),
            error => Error::file(error.to_string()),
        }
    }
}
