//! A command reports success only for what it has seen.
//!
//! Each sweep runs a command once to learn its steps, which are its requests or the files that it
//! accesses. It then runs the command again for each step and each fault. The command must fail, or
//! say what it could not check, unless its result is true anyway.
//!
//! - `steps`: the sweep.
//! - `proxy`, `scene`: the reference deployment behind proxies that inject the faults.
//! - `requests`, `backups`, `files`: the sweeps of each command.
//! - `situations`: false results without any failing step, and what the commands print.

mod backups;
mod files;
mod proxy;
mod requests;
mod scene;
mod situations;
pub(crate) mod steps;
