//! Reads a single key.

use bytes::Bytes;
use keystead_proto::mvccpb::KeyValue;

use crate::client::Client;
use crate::kv::range::Range;
use crate::types::error::Result;
use crate::types::key_range::KeyRange;

impl Client {
    /// Reads a key with a linearizable read; `None` when it does not exist. [`Client::range`] has
    /// more options. For a borrowed key, use [`Client::kv`].
    ///
    /// # Errors
    /// See [`Client::range`].
    pub async fn get(&self, key: impl Into<Bytes>) -> Result<Option<KeyValue>> {
        let response = self.range(Range::new(KeyRange::key(key))).await?;
        Ok(response.kvs.into_iter().next())
    }
}
