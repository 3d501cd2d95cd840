//! The guard of a held lock or leadership: guarded writes, the fencing token and the notification
//! of its loss.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use keystead_proto::mvccpb::KeyValue;
use tokio::sync::oneshot;
use tokio::time::timeout;
use tonic::Code;

use super::ownership::{KeyChange, Ownership};
use super::queue_entry::{QueueEntry, lost};
use super::value::handover_lease;
use crate::kv::put::{Put, PutResult};
use crate::kv::range::Range;
use crate::txn::compare::Compare;
use crate::txn::{Op, OpResult, Txn, TxnResult};
use crate::types::error::{Error, Kind, Outcome, Result};
use crate::types::key_range::KeyRange;
use crate::types::session_state::{Loss, SessionState};

/// The most operations or compares in one list of a guarded transaction. etcd allows 128 by
/// default, and the guard adds one compare.
const MAX_OPS: usize = 127;

/// A lock or a leadership, held through a key of this session.
///
/// [`Guard::put`] and [`Guard::txn`] write only while it is held. Afterwards they fail with
/// `LockLost` and write nothing, even if this process has not noticed the loss.
///
/// [`Guard::held`] and [`Guard::lost`] notify the process of a loss in time as long as it runs. A
/// process that is paused between checking `held` and writing to another system may still write too
/// late. Protect such writes with [`Guard::fencing_token`].
///
/// Dropping the guard releases the lock in the background. Release a lost guard too, once the work
/// has stopped: if an operator [takes the lock away](crate::Client::force_release), the next holder
/// waits for that.
#[must_use = "dropping the guard releases the lock at once"]
pub struct Guard {
    entry: QueueEntry,
    ownership: Ownership,
    released: AtomicBool,
}

debug_fields!(Guard, |it| key: it.key(), fencing_token: it.fencing_token());

impl Guard {
    pub(super) fn new(entry: QueueEntry) -> Guard {
        Guard {
            ownership: Ownership::new(entry.session.clone()),
            entry,
            released: AtomicBool::new(false),
        }
    }

    /// Notifies the guard when its key is deleted or taken away. The future ends with the guard.
    pub(super) fn watch_key(&self) -> impl Future<Output = ()> + Send + use<> {
        let created = self.entry.create_revision;
        let judge = move |kv: &KeyValue| {
            if kv.create_revision != created {
                return Some(KeyChange::Gone(Loss::Revoked));
            }
            let is_taken_away = kv.lease == handover_lease(created) && !failpoint!(IgnoreRelease);
            is_taken_away.then_some(KeyChange::TakenAway { lease: kv.lease })
        };
        let (client, key) = (self.entry.client.clone(), self.key().clone());
        self.ownership.clone().watch(client, key, judge)
    }

    /// A number that is higher for every later holder: the create revision of the key. Send it with
    /// writes to other systems, which must reject a token lower than the highest they have seen.
    pub fn fencing_token(&self) -> i64 {
        self.entry.create_revision
    }

    /// The key that represents this holder in the store.
    pub fn key(&self) -> &Bytes {
        &self.entry.key
    }

    /// The lease of the session that holds the lock.
    pub fn lease(&self) -> i64 {
        self.entry.session.validity().lease()
    }

    /// The TTL that the server granted to that lease.
    pub fn ttl(&self) -> Duration {
        self.entry.session.validity().ttl()
    }

    /// A compare that holds as long as the lock is held, for your own transactions. Prefer
    /// [`Guard::txn`], which reports a lost lock as `LockLost` and not as a failed compare.
    pub fn owner(&self) -> Compare {
        self.entry.owner()
    }

    /// Whether the lock is held now, according to the local clock. Makes no call to the server.
    pub fn held(&self) -> bool {
        self.state().loss().is_none()
    }

    /// The state of the lock now, according to the local clock. Makes no call to the server.
    pub fn state(&self) -> SessionState {
        self.ownership.state()
    }

    /// Waits until the lock is lost: the session ended, an operator takes the lock away, the key
    /// was deleted, or the guard was released. A change of the key shows within about a second.
    pub async fn lost(&self) -> Loss {
        self.ownership.lost().await
    }

    /// The time until the next holder may start, if no further renewal succeeds. After a loss, it
    /// is the time that is left to stop. It has no margin for clocks that run at different speeds.
    pub fn time_left(&self) -> Duration {
        self.ownership.time_left()
    }

    /// Releases the lock without waiting, as dropping the guard does. Does nothing if it was
    /// released before.
    pub fn release_in_background(&self) {
        self.give_back(|outcome| {
            if let Err(error) = outcome {
                tracing::debug!(%error, "a guard was not released; its key ends with the lease");
            }
        });
    }

    /// Writes a key if the lock is held, atomically.
    ///
    /// # Errors
    /// See [`Guard::txn`].
    pub async fn put(&self, key: impl Into<Bytes>, value: impl Into<Bytes>) -> Result<PutResult> {
        self.put_with(Put::new(key, value)).await
    }

    /// Like [`Guard::put`], with all options.
    ///
    /// # Errors
    /// See [`Guard::txn`].
    pub async fn put_with(&self, put: Put) -> Result<PutResult> {
        let done = self.txn(Txn::when([]).then([Op::Put(put)])).await?;
        match done.results.into_iter().next() {
            Some(OpResult::Put(put)) => Ok(PutResult {
                header: done.header,
                ..put
            }),
            _ => Err(Error::invalid_response(
                "the response to the transaction lacks the result of the put",
            )),
        }
    }

    /// Runs a transaction if the lock is held, atomically. Otherwise neither of its branches runs.
    ///
    /// # Errors
    /// `LockLost`: the lock is not held, and nothing was written. `InvalidArgument`: more than 127
    /// operations or compares in one list. Otherwise see [`Client::txn`](crate::Client::txn).
    pub async fn txn(&self, txn: Txn) -> Result<TxnResult> {
        let lengths = [txn.when.len(), txn.then.len(), txn.otherwise.len()];
        if lengths.into_iter().any(|length| length > MAX_OPS) {
            let message = format!("a guarded transaction takes {MAX_OPS} operations");
            return Err(Error::invalid(message));
        }
        if let Some(loss) = self.state().loss() {
            return Err(lost(loss));
        }

        // The user's transaction is nested, not merged with the guard's compare, so that a stale
        // holder runs neither branch.
        let guarded = Txn::when([self.owner()])
            .then([Op::Txn(txn)])
            .otherwise([Op::Range(Range::new(KeyRange::key(self.key().clone())))]);
        let done = self.entry.client.txn(guarded).await?;

        match done.results.into_iter().next() {
            Some(OpResult::Txn(within)) if done.succeeded => Ok(TxnResult {
                header: done.header,
                ..within
            }),
            Some(OpResult::Range(own)) if !done.succeeded => {
                self.ownership.end();
                Err(lost(match own.kvs.first() {
                    None => "its key was removed",
                    Some(_) => "its key was replaced by another client",
                }))
            }
            _ => Err(Error::invalid_response(
                "the response to the guarded transaction lacks its result",
            )),
        }
    }

    /// Releases the lock and waits for the response until the deadline. After that the release
    /// continues in the background.
    pub(crate) async fn release(&self) -> Result<()> {
        let loss = self.state().loss();
        let (reply, released) = oneshot::channel();
        self.give_back(|outcome| {
            let _ = reply.send(outcome);
        });

        let deadline = self.entry.client.call_options().deadline;
        match timeout(deadline, released).await {
            Ok(Ok(Ok(true))) => loss.map_or(Ok(()), |loss| Err(lost(loss))),
            Ok(Ok(Ok(false))) => Err(lost("its key had been removed")),
            Ok(Ok(Err(error))) => Err(error),
            Ok(Err(_)) => Err(lost(Loss::Revoked)),
            Err(_) => Err(Error {
                outcome: Outcome::Unknown,
                ..Error::local(
                    Kind::DeadlineExceeded,
                    Code::DeadlineExceeded,
                    format!("not released within {deadline:?}"),
                )
            }),
        }
    }

    /// Releases the lock in the session's task and passes the outcome to `report`.
    fn give_back(&self, report: impl FnOnce(Result<bool>) + Send + 'static) {
        if let Some(entry) = self.take_entry() {
            entry.release_in_background(report);
        }
    }

    /// Ends the hold and returns the entry, which the caller must remove. Only the first call does
    /// so: after it, the key's name may belong to another guard.
    pub(crate) fn take_entry(&self) -> Option<QueueEntry> {
        if self.released.swap(true, Ordering::Relaxed) {
            return None;
        }
        self.ownership.end();
        Some(self.entry.clone())
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        if !failpoint!(KeepAbandonedKey) {
            self.release_in_background();
        }
    }
}
