//! Writes to the destination of a mirror, through outages of any length.
//!
//! A write whose response is lost may still arrive after later ones. So every write is conditional
//! on a *fence*: one key at the destination must be unchanged. Before a write is repeated, that key
//! is written again with its own value, which makes all earlier attempts fail. That needs no key of
//! the mirror's own. Without any key, the condition is that there is still none.

use std::time::Duration;

use keystead_client::{
    Client, Compare, Error, KeyRange, Kind, Op, Outcome, Put, Range, Relation, Result, Txn,
};
use tokio::time::sleep;

use crate::terminal::notice;

/// The pause before another attempt. The client also retries within each one.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// The mirrored keys in the other cluster.
pub struct Destination {
    pub client: Client,
    pub keys: KeyRange,
    /// The condition of the next write. `None` if it must be read.
    fence: Option<Compare>,
}

impl Destination {
    pub fn new(client: Client, keys: KeyRange) -> Destination {
        Destination {
            client,
            keys,
            fence: None,
        }
    }

    /// Applies puts and deletions of single keys, in one transaction unless that is too large.
    ///
    /// # Errors
    /// The destination refuses a change. Earlier ones may be applied.
    pub async fn write(&mut self, mut changes: &[Op]) -> Result<()> {
        let mut most = changes.len();
        while !changes.is_empty() {
            let (some, rest) = changes.split_at(most.min(changes.len()));
            match self.commit(some).await {
                Ok(()) => changes = rest,
                Err(error) if error.kind == Kind::TooLarge && some.len() > 1 => {
                    most = some.len() / 2;
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    async fn commit(&mut self, changes: &[Op]) -> Result<()> {
        let mut outage = Outage::default();
        let mut may_arrive = false;
        loop {
            match self.attempt(changes, may_arrive).await {
                Ok(true) => break,
                Ok(false) => may_arrive = false,
                Err(error) => {
                    may_arrive |= error.outcome != Outcome::NotApplied;
                    outage.wait(error).await?;
                }
            }
        }
        outage.end();
        Ok(())
    }

    /// Returns whether the changes are applied. If an earlier attempt `may_arrive`, it only raises
    /// the fence.
    async fn attempt(&mut self, changes: &[Op], may_arrive: bool) -> Result<bool> {
        let fence = match self.fence.clone() {
            Some(fence) => fence,
            None => self.read_fence().await?,
        };
        self.fence = Some(fence.clone());
        let fenced = Txn::when([fence.clone()]);
        if may_arrive && fence.keys.is_single() {
            let touch = Put {
                ignore_value: true,
                ignore_lease: true,
                ..Put::new(fence.keys.key, "")
            };
            self.client.txn(fenced.then([Op::Put(touch)])).await?;
            self.fence = None;
            return Ok(false);
        }

        let result = self.client.txn(fenced.then(changes.to_vec())).await?;
        let put = changes.iter().find_map(|change| match change {
            Op::Put(put) => Some(put.key.clone()),
            _ => None,
        });
        let deletes_fence = |change: &Op| matches!(change, Op::Delete(it) if it.keys == fence.keys);
        self.fence = match put {
            _ if !result.succeeded => None,
            Some(key) => Some(Compare::mod_revision(
                key,
                Relation::Equal,
                result.header.revision,
            )),
            None if changes.iter().any(deletes_fence) => None,
            None => Some(fence),
        };
        Ok(result.succeeded)
    }

    async fn read_fence(&self) -> Result<Compare> {
        let first = Range {
            limit: 1,
            keys_only: true,
            ..Range::new(self.keys.clone())
        };
        Ok(match self.client.range(first).await?.kvs.pop() {
            Some(kv) => Compare::mod_revision(kv.key, Relation::Equal, kv.mod_revision),
            None => Compare::missing("").over(self.keys.clone()),
        })
    }
}

/// The failed attempts of one call to the destination. Only the first is reported.
#[derive(Default)]
pub struct Outage {
    is_reported: bool,
}

impl Outage {
    /// Pauses before the next attempt.
    ///
    /// # Errors
    /// The given one, if it is a refusal.
    pub async fn wait(&mut self, error: Error) -> Result<()> {
        let is_temporary = matches!(
            error.kind,
            Kind::Unavailable | Kind::DeadlineExceeded | Kind::Cancelled | Kind::TooManyRequests
        );
        if !is_temporary {
            return Err(error);
        }
        if !std::mem::replace(&mut self.is_reported, true) {
            notice(&format!("waiting for the destination: {error}"));
        }
        sleep(RETRY_PAUSE).await;
        Ok(())
    }

    pub fn end(self) {
        if self.is_reported {
            notice("the destination responds again");
        }
    }
}
