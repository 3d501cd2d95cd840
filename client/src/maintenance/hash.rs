//! Hashes a member's keys, to compare the data of members.

use keystead_proto::etcdserverpb::HashKvRequest;

use super::without_leader;
use crate::client::Client;
use crate::engine::channel::rpc;
use crate::types::error::Result;
use crate::types::header::Header;

/// The hash of a member's keys and their history.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs)]
pub struct Hash {
    /// The response header.
    pub header: Header,
    /// The hash. It is equal on members with the same data, for the same `revision` and
    /// `compact_revision`.
    pub hash: u32,
    /// The revision of the last compaction. The hash does not include older history.
    pub compact_revision: i64,
    /// The last revision included in the hash; 0 when the server is older than etcd 3.6.
    pub revision: i64,
}

impl Client {
    /// Returns the hash of the connected member's keys and their history up to `revision`; 0 means
    /// the current revision.
    ///
    /// # Errors
    /// `Compacted`: the revision has been compacted. `FutureRevision`: the store has not reached
    /// it.
    pub async fn hash(&self, revision: i64) -> Result<Hash> {
        let options = without_leader(self);
        let request = HashKvRequest { revision };
        let channel = self.channel();
        let response = channel.call(&rpc::HASH_KV, &request, &options).await?;
        Ok(Hash {
            header: response.header.into(),
            hash: response.hash,
            compact_revision: response.compact_revision,
            revision: response.hash_revision,
        })
    }
}
