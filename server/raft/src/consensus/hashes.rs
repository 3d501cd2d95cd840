//! Hashes of this member's history and of the other members', to detect corruption.

use std::time::Duration;

use futures::future::{BoxFuture, FutureExt as _};
use keystead_mvcc::{HashKv, ReadError};

use super::Consensus;
use crate::checks::own_hash::hash_store;
use crate::checks::peer_hashes::{MemberHash, fetch_hashes};

impl Consensus {
    /// The hash of this member's history up to `revision`; 0 means the current revision. Reads the
    /// whole history at low priority.
    ///
    /// # Errors
    /// See [`Store::hash_kv`].
    pub async fn hash_at(&self, revision: i64) -> Result<HashKv, ReadError> {
        hash_store(self.0.store.clone(), revision).await
    }

    /// Asks all other members for their hash at `revision`. A member that takes longer than
    /// `max_wait` counts as unanswered. Must be awaited on a runtime with I/O enabled.
    pub fn hashes_of_others(
        &self,
        revision: i64,
        max_wait: Duration,
    ) -> BoxFuture<'static, Vec<MemberHash>> {
        let tls = self.0.peers.shared.tls.clone();
        // With an `async fn`, the calling crate would compile dialling and TLS again.
        fetch_hashes(self.0.identity, tls, self.members(), revision, max_wait).boxed()
    }
}
