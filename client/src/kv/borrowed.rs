//! The everyday calls for keys and values that the caller only borrows.

use bytes::Bytes;
use keystead_proto::mvccpb::KeyValue;

use super::delete::{Delete, DeleteResult};
use super::put::PutResult;
use super::range::Range;
use crate::client::Client;
use crate::types::error::Result;
use crate::types::key_range::KeyRange;

/// Reads and writes with keys and values of any type that has bytes, such as `&str`, `&String`,
/// `b"x"` or `Vec<u8>`.
///
/// It copies its arguments. The methods of [`Client`] take ownership instead, and have more
/// options.
#[derive(Clone, Copy, Debug)]
#[must_use = "this makes no call by itself"]
pub struct Kv<'a>(&'a Client);

impl Client {
    /// Reads, writes and deletes with borrowed keys and values.
    ///
    /// ```no_run
    /// # async fn example(client: keystead_client::Client, key: &str) -> keystead_client::Result<()> {
    /// client.kv().put(key, b"hello").await?;
    /// let found = client.kv().get(key).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn kv(&self) -> Kv<'_> {
        Kv(self)
    }
}

impl Kv<'_> {
    /// Reads a key; `None` when it does not exist.
    ///
    /// # Errors
    /// See [`Client::range`].
    pub async fn get(self, key: impl AsRef<[u8]>) -> Result<Option<KeyValue>> {
        self.0.get(copy(key)).await
    }

    /// Reads the keys that begin with `prefix`, in order and in one response. [`Client::scan`]
    /// reads in pages.
    ///
    /// # Errors
    /// See [`Client::range`].
    pub async fn get_prefix(self, prefix: impl AsRef<[u8]>) -> Result<Vec<KeyValue>> {
        let range = Range::new(KeyRange::prefix(copy(prefix)));
        Ok(self.0.range(range).await?.kvs)
    }

    /// Writes a key.
    ///
    /// # Errors
    /// See [`Client::put_with`].
    pub async fn put(self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Result<PutResult> {
        self.0.put(copy(key), copy(value)).await
    }

    /// Deletes a key. It is not an error if the key does not exist.
    ///
    /// # Errors
    /// See [`Client::delete_with`].
    pub async fn delete(self, key: impl AsRef<[u8]>) -> Result<DeleteResult> {
        self.0.delete(copy(key)).await
    }

    /// Deletes the keys that begin with `prefix`. An empty prefix deletes all keys.
    ///
    /// # Errors
    /// See [`Client::delete_with`].
    pub async fn delete_prefix(self, prefix: impl AsRef<[u8]>) -> Result<DeleteResult> {
        let delete = Delete::new(KeyRange::prefix(copy(prefix)));
        self.0.delete_with(delete).await
    }
}

fn copy(bytes: impl AsRef<[u8]>) -> Bytes {
    Bytes::copy_from_slice(bytes.as_ref())
}
