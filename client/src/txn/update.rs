//! Updates a key with optimistic concurrency: reads it, computes a change, and writes only if the key has not changed.
//! Otherwise it tries again.

use bytes::Bytes;
use keystead_proto::mvccpb::KeyValue;
use tonic::Code;

use crate::backoff::CONTENTION;
use crate::client::Client;
use crate::error::{Error, Kind, Result};
use crate::txn::swap::{Change, Expected, Swap, Swapped};

/// The maximum number of attempts. If contention makes this many fail, use a lock instead.
const ATTEMPTS: u32 = 64;

impl Client {
    /// Reads a key and changes it as `decide` returns. If another client changes the key in the meantime, `decide` is
    /// called again with the new state, after an increasing delay.
    ///
    /// ```no_run
    /// # async fn example(client: keystead_client::Client) -> keystead_client::Result<()> {
    /// # use keystead_client::Change;
    /// client.update("visits", |now| {
    ///     let visits = now.map_or(0, |kv| kv.value.len());
    ///     Change::Put("|".repeat(visits + 1).into())
    /// }).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// `CompareFailed`: other clients changed the key during 64 attempts in a row. See [`Client::txn`] for the rest. A
    /// write with the outcome `Unknown` is not repeated, because it may have been applied.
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

    /// Like [`Client::update`], one step at a time, for callers that cannot pass a closure. Reads the key.
    ///
    /// # Errors
    /// See [`Client::range`].
    pub async fn updater(&self, key: impl Into<Bytes>) -> Result<Updater> {
        let key = key.into();
        Ok(Updater {
            client: self.clone(),
            current: self.get(key.clone()).await?,
            key,
            failures: 0,
        })
    }
}

/// An update in progress: the key has been read but not written.
pub struct Updater {
    client: Client,
    key: Bytes,
    current: Option<KeyValue>,
    failures: u32,
}

impl Updater {
    /// The key as last read; `None` when it did not exist.
    pub fn current(&self) -> Option<&KeyValue> {
        self.current.as_ref()
    }

    /// Changes the key if it has not changed since it was read. Otherwise returns `None` after an increasing delay, and
    /// [`Updater::current`] has the new state.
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
        let swapped = self.client.compare_and_swap(swap).await?;
        if swapped.succeeded {
            return Ok(Some(swapped));
        }
        self.current = swapped.current;
        self.failures += 1;
        if self.failures == ATTEMPTS {
            let text = format!("other clients changed the key during {ATTEMPTS} attempts in a row");
            return Err(Error::local(Kind::CompareFailed, Code::Aborted, text));
        }
        tokio::time::sleep(CONTENTION.after(self.failures)).await;
        Ok(None)
    }
}
