//! Deletes a key or a range of keys.

use bytes::Bytes;
use keystead_proto::etcdserverpb::{DeleteRangeRequest, DeleteRangeResponse};
use keystead_proto::mvccpb::KeyValue;

use crate::client::Client;
use crate::engine::channel::rpc;
use crate::types::error::Result;
use crate::types::header::Header;
use crate::types::key_range::KeyRange;
use crate::types::namespace::Namespace;

/// Which keys to delete.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs)]
pub struct Delete {
    /// The keys to delete.
    pub keys: KeyRange,
    /// Return the deleted keys with their values.
    pub prev_kv: bool,
}

/// The response to a [`Delete`].
#[derive(Clone, Debug, Default, PartialEq)]
#[expect(clippy::exhaustive_structs)]
pub struct DeleteResult {
    /// The response header. Its revision is that of the deletion, or the current one if nothing was
    /// deleted.
    pub header: Header,
    /// The number of deleted keys.
    pub deleted: i64,
    /// The deleted keys, if `prev_kv` was set.
    pub prev_kvs: Vec<KeyValue>,
}

impl Delete {
    /// Deletes `keys`.
    pub fn new(keys: KeyRange) -> Delete {
        Delete {
            keys,
            prev_kv: false,
        }
    }

    pub(crate) fn into_request(self, namespace: &Namespace) -> DeleteRangeRequest {
        let keys = namespace.range(self.keys);
        DeleteRangeRequest {
            key: keys.key,
            range_end: keys.end,
            prev_kv: self.prev_kv,
        }
    }
}

impl DeleteResult {
    pub(crate) fn new(response: DeleteRangeResponse, namespace: &Namespace) -> DeleteResult {
        DeleteResult {
            header: response.header.into(),
            deleted: response.deleted,
            prev_kvs: namespace.strip_all(response.prev_kvs),
        }
    }
}

impl Client {
    /// Deletes a key. It is not an error if the key does not exist.
    ///
    /// # Errors
    /// See [`Client::delete_with`].
    pub async fn delete(&self, key: impl Into<Bytes>) -> Result<DeleteResult> {
        self.delete_with(Delete::new(KeyRange::key(key))).await
    }

    /// Deletes a range of keys at one revision.
    ///
    /// # Errors
    /// With the outcome `Unknown`, the keys may have been deleted or may still be.
    pub async fn delete_with(&self, delete: Delete) -> Result<DeleteResult> {
        let request = delete.into_request(self.keys());
        let response = self.call(&rpc::DELETE_RANGE, &request).await;
        let response =
            response.map_err(|error| self.explain(error, &request.key, &request.range_end))?;
        Ok(DeleteResult::new(response, self.keys()))
    }
}
