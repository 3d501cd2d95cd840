//! The bounds that all clients share.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tonic::Status;

/// The most xDS streams of all clients. A gRPC client opens one for each service that it dials.
const MAX_STREAMS: usize = 10_000;
/// A gRPC stream has three subscriptions, and Envoy has one for each cluster.
const MAX_SUBSCRIPTIONS: usize = 500_000;

pub(crate) struct Quotas {
    pub streams: Quota,
    pub subscriptions: Quota,
}

pub(crate) struct Quota {
    what: &'static str,
    limit: usize,
    free: Arc<Semaphore>,
}

impl Default for Quotas {
    fn default() -> Quotas {
        Quotas {
            streams: Quota::new("streams", MAX_STREAMS),
            subscriptions: Quota::new("subscriptions", MAX_SUBSCRIPTIONS),
        }
    }
}

impl Quota {
    pub(crate) fn new(what: &'static str, limit: usize) -> Quota {
        let free = Arc::new(Semaphore::new(limit));
        Quota { what, limit, free }
    }

    /// # Errors
    /// `RESOURCE_EXHAUSTED`.
    pub(crate) fn take(&self, count: usize) -> Result<OwnedSemaphorePermit, Status> {
        let Quota { what, limit, free } = self;
        let count = u32::try_from(count).unwrap_or(u32::MAX);
        free.clone().try_acquire_many_owned(count).map_err(|_| {
            Status::resource_exhausted(format!(
                "keystead xds serves at most {limit} {what}; run more instances"
            ))
        })
    }

    pub(crate) fn used(&self) -> usize {
        self.limit - self.free.available_permits()
    }
}
