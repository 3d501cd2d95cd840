//! An entry in a lock's queue: a key below a common prefix, attached to the session's lease.
//! Entries are ordered by create revision, and the oldest one owns the lock. Go's concurrency
//! package uses the same layout for its mutex and its election, so clients of both kinds share one
//! queue.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use keystead_proto::etcdserverpb::DeleteRangeRequest;
use keystead_proto::mvccpb::KeyValue;
use tokio::time::sleep;
use tonic::Code;

use super::value::stated_permits;
use super::wait::until_any_deleted;
use crate::client::Client;
use crate::engine::channel::rpc;
use crate::engine::session::names::Name;
use crate::engine::session::task::SessionHandle;
use crate::engine::wait_queue::position::{Contender, Front};
use crate::engine::wait_queue::turns::{Turn, View};
use crate::kv::delete::Delete;
use crate::kv::range::{Order, Range, Sort, SortBy, keys_only};
use crate::time_limit::TimeLimit;
use crate::txn::compare::{Compare, Relation};
use crate::txn::{Op, Txn, ranges};
use crate::types::backoff::ATTEMPTS;
use crate::types::error::{Error, Kind, Outcome, Result, is_transient};
use crate::types::key_range::KeyRange;
use crate::types::session_state::Loss;

/// How long a server may take to apply a request with an unknown outcome. etcd gives up on a
/// proposal after seven seconds; the rest allows for a member that was paused.
pub(crate) const LATE_APPLY_LIMIT: Duration = Duration::from_secs(15);
/// A client watches a whole queue only while the waiters ahead of it exceed the permits by at most
/// this many. So a release wakes a bounded number of clients, however long the queue is.
const SHORT_QUEUE: usize = 7;

/// A key in the queue.
#[derive(Clone)]
pub(crate) struct QueueEntry {
    pub(super) client: Client,
    pub(super) session: Arc<SessionHandle>,
    pub(super) name: Name,
    pub(crate) key: Bytes,
    /// 0 until its acquisition has created the key.
    pub(crate) create_revision: i64,
    /// The prefix of the keys that compete with it.
    pub(super) contenders: Bytes,
    /// The entry owns the lock when fewer than this many contenders are older.
    pub(super) permits: usize,
    /// A request to create the key had an unknown outcome and may still be applied after the key
    /// was removed.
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
        let lease = self.session.validity().lease();
        turn.wait((self.create_revision, lease)).await;

        let mut failures = 0;
        loop {
            match self.advance(turn).await {
                Ok(true) => return Ok(()),
                Ok(false) => failures = 0,
                Err(error) if is_transient(&error) => {
                    failures += 1;
                    sleep(ATTEMPTS.after(failures)).await;
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Waits as long as the view allows, or reads one if it does not apply to this entry. Returns
    /// whether the entry owns the lock. A wait that is cancelled leaves the view to the next
    /// waiter.
    async fn advance(&self, turn: &mut Turn) -> Result<bool> {
        let owns = match &mut turn.view {
            Some(View::Near(front)) if front.contains(&self.key, self.create_revision) => {
                self.follow(front).await
            }
            Some(View::Far {
                create_revision,
                permits,
                any_deleted,
            }) if *create_revision <= self.create_revision && *permits >= self.permits => {
                any_deleted.await.map(|()| false)
            }
            _ => {
                turn.view = Some(self.read_view(turn.is_shared()).await?);
                return Ok(false);
            }
        };
        turn.view.take_if(|_| owns != Ok(true));
        owns
    }

    /// Reads whether the entry owns the lock.
    ///
    /// # Errors
    /// See [`QueueEntry::wait_for_turn`].
    pub(super) async fn owns_now(&self) -> Result<bool> {
        let read = || async { self.read_view(false).await.map(Some) };
        Ok(self.owns_in(&TimeLimit::NONE.repeat(&self.client, "", read).await?))
    }

    /// Whether the entry owns the lock, according to a view that was read for it.
    pub(super) fn owns_in(&self, view: &View) -> bool {
        matches!(view, View::Near(front) if front.has_room(self.create_revision, self.permits))
    }

    /// Follows the deletions until the entry owns the lock. False if the queue must be read again.
    async fn follow(&self, front: &mut Front) -> Result<bool> {
        if front.has_room(self.create_revision, self.permits) {
            return Ok(true);
        }

        let watches = self.client.queue_watches();
        let mut deletions = watches.follow(&self.client, &self.contenders);
        while deletions.next(front).await? {
            if !front.contains(&self.key, self.create_revision) {
                return Err(removed_while_waiting());
            }
            if front.has_room(self.create_revision, self.permits) {
                // A reader watches only the keys of writers, so its own may have been deleted.
                return Ok(self.key.starts_with(&self.contenders));
            }
        }
        Ok(false)
    }

    /// Reads the older entries and the entry itself at one revision, so that an entry whose lease
    /// ended while it waited never counts as the owner. A shared view also has the next entries.
    async fn read_view(&self, is_shared: bool) -> Result<View> {
        let own = keys_only(KeyRange::key(self.key.clone()));
        let older = Range {
            max_create_revision: self.create_revision - 1,
            ..contenders(&self.contenders, self.permits, Order::Descending)
        };
        let newer = is_shared.then(|| Range {
            min_create_revision: self.create_revision + 1,
            ..contenders(&self.contenders, self.permits, Order::Ascending)
        });
        let reads = [own, older].into_iter().chain(newer).map(Op::Range);
        let done = self.client.txn(Txn::when([]).then(reads)).await?;

        let revision = done.header.revision;
        let [own, older, newer] = ranges(done.results);
        if own.kvs.first().map(|kv| kv.create_revision) != Some(self.create_revision) {
            return Err(removed_while_waiting());
        }
        if !older.more {
            return Ok(self.view_of(older.kvs.iter().rev().chain(&newer.kvs), revision));
        }

        // The entries directly ahead would take all permits, so one of them must leave first. A
        // release therefore wakes no more clients than there are permits.
        let nearest = older.kvs.iter().take(self.permits).map(|kv| &kv.key);
        let (client, nearest) = (self.client.clone(), nearest.cloned().collect());
        Ok(View::Far {
            create_revision: self.create_revision,
            permits: self.permits,
            any_deleted: Box::pin(until_any_deleted(client, nearest, revision + 1)),
        })
    }

    /// `kvs` are the oldest contenders at `revision`. This entry existed then.
    pub(super) fn view_of<'a>(
        &self,
        kvs: impl Iterator<Item = &'a KeyValue>,
        revision: i64,
    ) -> View {
        let others = kvs.filter(|kv| kv.create_revision != self.create_revision);
        let mut entries = Vec::from_iter(others.map(|kv| Contender {
            key: kv.key.clone(),
            create_revision: kv.create_revision,
            permits: stated_permits(&kv.value),
        }));
        entries.push(Contender {
            key: self.key.clone(),
            create_revision: self.create_revision,
            permits: Some(self.permits),
        });
        entries.sort_by_key(|it| it.create_revision);
        View::Near(Front { revision, entries })
    }

    /// Releases the entry in the session's task, and passes the outcome to `report`.
    pub(crate) fn release_in_background(self, report: impl FnOnce(Result<bool>) + Send + 'static) {
        let session = self.session.clone();
        session.run(async move { report(self.release().await) });
    }

    /// Removes the entry, but not a later key of the same name. Returns true if it existed.
    ///
    /// # Errors
    /// `LockLost`: the session has ended. Transient failures are retried until then. After a loss
    /// or a refusal, the removal continues in the background.
    async fn release(self) -> Result<bool> {
        let delete = Op::Delete(Delete::new(KeyRange::key(self.key.clone())));
        let txn = Txn::when([self.owner()]).then([delete]);

        let mut failures = 0;
        let mut unknown = false;
        loop {
            if let Some(loss) = self.session.validity().state().loss() {
                // An outage extends the lease, and other users of the session may keep it from
                // being revoked.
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
                    // The refusal may last, and a shared session would renew the key for as long as
                    // the client lives.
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

    /// Deletes the key in the background, once after each of `delays`, and then frees the name for
    /// reuse. Use it when an acquisition has an unknown outcome: the key may exist already, or may
    /// still be created within [`LATE_APPLY_LIMIT`]. A deletion that fails is repeated while the
    /// session is renewed or the cluster is unreachable.
    pub(super) fn remove_key(&self, delays: &'static [Duration]) {
        let channel = self.client.channel().clone();
        let options = self.client.call_options();
        let request = DeleteRangeRequest {
            key: self.client.keys().key(self.key.clone()),
            ..DeleteRangeRequest::default()
        };
        let name = self.name.clone();

        // The task holds neither the session nor the client: when they are dropped, the lease ends
        // and the key with it.
        let weak = Arc::downgrade(&self.session);
        self.session.run(async move {
            let is_renewed = || weak.upgrade().is_some_and(|it| it.usable().is_ok());
            for delay in delays {
                sleep(*delay).await;
                let mut failures = 0_u32;
                while let Err(error) = channel.call(&rpc::DELETE_RANGE, &request, &options).await {
                    // Repeating does not help. Most likely the user was not allowed to create the
                    // key either.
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
}

pub(super) fn removed_while_waiting() -> Error {
    lost("its key was removed while it waited")
}

/// The error of a guard whose lock is not held any more.
pub(crate) fn lost(why: impl std::fmt::Display) -> Error {
    let message = format!("no longer held: {why}");
    Error::local(Kind::LockLost, Code::Aborted, message)
}

/// Reads as many entries below `prefix` as a short queue has. The entries of a semaphore state its
/// permits in their values.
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
