//! One call of `claim` or `dequeue`: decides which item to try next, and when to wait in the line.
//!
//! A consumer that is alone takes the oldest item directly. It joins the line if others wait there, if it has lost a
//! race, or if the queue is empty. One that polls an idle queue first waits outside the line, where it writes nothing.
//!
//! The line must not extend a time limit. An *overdue* consumer, whose limit has passed, joins it only to avoid a
//! second race or a sort of the backlog, and leaves it to race for an item unless it moves promptly.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, sleep};

use super::line::{BATCH, Ticket, Turn};
use super::search::{Found, Goal, Search};
use super::store::{Offer, Store, prevents_claims};
use crate::backoff::CONTENTION;
use crate::error::{Error, Kind, Result};
use crate::mutex::Mutex;
use crate::session_state::Loss;
use crate::time_limit::TimeLimit;
use crate::wait_queue::idle::{IdleQueues, Suspect};

const QUESTION: &str = "the queue is empty";

/// How often one of the waiters checks that the line moves, however many they are. The first consumer loses its place
/// if it leaves an item free for this long.
const PATIENCE: Duration = Duration::from_secs(1);
/// How often one of the waiters whose time limit has passed checks whether an item is left.
const OVERDUE_CHECKS: Duration = Duration::from_millis(100);
/// An overdue consumer leaves a line that has not moved for this long.
const OVERDUE_PATIENCE: Duration = Duration::from_millis(250);
/// It leaves any line this long after its limit, so that a second of the overtime remains for the race.
const MAX_OVERDUE: Duration = Duration::from_secs(2);
/// A consumer that polls an idle queue joins the line once it was woken this often. One item wakes it twice.
const IDLE_WAKEUPS: u32 = 3;

pub(super) struct Consumer<'a> {
    store: &'a Store,
    limit: TimeLimit,
    /// A user who may not read the claims gets an error.
    needs_claims: bool,
    pub(super) reads_claims: bool,
    may_join: bool,
    /// If the call ends now, it has waited in vain.
    is_waiting: bool,
    ticket: Option<Ticket<'a>>,
    /// The number of items that other consumers took first.
    lost_races: u32,
    /// It was overdue and has left the line.
    has_left: bool,
    suspect: Mutex<Option<Suspect>>,
}

/// How a wait in the line ends.
enum Waited {
    Turn(Turn),
    /// The queue is empty after the time limit.
    Empty,
    /// The consumer is overdue, and the line is too slow.
    TooLong,
}

impl<'a> Consumer<'a> {
    pub(super) fn new(store: &'a Store, limit: TimeLimit, needs_claims: bool) -> Consumer<'a> {
        let (idle, queue) = idle_queues(store);
        Consumer {
            store,
            limit,
            needs_claims,
            reads_claims: true,
            may_join: !failpoint!(RaceForItems),
            is_waiting: false,
            ticket: None,
            lost_races: 0,
            has_left: false,
            suspect: Mutex::new(idle.suspect(&queue)),
        }
    }

    /// Waits for an item to try. `None` if the queue is empty after the time limit.
    pub(super) async fn next(&mut self) -> Result<Option<Offer>> {
        let (idle, queue) = idle_queues(self.store);
        let wakeups_outside = if idle.contains(&queue) {
            IDLE_WAKEUPS
        } else {
            0
        };
        self.is_waiting = !self.limit.has_passed();
        let offer = self.wait(wakeups_outside).await?;
        if offer.is_some() {
            self.is_waiting = false;
            idle.remove(&queue);
        }
        Ok(offer)
    }

    async fn wait(&mut self, mut wakeups_outside: u32) -> Result<Option<Offer>> {
        loop {
            if let Some(ticket) = &self.ticket {
                match self.wait_in_line(ticket).await? {
                    Waited::Empty => return Ok(None),
                    Waited::TooLong => {
                        (self.has_left, self.may_join, self.ticket) = (true, false, None)
                    }
                    Waited::Turn(Turn::First) => {}
                    Waited::Turn(Turn::Offered(item)) => {
                        return Ok(Some(ticket.redeem(item, Vec::new())));
                    }
                    Waited::Turn(Turn::Gone) => {
                        // A client that is closing must not start another session.
                        self.may_join = ticket.loss() != Some(Loss::Revoked);
                        self.ticket = None;
                    }
                }
            }
            let is_last = self.limit.has_passed();
            let search = self.start_search().await?;
            let is_newcomer = self.may_join && self.ticket.is_none();
            let must_wait =
                is_newcomer && ((search.waiting > 0 && !is_last) || self.lost_races > 0);
            if must_wait && !is_last && wakeups_outside == 0 {
                self.join().await?;
                continue;
            }
            let served = self.ticket.as_ref().map_or(1, |_| search.waiting as usize);
            let goal = Goal {
                items: served.clamp(1, BATCH),
                may_sort: !is_newcomer,
                confirms_empty: true,
            };
            let found = self.request(|| search.find(goal)).await?;
            match found.free.is_empty() {
                true if is_last => return Ok(None),
                false if found.is_sorted && !must_wait => return self.offer(found).await.map(Some),
                true if wakeups_outside > 0 => {
                    wakeups_outside -= 1;
                    self.wait_for_item(found.revision).await?;
                }
                _ if is_newcomer => self.join().await?,
                _ => self.wait_for_item(found.revision).await?,
            }
        }
    }

    /// Records that another consumer was faster.
    pub(super) async fn lost_race(&mut self) {
        self.lost_races = self.lost_races.saturating_add(1);
        self.ticket.take_if(|ticket| ticket.loss().is_some());
        if !self.may_join {
            sleep(CONTENTION.after(self.lost_races)).await;
        }
    }

    /// Repeats `request` after transient failures. Each request has the whole overtime, so that a call fails only if the
    /// cluster does not respond, and never because other consumers are served first.
    pub(super) async fn request<T, F: Future<Output = Result<T>>>(
        &self,
        request: impl Fn() -> F,
    ) -> Result<T> {
        let step = || async { Box::pin(request()).await.map(Some) };
        self.limit.repeat(&self.store.client, QUESTION, step).await
    }

    async fn start_search(&mut self) -> Result<Search<'a>> {
        let store = self.store;
        if self.reads_claims {
            match self.request(|| Search::start(store)).await {
                Err(error) if error.kind == Kind::PermissionDenied && !self.needs_claims => {
                    // The denial may concern the items.
                    self.request(|| store.len()).await?;
                    warn_of_unreadable_claims(&error);
                    (self.reads_claims, self.may_join, self.ticket) = (false, false, None);
                }
                search => return search,
            }
        }
        Ok(Search::without_claims(store))
    }

    async fn join(&mut self) -> Result<()> {
        let store = self.store;
        match self.request(|| Ticket::join(store)).await {
            Ok(ticket) => self.ticket = Some(ticket),
            Err(error) if prevents_claims(&error) || error.kind == Kind::LeaseNotFound => {
                self.may_join = false
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    async fn offer(&self, mut found: Found) -> Result<Offer> {
        let item = found.free.remove(0);
        let Some(ticket) = &self.ticket else {
            return Ok(Offer::from(item));
        };
        let offers = self.request(|| ticket.offers(&found.free, found.revision));
        Ok(ticket.redeem(item, offers.await?))
    }

    async fn wait_for_item(&self, revision: i64) -> Result<()> {
        tokio::select! {
            biased;
            () = self.limit.passed() => Ok(()),
            changed = self.request(|| self.store.changed(revision, self.reads_claims)) => changed,
        }
    }

    async fn wait_in_line(&self, ticket: &Ticket<'_>) -> Result<Waited> {
        let advance = || Box::pin(ticket.advance());
        tokio::select! {
            biased;
            turn = TimeLimit::NONE.repeat(&self.store.client, QUESTION, advance) => turn.map(Waited::Turn),
            waited = self.supervise(ticket) => waited,
        }
    }

    /// Checks the queue now and then, so that a dead or paused consumer does not block the line for its TTL. Returns only
    /// after the time limit.
    async fn supervise(&self, ticket: &Ticket<'_>) -> Result<Waited> {
        let (idle, queue) = idle_queues(self.store);
        // All consumers ahead may be dead, and a caller that polls may cancel this call soon.
        let mut pause = match idle.contains(&queue) {
            true => Duration::ZERO,
            false => self.pause(ticket.waiting).min(self.patience()),
        };
        let mut is_last = self.limit.has_passed();
        let mut previous = None;
        loop {
            if is_last {
                pause = pause.min(MAX_OVERDUE.saturating_sub(self.limit.overdue()));
            }
            tokio::select! {
                () = sleep(pause) => {}
                () = self.limit.passed(), if !is_last => {}
            }
            if self.limit.overdue() >= MAX_OVERDUE {
                return Ok(Waited::TooLong);
            }
            is_last = self.limit.has_passed();
            let goal = Goal {
                items: 1,
                may_sort: false,
                confirms_empty: is_last,
            };
            let began = Instant::now();
            let search = self.request(|| Search::start(self.store)).await?;
            pause = self.pause(search.waiting);
            let first = match self.request(|| search.find(goal)).await?.free.is_empty() {
                true if is_last => return Ok(Waited::Empty),
                true => None,
                false => self.request(|| ticket.first()).await?,
            };
            let stalled_for = self.observe(first);
            // A slow cluster delays the first consumer as much as this check.
            let is_stalled = stalled_for > 4 * began.elapsed();
            // If the line has moved, others are alive and share the checks.
            previous = first.filter(|_| previous.is_none() || previous == first);
            if is_stalled && stalled_for >= PATIENCE && !failpoint!(WaitForStalledConsumer) {
                self.request(|| ticket.evict()).await?;
                (previous, pause) = (None, Duration::ZERO);
            } else if previous.is_some() {
                pause = pause.min(self.patience());
            }
            if is_last && is_stalled && stalled_for >= OVERDUE_PATIENCE {
                return Ok(Waited::TooLong);
            }
        }
    }

    /// Records which ticket is first while an item is free, and returns for how long that has been so.
    fn observe(&self, first: Option<i64>) -> Duration {
        let (mut suspect, now) = (self.suspect.lock(), Instant::now());
        let same = suspect.filter(|it| Some(it.ticket) == first);
        let since = same.map_or(now, |it| it.since);
        *suspect = first.map(|ticket| Suspect { ticket, since });
        now - since
    }

    fn patience(&self) -> Duration {
        match self.limit.has_passed() {
            true => OVERDUE_PATIENCE,
            false => PATIENCE,
        }
    }

    /// The time until this consumer's next check, in a line of this length.
    fn pause(&self, waiting: i64) -> Duration {
        let turns = (waiting - 1).clamp(1, u32::MAX.into()) as f64 * 2.0 * fastrand::f64();
        match self.limit.has_passed() {
            true => OVERDUE_CHECKS.mul_f64(turns),
            false => PATIENCE.mul_f64(turns),
        }
    }
}

impl Drop for Consumer<'_> {
    fn drop(&mut self) {
        if self.is_waiting || self.has_left {
            let (idle, queue) = idle_queues(self.store);
            idle.insert(queue, *self.suspect.lock());
        }
    }
}

/// The client's idle queues, and the key of this one.
fn idle_queues(store: &Store) -> (&IdleQueues, Bytes) {
    let Store { client, layout, .. } = store;
    (client.idle_queues(), client.keys().key(layout.line()))
}

/// Warns once per process, because every `dequeue` of such a user gets here.
fn warn_of_unreadable_claims(error: &Error) {
    static HAS_WARNED: AtomicBool = AtomicBool::new(false);
    if !HAS_WARNED.swap(true, Ordering::Relaxed) {
        tracing::warn!(%error, "this user may not read the claims of a queue, so dequeue can take items that other consumers have claimed");
    }
}
