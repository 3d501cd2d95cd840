//! Keeps panics inside this crate: one that reached C would end the application.

use std::panic::{AssertUnwindSafe, catch_unwind};

use keystead_facade::platform::without_cancellation;
use keystead_facade::{Error, Result};

/// Turns a panic into an error, and keeps `pthread_cancel` out of `work`.
pub(crate) fn caught<T>(work: impl FnOnce() -> Result<T>) -> Result<T> {
    without_cancellation(|| catch_unwind(AssertUnwindSafe(work)))
        .unwrap_or_else(|_| Err(Error::panicked()))
}
