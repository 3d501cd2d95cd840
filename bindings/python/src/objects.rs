//! The facade's objects as classes of Python. `forwarded.rs` and the file of each subject have
//! their methods.

use keystead_facade as facade;
use pyo3::prelude::*;

use crate::output::responses;

macro_rules! objects {
    ($($name:ident)+) => {$(
        #[pyclass(frozen, module = "keystead._native")]
        pub(crate) struct $name(pub(crate) facade::$name);

        responses! {
            facade::$name => |_, it| $name(it);
        }
    )+};
}

objects! {
    Barrier Cache CacheSubscription CheckRunner Client Election Guard JobRun LeaderObserver Lock Queue Registration Resolver RwLock
    Scanner Semaphore Session Stm StmRun Update Watcher
}
