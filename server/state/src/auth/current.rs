//! The current users and roles. The applier replaces them; any thread reads them without waiting.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use arc_swap::ArcSwap;
use keystead_mvcc::Store;

use super::policy::Auth;
use crate::OpenError;

/// The current users and roles.
pub(crate) struct CurrentAuth {
    /// A copy of `auth.enabled()`, because every write reads it.
    enabled: AtomicBool,
    auth: ArcSwap<Auth>,
}

impl CurrentAuth {
    pub(crate) fn load(store: &Store) -> Result<Self, OpenError> {
        let auth = Auth::load(store)?;
        Ok(Self {
            enabled: AtomicBool::new(auth.enabled()),
            auth: ArcSwap::from_pointee(auth),
        })
    }

    /// Replaces the users and roles by those of `other`.
    pub(crate) fn replace(&self, other: Self) {
        self.publish(other.auth.into_inner());
    }

    pub(crate) fn enabled(&self) -> bool {
        self.enabled.load(Ordering::Acquire)
    }

    pub(crate) fn load_auth(&self) -> Arc<Auth> {
        self.auth.load_full()
    }

    /// `auth` is stored first, so a reader that sees the new flag also sees the new users and
    /// roles.
    pub(super) fn publish(&self, auth: Arc<Auth>) {
        let enabled = auth.enabled();
        self.auth.store(auth);
        self.enabled.store(enabled, Ordering::Release);
    }
}
