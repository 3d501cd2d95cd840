//! The commands that `lock`, `once` and `register` run. `supervisor` owns a command's process `groups`, `job_control`
//! shares the terminal with it, and `watchdog` stops it if this process is killed. `holder` stops it before another
//! client gets its lock. `signals` are those that this process receives. `brief` runs the commands of health checks.

mod brief;
mod executable;
mod groups;
mod holder;
mod job_control;
mod signals;
mod supervisor;
pub mod watchdog;

pub use brief::run_briefly;
pub use executable::{CANNOT_START, check_installed, shell_code};
pub use holder::{StopTiming, run_while_held};
pub use signals::{StopSignals, exit_on_signal_as_pid_1, is_ignored};
pub use supervisor::{Role, Supervisor};
