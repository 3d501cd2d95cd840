//! What a client has loaded, for the other clients of its builder. The client of a forked child is
//! one of those, and may have lost the permission to read the files.

use std::fmt;
use std::sync::Arc;

use crate::types::mutex::Mutex;

/// The last value that any clone has recorded. Nothing waits for the lock, because a forked child
/// may have inherited it in the locked state.
#[derive(Clone)]
pub(crate) struct Inherited<T>(Arc<Mutex<Option<T>>>);

impl<T: Clone> Inherited<T> {
    pub(crate) fn get(&self) -> Option<T> {
        self.0.try_lock()?.clone()
    }

    pub(crate) fn record(&self, value: T) {
        if let Some(mut last) = self.0.try_lock() {
            *last = Some(value);
        }
    }
}

impl<T> Default for Inherited<T> {
    fn default() -> Self {
        Inherited(Arc::default())
    }
}

/// Leaves the value out, because it may be a secret.
impl<T> fmt::Debug for Inherited<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Inherited").finish_non_exhaustive()
    }
}
