//! A real Keystead member for tests. It needs the feature `testing`, and the `keystead` binary on
//! `PATH` or in the environment variable `KEYSTEAD_BIN`. Members do not run on Windows.

#[cfg(unix)]
mod client_urls;
mod options;
#[cfg(unix)]
mod program;
#[cfg_attr(unix, path = "unix.rs")]
#[cfg_attr(windows, path = "windows.rs")]
mod system;

use std::io;
use std::sync::Arc;

use tokio::task::spawn_blocking;

pub use options::ServerOptions;
#[doc(hidden)]
pub use options::{NoProgram, StartError};
#[doc(hidden)]
pub use system::Launcher;

use crate::client::Client;
use crate::config::options::ConnectOptions;
use crate::types::error::{Code, Error, Kind, Result};
use crate::types::mutex::Mutex;

/// A member on free ports of the loopback interface, so tests can run in parallel. Dropping it
/// kills the member and deletes its temporary data. The member also stops if this process dies.
///
/// ```no_run
/// # async fn test() -> keystead_client::Result<()> {
/// let server = keystead_client::testing::TestServer::start().await?;
/// server.client().kv().put("greeting", "hello").await?;
/// # Ok(())
/// # }
/// ```
#[must_use = "dropping it stops the server at once; keep it in a variable"]
pub struct TestServer {
    launcher: Arc<Mutex<Launcher>>,
    options: ServerOptions,
    endpoint: String,
}

debug_fields!(TestServer, |it| endpoint: it.endpoint);

impl TestServer {
    /// Starts an empty member, and returns when it serves clients.
    ///
    /// # Errors
    /// `File`: there is no binary, or the member did not start. The message then has its log.
    pub async fn start() -> Result<TestServer> {
        TestServer::start_with(ServerOptions::default()).await
    }

    /// Like [`TestServer::start`], with all options.
    ///
    /// # Errors
    /// See [`TestServer::start`].
    pub async fn start_with(options: ServerOptions) -> Result<TestServer> {
        let launcher = Launcher::new(&options).map_err(not_started)?;
        let server = TestServer {
            endpoint: launcher.endpoint(),
            launcher: Arc::new(Mutex::new(launcher)),
            options,
        };
        server.restart().await?;
        Ok(server)
    }

    /// A new client of this member, with its own connections and sessions.
    pub fn client(&self) -> Client {
        Client::lazy(ConnectOptions::new([self.endpoint()])).expect("the endpoint is a URL")
    }

    /// The member's client URL.
    pub fn endpoint(&self) -> &str {
        &self.endpoint
    }

    /// Kills the member, like a crash. It keeps its data and ports for [`TestServer::restart`].
    pub fn kill(&self) {
        self.launcher.lock().kill();
    }

    /// Stops the member if it is running, and starts it with the same data and ports.
    ///
    /// # Errors
    /// See [`TestServer::start`].
    pub async fn restart(&self) -> Result<()> {
        let (launcher, options) = (self.launcher.clone(), self.options.clone());
        let started = spawn_blocking(move || {
            let is_dropped = || Arc::strong_count(&launcher) == 1;
            let mut member = launcher.lock();
            member.stop();
            member.start(&options, is_dropped)
        });
        let started = started.await.map_err(io::Error::from);
        started.map_err(not_started)?.map_err(not_started)
    }

    /// The member's log as lines of JSON, including earlier starts.
    pub fn log(&self) -> String {
        self.launcher.lock().log()
    }
}

fn not_started(error: impl Into<StartError>) -> Error {
    Error::local(
        Kind::File,
        Code::FailedPrecondition,
        error.into().to_string(),
    )
}
