//! An entry in a lock's queue: a key below a common prefix, attached to the session's lease. Entries are ordered by
//! create revision, and the oldest one owns the lock. Go's concurrency package uses the same layout for its mutex and
//! its election, so clients of both kinds share one queue.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use keystead_proto::etcdserverpb::DeleteRangeRequest;
use keystead_proto::mvccpb::KeyValue;
use tokio::time::sleep;
use tonic::Code;

use super::value::stated_permits;
use super::wait::until_any_deleted;
use crate::backoff::ATTEMPTS;
use crate::channel::rpc;
use crate::client::Client;
use crate::error::{Error, Kind, Outcome, Result, is_transient};
use crate::key_range::KeyRange;
use crate::kv::delete::Delete;
use crate::kv::range::{Order, Range, Sort, SortBy};
use crate::session::names::Name;
use crate::session::task::SessionHandle;
use crate::session_state::Loss;
use crate::txn::compare::{Compare, Relation};
use crate::txn::{Op, OpResult, Txn, ranges};
use crate::wait_queue::position::{Contender, Front, QueuePosition};
use crate::wait_queue::turns::{Turn, Watches};

/// How long a server may take to apply a request with an unknown outcome. etcd gives up on a proposal after seven
/// seconds; the rest allows for a member that was paused.
pub(crate) const LATE_APPLY_LIMIT: Duration = Duration::from_secs(15);
/// A client watches a whole queue only while the waiters ahead of it exceed the permits by at most
/// this many. So a release wakes a bounded number of clients, however long the queue is.
const SHORT_QUEUE: usize = 7;

/// A key that exists in the queue.
#[derive(Clone)]
pub(crate) struct QueueEntry {
    pub(super) client: Client,
    pub(super) session: Arc<SessionHandle>,
    pub(super) name: Name,
    pub(crate) key: Bytes,
    pub(crate) create_revision: i64,
    /// The prefix of the keys that compete with it.
    pub(super) contenders: Bytes,
    /// The entry owns the lock when fewer than this many contenders are older.
    pub(super) permits: usize,
    /// A request to create the key had an unknown outcome and may still be applied after the key was removed.
    pub(super) may_be_created_late: bool,
}

impl QueueEntry {
    /// A compare that holds while the entry exists.
    pub(crate) fn owner(&self) -> Compare {
        Compare::create_revision(self.key.clone(), Relation::Equal, self.create_revision)
    }

    /// Waits until the entry owns the lock.
    ///
    /// # Errors
    /// `LockLost`: the entry was removed while waiting. Transient failures are retried.
    pub(super) async fn wait_for_turn(&self, turn: &mut Turn) -> Result<()> {
        turn.wait(self.create_revision, self.session.validity().lease())
            .await;
        turn.watches
            .take_if(|it| it.create_revision > self.create_revision || it.permits < self.permits);
        let mut place = if turn.watches.is_some() {
            QueuePosition::FarBehind
        } else if turn.front.contains(&self.key, self.create_revision) {
            self.place_in(&turn.front)
        } else {
            QueuePosition::Unknown
        };

        let mut failures = 0;
        loop {
            let next = match place {
                QueuePosition::Owner => return Ok(()),
                QueuePosition::Gone => return Err(removed_while_waiting()),
                QueuePosition::Behind => self.follow(&mut turn.front).await,
                QueuePosition::FarBehind => {
                    turn.any_deleted().await.map(|()| QueuePosition::Unknown)
                }
                QueuePosition::Unknown => self.read_place(turn).await,
            };
            place = match next {
                Ok(place) => {
                    failures = 0;
                    place
                }
                Err(error) if is_transient(&error) => {
                    failures += 1;
                    sleep(ATTEMPTS.after(failures)).await;
                    QueuePosition::Unknown
                }
                Err(error) => return Err(error),
            };
        }
    }

    /// Reads whether the entry owns the lock.
    ///
    /// # Errors
    /// See [`QueueEntry::wait_for_turn`].
    pub(super) async fn owns_now(&self) -> Result<bool> {
        let mut failures = 0;
        loop {
            match self.read_place(&mut Turn::new(Arc::default())).await {
                Ok(QueuePosition::Gone) => return Err(removed_while_waiting()),
                Ok(place) => return Ok(place == QueuePosition::Owner),
                Err(error) if is_transient(&error) => failures += 1,
                Err(error) => return Err(error),
            }
            sleep(ATTEMPTS.after(failures)).await;
        }
    }

    /// Follows the deletions in the queue until they change more than the entries ahead.
    async fn follow(&self, front: &mut Front) -> Result<QueuePosition> {
        let watches = self.client.queue_watches();
        let mut deletions = watches.follow(&self.client, &self.contenders);
        while deletions.next(front).await? {
            match self.place_in(front) {
                QueuePosition::Behind => {}
                // The watch would not have reported the deletion of this entry.
                _ if !self.is_contender() => break,
                place => return Ok(place),
            }
        }
        Ok(QueuePosition::Unknown)
    }

    /// Reads the older entries and the entry itself at one revision, so that an entry whose lease ended while it waited
    /// never counts as the owner. It also reads ahead for the client's next waiters.
    async fn read_place(&self, turn: &mut Turn) -> Result<QueuePosition> {
        let own = Range {
            keys_only: true,
            ..Range::new(KeyRange::key(self.key.clone()))
        };
        let older = Range {
            max_create_revision: self.create_revision - 1,
            ..contenders(&self.contenders, self.permits, Order::Descending)
        };
        let newer = turn.is_shared().then(|| Range {
            min_create_revision: self.create_revision + 1,
            ..contenders(&self.contenders, self.permits, Order::Ascending)
        });
        let reads = [own, older].into_iter().chain(newer).map(Op::Range);
        let done = self.client.txn(Txn::when([]).then(reads)).await?;

        let revision = done.header.revision;
        let [own, older, newer] = ranges(done.results);
        if !own
            .kvs
            .iter()
            .any(|kv| kv.create_revision == self.create_revision)
        {
            return Ok(QueuePosition::Gone);
        }
        if !older.more {
            let entries = older.kvs.iter().rev().chain(&newer.kvs);
            turn.front = self.front_of(entries, revision);
            return Ok(self.place_in(&turn.front));
        }

        // The entries directly ahead would take all permits, so one of them must leave first. A release therefore wakes
        // no more clients than there are permits.
        let nearest = older.kvs.iter().take(self.permits).map(|kv| &kv.key);
        let deleted = until_any_deleted(
            self.client.clone(),
            nearest.cloned().collect(),
            revision + 1,
        );
        turn.watches = Some(Watches {
            create_revision: self.create_revision,
            permits: self.permits,
            any_deleted: Box::pin(deleted),
        });
        Ok(QueuePosition::FarBehind)
    }

    /// `entries` are the oldest contenders at `revision`, in order. This entry existed then.
    pub(super) fn front_of<'a>(
        &self,
        entries: impl Iterator<Item = &'a KeyValue>,
        revision: i64,
    ) -> Front {
        let others = entries.filter(|kv| kv.create_revision != self.create_revision);
        let mut entries = Vec::from_iter(others.map(|kv| Contender {
            key: kv.key.clone(),
            create_revision: kv.create_revision,
            permits: stated_permits(&kv.value),
        }));

        let own = Contender {
            key: self.key.clone(),
            create_revision: self.create_revision,
            permits: Some(self.permits),
        };
        entries.insert(
            entries.partition_point(|it| it.create_revision < own.create_revision),
            own,
        );
        Front { revision, entries }
    }

    /// The place that follows from a front that has had this entry.
    pub(super) fn place_in(&self, front: &Front) -> QueuePosition {
        if !front.contains(&self.key, self.create_revision) && !failpoint!(SkipOwnKeyAfterWait) {
            QueuePosition::Gone
        } else if front.has_room(self.create_revision, self.permits) {
            QueuePosition::Owner
        } else {
            QueuePosition::Behind
        }
    }

    /// False for a reader, which waits for the keys of writers only.
    fn is_contender(&self) -> bool {
        self.key.starts_with(&self.contenders)
    }

    /// Releases the entry in the session's task, and passes the outcome to `report`.
    pub(crate) fn release_in_background(self, report: impl FnOnce(Result<bool>) + Send + 'static) {
        let session = self.session.clone();
        session.run(async move { report(self.release().await) });
    }

    /// Removes the entry, but not a later key of the same name. Returns true if it existed.
    ///
    /// # Errors
    /// `LockLost`: the session has ended. Transient failures are retried until then. After a loss or a refusal,
    /// the removal continues in the background.
    async fn release(self) -> Result<bool> {
        let delete = Op::Delete(Delete::new(KeyRange::key(self.key.clone())));
        let ours = (!failpoint!(UnlockByKeyAlone)).then(|| self.owner());
        let txn = Txn::when(ours).then([delete]);
        let mut failures = 0;
        let mut unknown = false;
        loop {
            if let Some(loss) = self.session.validity().state().loss() {
                // An outage extends the lease, and other users of the session may keep it from being revoked.
                if matches!(loss, Loss::Expired | Loss::Paused) && !failpoint!(KeepLostKey) {
                    self.remove_key(&[Duration::ZERO]);
                }
                return Err(lost(loss));
            }
            match self.client.txn(txn.clone()).await {
                Ok(done) => {
                    self.forget();
                    // An earlier attempt with an unknown outcome may have removed the key.
                    return Ok(done.succeeded || unknown);
                }
                Err(error) if is_transient(&error) => {
                    unknown |= error.outcome == Outcome::Unknown;
                    failures += 1;
                    sleep(ATTEMPTS.after(failures)).await;
                }
                Err(error) => {
                    // The refusal may last, and a shared session would renew the key for as long as the client lives.
                    self.client.sessions().retire(&self.session);
                    self.remove_key(&[Duration::ZERO, LATE_APPLY_LIMIT]);
                    return Err(error);
                }
            }
        }
    }

    /// Frees the key's name for reuse, at once or when no late request can create the key again.
    pub(crate) fn forget(&self) {
        if !self.may_be_created_late {
            self.session.names().free(&self.name);
            return;
        }
        self.remove_key(&[LATE_APPLY_LIMIT]);
    }

    fn remove_key(&self, delays: &'static [Duration]) {
        remove_key(&self.client, &self.session, &self.name, &self.key, delays);
    }
}

/// Deletes the key of `name` in the background, once after each of `delays`, and then frees the name for reuse. Use it
/// when an acquisition has an unknown outcome: the key may exist already, or may still be created within
/// [`LATE_APPLY_LIMIT`]. A deletion that fails is repeated while the session is renewed or the cluster is unreachable.
pub(super) fn remove_key(
    client: &Client,
    session: &Arc<SessionHandle>,
    name: &Name,
    key: &Bytes,
    delays: &'static [Duration],
) {
    let channel = client.channel().clone();
    let options = client.call_options();
    let request = DeleteRangeRequest {
        key: client.keys().key(key.clone()),
        ..DeleteRangeRequest::default()
    };
    let name = name.clone();
    // The task holds neither the session nor the client: when they are dropped, the lease ends and the key with it.
    let weak = Arc::downgrade(session);
    session.run(async move {
        let is_renewed = || weak.upgrade().is_some_and(|it| it.usable().is_ok());
        for delay in delays {
            sleep(*delay).await;
            let mut failures = 0_u32;
            while let Err(error) = channel.call(&rpc::DELETE_RANGE, &request, &options).await {
                // Repeating does not help. Most likely the user was not allowed to create the key either.
                if error.kind == Kind::PermissionDenied {
                    break;
                }
                if !is_renewed() && !is_transient(&error) {
                    return;
                }
                failures = failures.saturating_add(1);
                sleep(ATTEMPTS.after(failures)).await;
            }
        }
        if let Some(session) = weak.upgrade() {
            session.names().free(&name);
        }
    });
}

pub(super) fn removed_while_waiting() -> Error {
    lost("its key was removed while it waited")
}

/// The error of a guard whose lock is not held any more.
pub(crate) fn lost(why: impl std::fmt::Display) -> Error {
    let message = format!("no longer held: {why}");
    Error::local(Kind::LockLost, Code::Aborted, message)
}

/// Reads as many entries below `prefix` as a short queue has. The entries of a semaphore state its permits in their
/// values.
pub(super) fn contenders(prefix: &Bytes, permits: usize, order: Order) -> Range {
    Range {
        keys_only: permits == 1,
        ..oldest_entries(prefix, 2 * permits + SHORT_QUEUE, order)
    }
}

/// The `count` oldest entries below `prefix`, or the newest for `Order::Descending`.
pub(crate) fn oldest_entries(prefix: &Bytes, count: usize, order: Order) -> Range {
    Range {
        limit: i64::try_from(count).unwrap_or(i64::MAX),
        keys_only: true,
        sort: Some(Sort {
            by: SortBy::CreateRevision,
            order,
        }),
        ..Range::new(KeyRange::prefix(prefix.clone()))
    }
}

/// The create revision of the only key in `result`.
pub(super) fn create_revision(result: &OpResult) -> Option<i64> {
    match result {
        OpResult::Range(read) => read.kvs.first().map(|kv| kv.create_revision),
        _ => None,
    }
}
