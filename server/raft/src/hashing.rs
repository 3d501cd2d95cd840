//! Hashes of this member's history and of the other members', to detect corruption.

use std::io;
use std::thread;
use std::time::Duration;

use futures::future::{BoxFuture, FutureExt as _};
use keystead_mvcc::{HashKv, ReadError, Store};
use tokio::sync::oneshot;

use crate::consensus::Consensus;
use crate::peers::{HashAnswer, ask_for_hashes};
use crate::priority::lower_priority;

impl Consensus {
    /// The hash of this member's history up to `revision`; 0 means the current revision. Reads the whole history at low
    /// priority.
    ///
    /// # Errors
    /// See [`Store::hash_kv`].
    pub async fn hash_at(&self, revision: i64) -> Result<HashKv, ReadError> {
        hash_store(self.0.store.clone(), revision).await
    }

    /// Asks all other members for their hash at `revision`. A member that takes longer than `patience` counts as unanswered.
    /// Must be awaited on a runtime with I/O enabled.
    pub fn hashes_of_others(
        &self,
        revision: i64,
        patience: Duration,
    ) -> BoxFuture<'static, Vec<HashAnswer>> {
        let tls = self.0.peers.shared.tls.clone();
        // With an `async fn`, the calling crate would compile dialling and TLS again.
        ask_for_hashes(self.0.identity, tls, self.members(), revision, patience).boxed()
    }
}

/// Computes a hash on a low-priority thread of its own. The thread is not joined when the member stops.
pub(crate) async fn hash_store(store: Store, revision: i64) -> Result<HashKv, ReadError> {
    let (done, hashed) = oneshot::channel();
    let hashing = move || {
        lower_priority();
        // The caller may have stopped waiting.
        done.send(store.hash_kv(revision)).ok();
    };
    thread::Builder::new()
        .name("hash".to_owned())
        .spawn(hashing)
        .map_err(storage)?;
    hashed
        .await
        .unwrap_or_else(|_| Err(storage(io::Error::other("the hash thread panicked"))))
}

fn storage(error: io::Error) -> ReadError {
    ReadError::Storage(error.into())
}
