//! The process supervisor for the commands that `keystead lock`, `once` and `register` run.
//!
//! `supervisor` owns a command's process `groups`, `job_control` shares the terminal with it, and
//! `watchdog` stops it if this process is killed. `lease_guard` stops it before another client gets
//! its lock. `signals` are those that this process receives, and `ctrl_c` stops the calling script.
//! `inherited` passes the caller's settings on. `health_command` runs the commands of health checks.
//!
//! It changes signal handlers and reaps every child of the process, so only a binary may use it, on
//! its main thread. That binary must call [`run_watchdog`] when it is started as [`WATCHDOG_NAME`].

#![allow(unsafe_code, reason = "system calls")]

mod ctrl_c;
mod disposition;
mod error;
mod executable;
mod groups;
mod health_command;
mod inherited;
mod job_control;
mod lease_guard;
mod process;
mod program_output;
mod signals;
mod supervisor;
mod watchdog;

pub use ctrl_c::{die_of_sigint, die_of_unhandled_ctrl_c, is_ctrl_c};
pub use disposition::is_ignored;
pub use error::Error;
pub use executable::{CANNOT_START, NOT_FOUND, check_installed, shell_code};
pub use health_command::run_health_command;
pub use lease_guard::{LeaseGuard, RunResult, StopTiming, run_while_held};
pub use program_output::ProgramOutput;
pub use signals::{StopSignals, exit_on_signal_as_pid_1};
pub use supervisor::{Role, Supervisor};
pub use watchdog::{WATCHDOG_NAME, run_watchdog};
