//! Acquires a lock: adds a key to the queue, waits for its turn and returns the guard. It runs in
//! the session's task to the end, even when the caller drops the future, so that it can remove the
//! key itself. The same task then watches the holder's key.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use keystead_proto::mvccpb::KeyValue;
use tokio::sync::oneshot;
use tokio::time::sleep;

use super::guard::Guard;
use super::queue_entry::{LATE_APPLY_LIMIT, QueueEntry, contenders, removed_while_waiting};
use super::value::stated_permits;
use crate::client::Client;
use crate::engine::session::task::{SessionHandle, session_lost};
use crate::engine::wait_queue::turns::Turn;
use crate::kv::put::Put;
use crate::kv::range::{Order, Range, keys_only};
use crate::lease::session_source::SessionSource;
use crate::time_limit::TimeLimit;
use crate::txn::compare::{Compare, Relation};
use crate::txn::{Op, OpResult, Txn, TxnResult};
use crate::types::backoff::ATTEMPTS;
use crate::types::error::{Error, Kind, Outcome, Result, is_transient};
use crate::types::key_range::KeyRange;
use crate::types::session_state::Loss;

/// A shorter wait for a permit costs no watch of its own.
const LONG_WAIT: Duration = Duration::from_secs(1);

/// What to do when the lock is held.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WhenHeld {
    /// Wait as long as necessary.
    Wait,
    /// Wait this long, and give up if the cluster then confirms that the lock is held.
    WaitFor(Duration),
    /// Give up. For a single permit, without ever having been in the queue.
    GiveUp,
    /// Only join the queue. The guard keeps the key there, and the caller decides what its place
    /// means.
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
    /// Further conditions for creating the key, and operations that run with it. Conditions need
    /// `GiveUp`.
    pub with: Txn,
}

/// A guard, and the results of the operations in [`AcquireRequest::with`]. There are none if their
/// response was lost.
pub(crate) type Acquired = (Guard, Vec<OpResult>);

/// Acquires what `request` describes, with the session of `session_source`. `None` when another
/// client holds it and the request waits no longer. Dropping the future cancels the acquisition.
pub(crate) async fn acquire(
    client: &Client,
    session_source: &SessionSource,
    request: AcquireRequest,
) -> Result<Option<Guard>> {
    let limit = match request.when_held {
        WhenHeld::GiveUp => TimeLimit::after_or_once(Duration::ZERO, client),
        _ => TimeLimit::NONE,
    };
    let acquired = Box::pin(acquire_and_read(client, session_source, request));
    let acquired = limit.enforce(client, "the lock is free", acquired).await?;
    Ok(acquired.map(|(guard, _)| guard))
}

/// Like [`acquire`], with the results of the request's own operations. The client's deadline does
/// not end it, because a claim must learn whether those ran.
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

/// A waiter holds nothing. So if an outage costs it the client's shared session, it queues again
/// with the next one.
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
    // With the namespace, because views of one client share their sessions and may reach one lock
    // by different names.
    let name = session.names().take(client.keys().key(request.prefix));
    let mut key = name.key(session.validity().lease());
    client.keys().strip(&mut key);

    let (reply, acquired) = oneshot::channel();
    let acquisition = Acquisition {
        entry: QueueEntry {
            client: client.clone(),
            session: session.clone(),
            name,
            key,
            create_revision: 0,
            contenders: request.contenders,
            permits: request.permits,
            may_be_created_late: false,
        },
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
    entry: QueueEntry,
    value: Bytes,
    when_held: WhenHeld,
    with: Txn,
    limit: TimeLimit,
}

type Reply = oneshot::Sender<Result<Option<Acquired>>>;

impl Acquisition {
    async fn run(mut self, mut reply: Reply) {
        if reply.is_closed() {
            self.entry.forget();
            return;
        }

        match self.acquire(&mut reply).await {
            Ok(Some((guard, results))) if self.when_held != WhenHeld::Join => {
                let watch = guard.watch_key();
                let _ = reply.send(Ok(Some((guard, results))));
                watch.await;
            }
            other => drop(reply.send(other)),
        }
    }

    async fn acquire(&mut self, reply: &mut Reply) -> Result<Option<Acquired>> {
        let (entry, when_held) = (&self.entry, self.when_held);
        let is_semaphore = entry.permits > 1;
        // The waiter of a lock needs only one watch, so sharing would save nothing.
        let waiters = if is_semaphore && when_held != WhenHeld::GiveUp {
            entry.client.shared_state(entry.contenders.clone())
        } else {
            Arc::default()
        };
        let mut turn = Turn::new(&waiters);

        // From here on, dropping the guard removes the key.
        let (guard, results) = match self.enqueue(&mut turn, reply).await? {
            Some(enqueued) if when_held != WhenHeld::Join => enqueued,
            other => return Ok(other),
        };
        let owns = match &turn.view {
            Some(view) if self.entry.owns_in(view) => true,
            _ if when_held == WhenHeld::GiveUp => false,
            _ => tokio::select! {
                owns = self.wait(&mut turn) => owns?,
                loss = self.entry.session.validity().lost() => return Err(session_lost(loss)),
                true = self.is_removed(&guard), if is_semaphore => {
                    return Err(removed_while_waiting());
                }
                () = reply.closed() => false,
            },
        };

        // A paused process may learn of its turn before it learns that the session has ended.
        self.entry.session.usable()?;
        Ok(owns.then_some((guard, results)))
    }

    /// A waiter that does not follow its queue watches its own key, which an operator may delete.
    async fn is_removed(&self, guard: &Guard) -> bool {
        sleep(LONG_WAIT).await;
        Box::pin(guard.watch_key()).await;
        !guard.held() && self.entry.session.usable().is_ok()
    }

    /// Waits for the entry's turn until the deadline, and returns whether the entry owns the lock.
    async fn wait(&self, turn: &mut Turn) -> Result<bool> {
        tokio::select! {
            owns = self.entry.wait_for_turn(turn) => return owns.map(|()| true),
            () = self.limit.passed() => {}
        }
        // A watch is silent in an outage too, so only a read shows that the lock is still held.
        self.entry.owns_now().await
    }

    /// Adds the key to the queue. A request with an unknown outcome is repeated until it is certain
    /// whether the key exists, which is safe because only this task creates it. `None` when the
    /// lock is held and the request does not wait.
    async fn enqueue(&mut self, turn: &mut Turn, reply: &Reply) -> Result<Option<Acquired>> {
        let mut failures = 0;
        let enqueued = loop {
            if let Err(error) = self.entry.session.usable() {
                break Err(error);
            }
            match self.entry.client.txn(self.enqueue_txn(turn)).await {
                Ok(done) => break self.read(done, turn),
                Err(error) => {
                    self.entry.may_be_created_late |= error.outcome == Outcome::Unknown;
                    if !self.entry.may_be_created_late || !is_transient(&error) || reply.is_closed()
                    {
                        break Err(error);
                    }
                }
            }
            failures += 1;
            sleep(ATTEMPTS.after(failures)).await;
        };

        match enqueued {
            Ok(Some(_)) => {}
            _ if self.entry.may_be_created_late => {
                self.entry.remove_key(&[Duration::ZERO, LATE_APPLY_LIMIT])
            }
            _ => self.entry.forget(),
        }
        enqueued
    }

    /// Creates the key unless it exists, and reads the oldest keys of the queue. In a short queue,
    /// these are all keys ahead. It only counts them if another waiter of this client reads them.
    fn enqueue_txn(&self, turn: &Turn) -> Txn {
        let key = self.entry.key.clone();
        let mut when = vec![Compare::missing(key.clone())];
        if self.when_held == WhenHeld::GiveUp && self.entry.permits == 1 {
            // A compare over a range must hold for every key in it, so this one means that the
            // queue is empty.
            let all = KeyRange::prefix(self.entry.contenders.clone());
            when.push(Compare::create_revision(Bytes::new(), Relation::Equal, 0).over(all));
        }
        when.extend(self.with.when.iter().cloned());

        let put = Put {
            lease: self.entry.session.validity().lease(),
            ..Put::new(key.clone(), self.value.clone())
        };
        let own = keys_only(KeyRange::key(key));
        let oldest = || {
            Op::Range(Range {
                count_only: self.when_held == WhenHeld::Join || !turn.is_alone,
                ..contenders(&self.entry.contenders, self.entry.permits, Order::Ascending)
            })
        };
        let then = [Op::Put(put), oldest()].into_iter();
        Txn::when(when)
            .then(then.chain(self.with.then.iter().cloned()))
            .otherwise([Op::Range(own), oldest()])
    }

    /// Logs what makes this request wait for a reason that its caller cannot expect.
    fn warn_of_conflicts(&self, entries: &[KeyValue]) {
        let lock = &self.entry.contenders;
        self.entry.client.record_foreign_key(lock, entries);

        let mut stated = entries.iter().filter_map(|kv| stated_permits(&kv.value));
        if let Some(other) = stated.find(|it| *it != self.entry.permits && self.entry.permits > 1) {
            tracing::warn!(
                ?lock,
                permits = self.entry.permits,
                other,
                "another client uses this semaphore with a different number of permits; the smaller limit applies"
            );
        }
    }

    fn read(&mut self, mut done: TxnResult, turn: &mut Turn) -> Result<Option<Acquired>> {
        let results = done.results.split_off(2);
        let [own, OpResult::Range(oldest)] = &done.results[..] else {
            return Err(Error::invalid_response("the response lacks the queue"));
        };
        if turn.is_alone {
            self.warn_of_conflicts(&oldest.kvs);
        }

        let create_revision = match own {
            _ if done.succeeded => done.header.revision,
            OpResult::Range(own) if !own.kvs.is_empty() => own.kvs[0].create_revision,
            _ if self.when_held == WhenHeld::GiveUp => return Ok(None),
            _ => {
                return Err(Error::invalid_response(
                    "the server reports that the lock key both exists and does not exist",
                ));
            }
        };
        let validity = self.entry.session.validity();
        validity.observe_revision(create_revision);
        self.entry.create_revision = create_revision;

        let mut read = oldest.kvs.iter();
        let is_whole = !oldest.more && oldest.count <= oldest.kvs.len() as i64;
        if is_whole || read.any(|kv| kv.create_revision >= create_revision) {
            turn.view = Some(self.entry.view_of(oldest.kvs.iter(), done.header.revision));
        }
        Ok(Some((Guard::new(self.entry.clone()), results)))
    }
}
