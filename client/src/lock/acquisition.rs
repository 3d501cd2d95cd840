//! Acquires a lock: adds a key to the queue, waits for its turn and returns the guard. It runs in the session's task to
//! the end, even when the caller drops the future, so that it can remove the key itself. The same task then watches the
//! holder's key.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use keystead_proto::mvccpb::KeyValue;
use tokio::sync::oneshot;
use tokio::time::sleep;

use super::guard::Guard;
use super::queue_entry::{
    LATE_APPLY_LIMIT, QueueEntry, contenders, create_revision, remove_key, removed_while_waiting,
};
use super::value::stated_permits;
use crate::backoff::ATTEMPTS;
use crate::client::Client;
use crate::error::{Error, Kind, Outcome, Result, is_transient};
use crate::key_range::KeyRange;
use crate::kv::put::Put;
use crate::kv::range::{Order, Range};
use crate::lease::session_source::SessionSource;
use crate::session::names::Name;
use crate::session::task::{SessionHandle, session_lost};
use crate::session_state::Loss;
use crate::time_limit::TimeLimit;
use crate::txn::compare::{Compare, Relation};
use crate::txn::{Op, OpResult, Txn, TxnResult};
use crate::wait_queue::position::QueuePosition;
use crate::wait_queue::turns::Turn;

/// A shorter wait for a permit costs no watch of its own.
const LONG_WAIT: Duration = Duration::from_secs(2);

/// What to do when the lock is held.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WhenHeld {
    /// Wait as long as necessary.
    Wait,
    /// Wait this long, and give up if the cluster then confirms that the lock is held.
    WaitFor(Duration),
    /// Give up. For a single permit, without ever having been in the queue.
    GiveUp,
    /// Only join the queue. The guard keeps the key there, and the caller decides what its place means.
    Join,
}

/// What to acquire.
#[derive(Clone)]
pub(crate) struct AcquireRequest {
    /// The prefix under which the key is created.
    pub prefix: Bytes,
    /// The prefix of all keys that compete with it: `prefix` itself, or another.
    pub contenders: Bytes,
    /// How many holders there may be at once.
    pub permits: usize,
    /// The value of the key.
    pub value: Bytes,
    pub when_held: WhenHeld,
    /// Further conditions for creating the key, and operations that run with it. Conditions need `GiveUp`.
    pub with: Txn,
}

/// A guard, and the results of the operations in [`AcquireRequest::with`]. There are none if their response was lost.
pub(crate) type Acquired = (Guard, Vec<OpResult>);

/// Acquires what `request` describes, with the session of `session_source`. `None` when another client holds it and the
/// request waits no longer. Dropping the future cancels the acquisition.
pub(crate) async fn acquire(
    client: &Client,
    session_source: &SessionSource,
    request: AcquireRequest,
) -> Result<Option<Guard>> {
    let acquired = acquire_and_read(client, session_source, request).await?;
    Ok(acquired.map(|(guard, _)| guard))
}

/// Like [`acquire`], with the results of the request's own operations.
pub(crate) async fn acquire_and_read(
    client: &Client,
    session_source: &SessionSource,
    request: AcquireRequest,
) -> Result<Option<Acquired>> {
    let limit = match request.when_held {
        WhenHeld::WaitFor(limit) => TimeLimit::after(limit),
        WhenHeld::Wait | WhenHeld::GiveUp | WhenHeld::Join => TimeLimit::NONE,
    };
    let acquired = across_sessions(client, session_source, &request, limit);
    match limit.enforce(client, "the lock is free", acquired).await {
        Err(error)
            if error.kind == Kind::Unavailable
                && matches!(request.when_held, WhenHeld::WaitFor(_))
                && failpoint!(OutageAsBusy) =>
        {
            Ok(None)
        }
        result => result,
    }
}

/// A waiter holds nothing. So if an outage costs it the client's shared session, it queues again with the next one.
async fn across_sessions(
    client: &Client,
    source: &SessionSource,
    request: &AcquireRequest,
    limit: TimeLimit,
) -> Result<Option<Acquired>> {
    let mut session = source.handle(client).await?;
    let mut is_first = true;
    loop {
        let attempted = attempt(client, &session, request.clone(), limit).await;
        let error = match attempted.map_err(|error| session.attribute(error)) {
            Err(error) if matches!(source, SessionSource::Shared(_)) => error,
            result => return result,
        };
        let may_queue_again = match session.validity().state().loss() {
            Some(loss) => matches!(loss, Loss::Expired | Loss::Paused | Loss::Forgotten),
            // The lease is gone, as after a restore, and no renewal has found that out yet.
            None => error.kind == Kind::LeaseNotFound && is_first,
        };
        if !may_queue_again || session.is_closed() || failpoint!(FailCutOffWaiter) {
            return Err(error);
        }
        client.sessions().retire(&session);
        drop(session);
        is_first = false;
        let next = || async { source.handle(client).await.map(Some) };
        session = match request.when_held {
            WhenHeld::GiveUp => source.handle(client).await?,
            _ => TimeLimit::NONE.repeat(client, "", next).await?,
        };
    }
}

async fn attempt(
    client: &Client,
    session: &Arc<SessionHandle>,
    request: AcquireRequest,
    limit: TimeLimit,
) -> Result<Option<Acquired>> {
    let (reply, acquired) = oneshot::channel();
    let acquisition = Acquisition {
        client: client.clone(),
        // With the namespace, because views of one client share their sessions and may reach one lock by different names.
        name: session.names().take(client.keys().key(request.prefix)),
        session: session.clone(),
        contenders: request.contenders,
        permits: request.permits,
        value: request.value,
        when_held: request.when_held,
        with: request.with,
        limit: limit.on_clock_of(client.tasks().executor().runtime()),
    };
    session.run(acquisition.run(reply));
    acquired
        .await
        .unwrap_or_else(|_| Err(session_lost(Loss::Revoked)))
}

struct Acquisition {
    client: Client,
    session: Arc<SessionHandle>,
    name: Name,
    contenders: Bytes,
    permits: usize,
    value: Bytes,
    when_held: WhenHeld,
    with: Txn,
    limit: TimeLimit,
}

/// The key is in the queue.
struct Enqueued {
    entry: QueueEntry,
    place: QueuePosition,
    results: Vec<OpResult>,
}

impl Acquisition {
    async fn run(self, mut reply: oneshot::Sender<Result<Option<Acquired>>>) {
        if reply.is_closed() {
            self.session.names().free(&self.name);
            return;
        }

        // The waiter of a lock needs only one watch, so sharing would save nothing.
        let mut turn = Turn::new(
            match self.permits > 1 && self.when_held != WhenHeld::GiveUp {
                true => self.client.shared_state(self.contenders.clone()),
                false => Arc::default(),
            },
        );
        let Enqueued {
            entry,
            place,
            results,
        } = match self.enqueue(&mut turn).await {
            Ok(Some(enqueued)) => enqueued,
            Ok(None) => {
                let _ = reply.send(Ok(None));
                return;
            }
            Err(error) => {
                let _ = reply.send(Err(error));
                return;
            }
        };
        // From here on, dropping the guard removes the key.
        let guard = Guard::new(entry);
        if self.when_held == WhenHeld::Join {
            let _ = reply.send(Ok(Some((guard, results))));
            return;
        }
        let owns = match place {
            QueuePosition::Owner => Ok(true),
            _ if self.when_held == WhenHeld::GiveUp => Ok(false),
            _ => tokio::select! {
                owns = self.wait(guard.entry(), &mut turn) => owns,
                loss = self.session.validity().lost() => Err(session_lost(loss)),
                true = self.is_removed(&guard), if self.permits > 1 => Err(removed_while_waiting()),
                () = reply.closed() => return,
            },
        };
        drop(turn);

        // A paused process may learn of its turn before it learns that the session has ended.
        match owns.and_then(|owns| self.session.usable().map(|()| owns)) {
            Ok(true) => {
                let watch = guard.watch_key();
                let _ = reply.send(Ok(Some((guard, results))));
                watch.await;
            }
            not_acquired => {
                drop(guard);
                let _ = reply.send(not_acquired.map(|_| None));
            }
        }
    }

    /// A waiter that does not follow its queue watches its own key, which an operator may delete.
    async fn is_removed(&self, guard: &Guard) -> bool {
        sleep(LONG_WAIT).await;
        Box::pin(guard.watch_key()).await;
        !guard.held() && self.session.usable().is_ok()
    }

    /// Waits for the entry's turn until the deadline, and returns whether the entry owns the lock.
    async fn wait(&self, entry: &QueueEntry, turn: &mut Turn) -> Result<bool> {
        tokio::select! {
            owns = entry.wait_for_turn(turn) => return owns.map(|()| true),
            () = self.limit.passed() => {}
        }
        // A watch is silent in an outage too, so only a read shows that the lock is still held.
        entry.owns_now().await
    }

    /// Adds the key to the queue. A request with an unknown outcome is repeated until it is certain whether the key
    /// exists, which is safe because only this task creates it. `None` when the lock is held and the request does not
    /// wait.
    async fn enqueue(&self, turn: &mut Turn) -> Result<Option<Enqueued>> {
        let mut failures = 0;
        let mut may_be_created_late = false;
        let enqueued = loop {
            if let Err(error) = self.session.usable() {
                break Err(error);
            }
            match self.client.txn(self.enqueue_txn(turn)).await {
                Ok(done) => break self.read(&done, may_be_created_late, turn),
                Err(error) => {
                    may_be_created_late |= error.outcome == Outcome::Unknown;
                    if !may_be_created_late || !is_transient(&error) {
                        break Err(error);
                    }
                }
            }
            failures += 1;
            sleep(ATTEMPTS.after(failures)).await;
        };
        match enqueued {
            Ok(Some(_)) => {}
            _ if may_be_created_late => {
                let delays = &[Duration::ZERO, LATE_APPLY_LIMIT];
                remove_key(&self.client, &self.session, &self.name, &self.key(), delays);
            }
            _ => self.session.names().free(&self.name),
        }
        enqueued
    }

    fn key(&self) -> Bytes {
        let mut key = self.name.key(self.session.validity().lease());
        self.client.keys().strip(&mut key);
        key
    }

    /// Creates the key unless it exists, and reads the oldest keys of the queue. In a short queue, these are all keys ahead.
    /// It only counts them if another waiter of this client reads them.
    fn enqueue_txn(&self, turn: &Turn) -> Txn {
        let key = self.key();
        let mut when = vec![Compare::missing(key.clone())];
        if self.when_held == WhenHeld::GiveUp && self.permits == 1 {
            // A compare over a range must hold for every key in it, so this one means that the queue is empty.
            let all = KeyRange::prefix(self.contenders.clone());
            when.push(Compare::create_revision(Bytes::new(), Relation::Equal, 0).over(all));
        }
        when.extend(self.with.when.iter().cloned());
        let put = Put {
            lease: self.session.validity().lease(),
            ..Put::new(key.clone(), self.value.clone())
        };
        let own = Range {
            keys_only: true,
            ..Range::new(KeyRange::key(key))
        };
        let oldest = || {
            Op::Range(Range {
                count_only: self.when_held == WhenHeld::Join || !turn.is_alone,
                ..contenders(&self.contenders, self.permits, Order::Ascending)
            })
        };
        let then = [Op::Put(put), oldest()].into_iter();
        Txn::when(when)
            .then(then.chain(self.with.then.iter().cloned()))
            .otherwise([Op::Range(own), oldest()])
    }

    /// Logs what makes this request wait for a reason that its caller cannot expect.
    fn warn_of_conflicts(&self, entries: &[KeyValue]) {
        let lock = &self.contenders;
        self.client.record_foreign_key(lock, entries);

        let mut stated = entries.iter().filter_map(|kv| stated_permits(&kv.value));
        if let Some(other) = stated.find(|it| *it != self.permits && self.permits > 1) {
            tracing::warn!(
                ?lock,
                permits = self.permits,
                other,
                "another client uses this semaphore with a different number of permits; the smaller limit applies"
            );
        }
    }

    fn read(
        &self,
        done: &TxnResult,
        may_be_created_late: bool,
        turn: &mut Turn,
    ) -> Result<Option<Enqueued>> {
        let [Some(own), Some(OpResult::Range(oldest))] = [0, 1].map(|at| done.results.get(at))
        else {
            return Err(Error::invalid_response(
                "the response to the transaction lacks results",
            ));
        };
        if turn.is_alone {
            self.warn_of_conflicts(&oldest.kvs);
        }
        let create_revision = if done.succeeded {
            done.header.revision
        } else {
            match create_revision(own) {
                Some(create_revision) => create_revision,
                None if self.when_held == WhenHeld::GiveUp => return Ok(None),
                None => {
                    return Err(Error::invalid_response(
                        "the server reports that the lock key both exists and does not exist",
                    ));
                }
            }
        };
        self.session.validity().observe_revision(create_revision);
        let entry = QueueEntry {
            client: self.client.clone(),
            session: self.session.clone(),
            name: self.name.clone(),
            key: self.key(),
            create_revision,
            contenders: self.contenders.clone(),
            permits: self.permits,
            may_be_created_late,
        };

        let mut read = oldest.kvs.iter();
        let is_whole = !oldest.more && oldest.count <= oldest.kvs.len() as i64;
        let place = if is_whole || read.any(|kv| kv.create_revision >= create_revision) {
            turn.front = entry.front_of(oldest.kvs.iter(), done.header.revision);
            entry.place_in(&turn.front)
        } else {
            QueuePosition::Unknown
        };
        let results = done.results[2..].to_vec();
        Ok(Some(Enqueued {
            entry,
            place,
            results,
        }))
    }
}
