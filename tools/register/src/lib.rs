//! `keystead register`: keeps addresses in the service registry while their health checks pass.
//!
//! A [`Registrar`] manages one address, and [`supervise`] ties it to an application.
//! [`file`](mod@file) does the same for all addresses of a services file, without an application.
//! This crate prints nothing: its messages for the user go to a `notify` function, which must not
//! block.

mod application;
mod checks;
mod error;
pub mod file;
mod listening;
mod registrar;
pub mod values;

pub use application::supervise;
pub use checks::{HealthCheck, Timing, combine};
pub use error::Error;
pub use listening::{WITHOUT_TCP, until_listening};
pub use registrar::Registrar;
