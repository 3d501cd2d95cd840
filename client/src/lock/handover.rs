//! An operator takes a lock away from its holder.
//!
//! The operator moves the holder's key to a lease that nothing renews. The key keeps its value and
//! its place, so the queue does not change for any kind of client. A holder that watches its key
//! sees the new lease, stops its work and deletes the key. Otherwise the server deletes the key
//! with that lease, even if the operator has gone.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::list::LockClient;
use super::value::handover_lease;
use crate::client::Client;
use crate::kv::delete::Delete;
use crate::kv::put::Put;
use crate::lease::grant::Grant;
use crate::txn::compare::{Compare, Relation};
use crate::txn::{Op, Txn};
use crate::types::error::{Kind, Result, is_transient};
use crate::types::key_range::KeyRange;

/// By default a holder has this many of its TTLs. A holder that is cut off learns of its loss
/// within one TTL. The second allows for a renewal that gets through although the change of the key
/// does not.
const DEFAULT_GRACE_TTLS: u32 = 2;

/// How often [`Handover::wait`] looks at the key and the leases. No watch reports the end of a
/// lease without keys.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// How long [`Handover::wait`] bears an outage. It is enough for an election or a restart.
const OUTAGE_LIMIT: Duration = Duration::from_secs(30);

/// A lock that is being taken away from its holder. The handover continues if this value is
/// dropped.
pub struct Handover {
    client: Client,
    holder: LockClient,
    grace: Duration,
}

debug_fields!(Handover, |it| holder: it.holder, grace: it.grace);

impl Client {
    /// Takes a lock, a permit or a leadership away from a holder that [`Client::locks`] has listed.
    /// `None` if it has let go already.
    ///
    /// The holder's guard reports the loss, and the next holder starts when the guard is released,
    /// or after `grace`. The default is twice the holder's TTL. Less than its TTL is not enough for
    /// a holder that is cut off. If a handover has begun before, its time stands.
    ///
    /// ```no_run
    /// # async fn example(client: keystead_client::Client) -> keystead_client::Result<()> {
    /// for lock in client.locks("locks/").await? {
    ///     for holder in &lock.holders {
    ///         if let Some(handover) = client.force_release(holder, None).await? {
    ///             handover.wait().await?;
    ///         }
    ///     }
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// `PermissionDenied`: the user may not read and write the holder's key. Otherwise see
    /// [`Client::txn`]; it is safe to repeat the call.
    pub async fn force_release(
        &self,
        holder: &LockClient,
        grace: Option<Duration>,
    ) -> Result<Option<Handover>> {
        let client = self.for_one_call();
        let current = client.time_to_live(holder.lease).await?;
        let grace = match current.remaining {
            None => None,
            Some(remaining) if holder.is_being_released() => Some(remaining),
            Some(_) => {
                let grace = grace.unwrap_or(current.granted * DEFAULT_GRACE_TTLS);
                client.move_key(holder, grace).await?
            }
        };
        Ok(grace.map(|grace| Handover {
            client: self.clone(),
            holder: holder.clone(),
            grace,
        }))
    }

    /// The earlier name of [`Client::force_release`].
    #[doc(hidden)]
    pub async fn take_away(
        &self,
        holder: &LockClient,
        grace: Option<Duration>,
    ) -> Result<Option<Handover>> {
        self.force_release(holder, grace).await
    }

    /// Moves the holder's key to the lease of its handover, and returns that lease's TTL. `None` if
    /// the key is gone.
    async fn move_key(&self, holder: &LockClient, ttl: Duration) -> Result<Option<Duration>> {
        let lease = handover_lease(holder.fencing_token);
        let ttl = match self.grant_with(Grant { ttl, lease }).await {
            Ok(granted) => granted.ttl,
            // An earlier attempt has granted it. The holder must still get all of its time.
            Err(error) if error.kind == Kind::FailedPrecondition => {
                self.keep_alive_once(lease).await?
            }
            Err(error) => return Err(error),
        };

        let put = Put {
            lease,
            ignore_value: true,
            ..Put::new(holder.key.clone(), "")
        };
        let txn = Txn::when([holds(holder)]).then([Op::Put(put)]);
        match self.txn(txn).await {
            Ok(done) => Ok(done.succeeded.then_some(ttl)),
            Err(error) => {
                // A user without permission must not leave its choice of the time to the next one.
                // The server refuses this if the lease has the key.
                if error.kind == Kind::PermissionDenied {
                    let _ = self.revoke(lease).await;
                }
                Err(error)
            }
        }
    }
}

impl Handover {
    /// The time that the holder had left when [`Client::force_release`] returned.
    pub fn grace(&self) -> Duration {
        self.grace
    }

    /// Waits until the holder has released it or its time is up. If the holder's session ends
    /// first, it hands over then.
    ///
    /// # Errors
    /// The server refused a request, or has not responded for 30 seconds. The handover continues.
    pub async fn wait(&self) -> Result<()> {
        let mut responded = Instant::now();
        loop {
            match self.is_done().await {
                Ok(true) => return Ok(()),
                Ok(false) => responded = Instant::now(),
                Err(error) if is_transient(&error) && responded.elapsed() < OUTAGE_LIMIT => {}
                Err(error) => return Err(error),
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn is_done(&self) -> Result<bool> {
        let Handover { client, holder, .. } = self;
        let kv = client.get(holder.key.clone()).await?;
        if kv.is_none_or(|kv| kv.create_revision != holder.fencing_token) {
            return Ok(true);
        }

        // The key can outlive the handover's lease too: a leader in Go moves it back when it
        // proclaims a value.
        for lease in [holder.lease, handover_lease(holder.fencing_token)] {
            if client.time_to_live(lease).await?.remaining.is_none() {
                let delete = Op::Delete(Delete::new(KeyRange::key(holder.key.clone())));
                let txn = Txn::when([holds(holder)]).then([delete]);
                client.txn(txn).await?;
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// A compare that holds while the key is that of `holder`.
fn holds(holder: &LockClient) -> Compare {
    Compare::create_revision(holder.key.clone(), Relation::Equal, holder.fencing_token)
}
