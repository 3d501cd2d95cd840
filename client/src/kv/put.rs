//! Writes a single key.

use bytes::Bytes;
use keystead_proto::etcdserverpb::{PutRequest, PutResponse};
use keystead_proto::mvccpb::KeyValue;

use crate::client::Client;
use crate::engine::channel::rpc;
use crate::types::error::Result;
use crate::types::header::Header;
use crate::types::namespace::Namespace;

/// The key to write, and the options.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs)]
pub struct Put {
    /// The key, which must not be empty.
    pub key: Bytes,
    /// The value.
    pub value: Bytes,
    /// The lease to attach the key to; 0 detaches it from its current lease.
    pub lease: i64,
    /// Return the previous key and value.
    pub prev_kv: bool,
    /// Keep the current value. The key must exist.
    pub ignore_value: bool,
    /// Keep the current lease. The key must exist.
    pub ignore_lease: bool,
}

/// The response to a [`Put`].
#[derive(Clone, Debug, Default, PartialEq)]
#[expect(clippy::exhaustive_structs)]
pub struct PutResult {
    /// The response header with the revision of the write.
    pub header: Header,
    /// The previous key and value, if `prev_kv` was set and the key existed.
    pub prev_kv: Option<KeyValue>,
}

impl Put {
    /// Writes `value` without a lease.
    pub fn new(key: impl Into<Bytes>, value: impl Into<Bytes>) -> Put {
        Put {
            key: key.into(),
            value: value.into(),
            ..Put::default()
        }
    }

    pub(crate) fn into_request(self, namespace: &Namespace) -> PutRequest {
        PutRequest {
            key: namespace.key(self.key),
            value: self.value,
            lease: self.lease,
            prev_kv: self.prev_kv,
            ignore_value: self.ignore_value,
            ignore_lease: self.ignore_lease,
        }
    }
}

impl PutResult {
    pub(crate) fn new(response: PutResponse, namespace: &Namespace) -> PutResult {
        PutResult {
            header: response.header.into(),
            prev_kv: response.prev_kv.map(|kv| namespace.strip_kv(kv)),
        }
    }
}

impl Client {
    /// Writes a key without copying it or its value. For borrowed ones, use [`Client::kv`].
    ///
    /// # Errors
    /// See [`Client::put_with`].
    pub async fn put(&self, key: impl Into<Bytes>, value: impl Into<Bytes>) -> Result<PutResult> {
        self.put_with(Put::new(key, value)).await
    }

    /// Writes a key, with all options.
    ///
    /// # Errors
    /// `LeaseNotFound`, `NoSpace`, `TooLarge`. `InvalidArgument`: the key is empty, or does not
    /// exist although its value or lease must be kept. With the outcome `Unknown`, the key may have
    /// been written or may still be.
    pub async fn put_with(&self, put: Put) -> Result<PutResult> {
        let request = put.into_request(self.keys());
        let response = self.call(&rpc::PUT, &request).await;
        let response =
            response.map_err(|error| self.explain(error, &request.key, &Bytes::new()))?;
        Ok(PutResult::new(response, self.keys()))
    }
}
