//! Updates a key with optimistic concurrency: reads it, computes a change, and writes only if the
//! key has not changed. Otherwise it tries again.

use bytes::Bytes;
use keystead_proto::mvccpb::KeyValue;
use tokio::time::Instant;

use super::contention::Contention;
use crate::client::Client;
use crate::txn::swap::{Change, Expected, Swap, Swapped};
use crate::types::error::Result;

impl Client {
    /// Reads a key and changes it as `decide` returns. If another client changes the key in the
    /// meantime, `decide` is called again with the new state, after an increasing delay.
    ///
    /// ```no_run
    /// # async fn example(client: keystead_client::Client) -> keystead_client::Result<()> {
    /// # use keystead_client::Change;
    /// client.update("visits", |now| {
    ///     let visits = now.and_then(|kv| String::from_utf8_lossy(&kv.value).parse::<u64>().ok());
    ///     Change::Put((visits.unwrap_or(0) + 1).to_string().into())
    /// }).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// `CompareFailed`: other clients changed the key during every attempt until the client's
    /// deadline. See [`Client::txn`] for the rest. A write with the outcome `Unknown` is not
    /// repeated, because it may have been applied.
    pub async fn update(
        &self,
        key: impl Into<Bytes>,
        mut decide: impl FnMut(Option<&KeyValue>) -> Change,
    ) -> Result<Swapped> {
        let mut updater = self.updater(key).await?;
        loop {
            let change = decide(updater.current());
            if let Some(swapped) = updater.write(change).await? {
                return Ok(swapped);
            }
        }
    }

    /// Like [`Client::update`], but returns the key's new value, such as the next number of a
    /// counter. `None` when the key does not exist afterwards.
    ///
    /// # Errors
    /// See [`Client::update`].
    pub async fn update_and_get(
        &self,
        key: impl Into<Bytes>,
        mut decide: impl FnMut(Option<&KeyValue>) -> Change,
    ) -> Result<Option<Bytes>> {
        let mut new_value = None;
        self.update(key, |current| {
            let change = decide(current);
            new_value = match &change {
                Change::Put(value) | Change::PutLeased { value, .. } => Some(value.clone()),
                Change::Delete => None,
                Change::Keep => current.map(|kv| kv.value.clone()),
            };
            change
        })
        .await?;
        Ok(new_value)
    }

    /// Like [`Client::update`], one step at a time, for callers that cannot pass a closure. Reads
    /// the key.
    ///
    /// # Errors
    /// See [`Client::range`].
    #[doc(hidden)]
    pub async fn updater(&self, key: impl Into<Bytes>) -> Result<Updater> {
        let mut updater = Updater {
            client: self.clone(),
            key: key.into(),
            current: None,
            contention: Contention::new(self),
        };
        updater.read().await?;
        Ok(updater)
    }
}

/// An update in progress: the key has been read but not written.
#[must_use = "nothing is written until `write` is awaited"]
#[doc(hidden)]
pub struct Updater {
    client: Client,
    key: Bytes,
    current: Option<KeyValue>,
    contention: Contention,
}

debug_fields!(Updater, |it| key: it.key);

impl Updater {
    /// The key as last read; `None` when it did not exist.
    pub fn current(&self) -> Option<&KeyValue> {
        self.current.as_ref()
    }

    /// Changes the key if it has not changed since it was read. Otherwise returns `None` after an
    /// increasing delay, and [`Updater::current`] has the new state.
    ///
    /// # Errors
    /// See [`Client::update`].
    pub async fn write(&mut self, change: Change) -> Result<Option<Swapped>> {
        let swap = Swap {
            key: self.key.clone(),
            expected: self.current.as_ref().map_or(Expected::Missing, |kv| {
                Expected::ModRevision(kv.mod_revision)
            }),
            change,
        };
        let sent = Instant::now();
        let client = self.contention.limit(&self.client);
        let swapped = client.compare_and_swap(swap).await?;
        if swapped.succeeded {
            return Ok(Some(swapped));
        }
        self.contention.back_off(sent).await?;
        self.read().await?;
        Ok(None)
    }

    async fn read(&mut self) -> Result<()> {
        let (client, sent) = (self.contention.limit(&self.client), Instant::now());
        self.current = client.get(self.key.clone()).await?;
        self.contention.record_read(sent);
        Ok(())
    }
}
