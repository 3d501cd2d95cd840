//! The commands, one file each. A file defines the command's arguments and `run`, which calls the
//! cluster and prints the result. Names, arguments and exit codes are etcdctl's.

pub mod alarm;
pub mod auth;
pub mod backup;
pub mod cert;
pub mod check;
pub mod compaction;
pub mod completion;
pub mod defrag;
pub mod del;
pub mod dns;
pub mod downgrade;
pub mod elect;
pub mod endpoint;
pub mod export;
pub mod get;
pub mod hashkv;
pub mod history;
pub mod import;
pub mod init;
pub mod lease;
pub mod lock;
pub mod maintenance;
pub mod make_mirror;
pub mod manual;
pub mod member;
pub mod move_leader;
pub mod once;
mod plan_options;
pub mod put;
pub mod queue;
pub mod recover;
pub mod register;
pub mod resolve;
pub mod role;
pub mod services;
pub mod snapshot;
pub mod standby;
pub mod status;
pub mod template;
pub mod top;
pub mod txn;
pub mod ui;
pub mod undo;
pub mod user;
pub mod watch;
pub mod xds;

use std::time::Duration;

use keystead_supervisor::exit_on_signal_as_pid_1;

use crate::command_error::{CommandError, Exit, Result};

/// How long a finished command waits for its threads, which may be removing a temporary file. One
/// that waits for a name server could take a minute.
const THREADS_LIMIT: Duration = Duration::from_millis(500);

/// Runs a command on this thread.
pub fn block_on(command: impl Future<Output = Result<()>>) -> Result<()> {
    exit_on_signal_as_pid_1()?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| CommandError::new(Exit::Error, error.to_string()))?;
    keystead_client::background::use_runtime_of_this_thread();
    let done = runtime.block_on(command);
    crate::error_output::drain();
    runtime.shutdown_timeout(THREADS_LIMIT);
    done
}
