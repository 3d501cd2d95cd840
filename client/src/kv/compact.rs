//! Compacts the history of the store.

use keystead_proto::etcdserverpb::CompactionRequest;

use crate::client::Client;
use crate::engine::channel::rpc;
use crate::types::error::Result;
use crate::types::header::Header;

/// The options for a compaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs)]
pub struct Compact {
    /// Reads and watches of revisions below this one fail afterwards.
    pub revision: i64,
    /// Wait until the old revisions have been deleted from the database.
    pub physical: bool,
}

impl Client {
    /// Compacts the history before a revision.
    ///
    /// # Errors
    /// `Compacted`: the revision has already been compacted. `FutureRevision`: the store has not
    /// reached it.
    pub async fn compact(&self, compact: Compact) -> Result<Header> {
        let request = CompactionRequest {
            revision: compact.revision,
            physical: compact.physical,
        };
        let response = self.call(&rpc::COMPACT, &request).await?;
        Ok(response.header.into())
    }
}
