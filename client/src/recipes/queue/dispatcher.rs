//! Waits for items on behalf of all of a client's calls on one queue, and offers them in order.
//!
//! The dispatcher is a background task that runs while there are calls. A client that is alone
//! takes the oldest items directly. It joins the line if others wait there, if it has lost a race,
//! or if the queue is empty. One that polls an idle queue stays outside, where it writes nothing.
//!
//! The task briefly outlives a call that times out or is cancelled, so a loop of such calls keeps
//! its place in the line.

use std::collections::BTreeMap;
use std::mem::take;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep, timeout};

use super::layout::ItemRef;
use super::line::{BATCH, Ticket, Turn, patience};
use super::search::{Goal, Search};
use super::store::{Redemption, Store, prevents_claims};
use crate::engine::channel::closed;
use crate::lease::session_source::SessionSource;
use crate::types::backoff::{ATTEMPTS, CONTENTION};
use crate::types::error::{Kind, Result, is_transient};
use crate::types::session_state::Loss;

/// How long a dispatcher waits for the next call of a loop. Its ticket may delay other clients for
/// as long.
const LINGER: Duration = Duration::from_millis(100);

/// An item that a call should try to claim. The dispatcher searches again once it is dropped.
pub(super) struct Offer {
    pub(super) item: ItemRef,
    pub(super) reads_claims: bool,
    pub(super) redemption: Option<Redemption>,
    /// Notifies the dispatcher that another consumer was faster.
    pub(super) lost_races: Option<mpsc::Sender<()>>,
}

impl Offer {
    pub(super) fn new(item: ItemRef, reads_claims: bool) -> Offer {
        Offer {
            item,
            reads_claims,
            redemption: None,
            lost_races: None,
        }
    }
}

/// The calls of one client on one queue.
#[derive(Default)]
struct Calls {
    next_number: u64,
    count: usize,
    /// Those that wait for an offer, by their numbers.
    waiting: BTreeMap<u64, oneshot::Sender<Result<Offer>>>,
    /// The last call ended without an offer.
    was_in_vain: bool,
    dispatcher: Option<AbortHandle>,
}

type SharedCalls = Arc<watch::Sender<Calls>>;

impl Calls {
    /// Takes the first call that still waits, if its number is below `end`.
    fn pop_before(&mut self, end: u64) -> Option<oneshot::Sender<Result<Offer>>> {
        let pop = || {
            let first = self.waiting.first_entry()?;
            (*first.key() < end).then(|| first.remove())
        };
        std::iter::from_fn(pop).find(|call| !call.is_closed())
    }
}

/// A call's place among those of its client.
pub(super) struct Call {
    calls: SharedCalls,
    number: u64,
    /// The caller got an item, so it will be busy.
    pub(super) is_served: bool,
}

impl Call {
    /// The first call starts the dispatcher. Calls that need the claims have their own, because
    /// they fail where the others continue.
    pub(super) fn register(store: &Store, needs_claims: bool) -> Call {
        let key = [&store.layout.line()[..], &[needs_claims.into()]].concat();
        let calls: SharedCalls = store.client.shared_state(key.into());

        let mut number = 0;
        calls.send_modify(|it| {
            number = it.next_number;
            it.next_number += 1;
            it.count += 1;
            // A task also ends with its runtime.
            it.dispatcher.take_if(|task| task.is_finished());
            it.dispatcher.get_or_insert_with(|| {
                let task = Dispatcher::new(store, &calls, needs_claims, it.was_in_vain).run();
                let task = store.client.tasks().spawn_to_completion(task);
                task.abort_handle()
            });
        });
        Call {
            calls,
            number,
            is_served: false,
        }
    }

    pub(super) async fn offer(&self) -> Result<Offer> {
        let (sender, offer) = oneshot::channel();
        self.calls
            .send_modify(|it| drop(it.waiting.insert(self.number, sender)));
        offer.await.map_err(|_| closed())?
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        self.calls.send_modify(|it| {
            it.was_in_vain = it.waiting.remove(&self.number).is_some();
            it.count -= 1;
            let lingers = it.was_in_vain && !self.is_served;
            if let Some(dispatcher) = it.dispatcher.take_if(|_| it.count == 0 && !lingers) {
                dispatcher.abort();
            }
        });
    }
}

struct Dispatcher {
    store: Store,
    calls: SharedCalls,
    needs_claims: bool,
    ticket: Option<Ticket>,
    /// Whether to try to join the line of waiting consumers. False from a refused or revoked ticket
    /// until the next round of offers has ended, so that joining is not retried in a loop.
    may_join: bool,
    /// The client's last call was in vain, and the queue has not changed during this one.
    is_polling: bool,
    /// The rounds of offers in a row in which another client was faster.
    lost_races: u32,
}

impl Dispatcher {
    fn new(store: &Store, calls: &SharedCalls, needs_claims: bool, is_polling: bool) -> Dispatcher {
        // The deadline and the session of the first call are not those of the others.
        let (client, mut store) = (&store.client, store.clone());
        store.client = client.with_initial_options();
        if let SessionSource::Own(_) = store.session_source {
            store.session_source = SessionSource::default();
        }
        Dispatcher {
            store,
            calls: calls.clone(),
            needs_claims,
            ticket: None,
            may_join: true,
            is_polling,
            lost_races: 0,
        }
    }

    /// Runs until the last call aborts it, or until no further call has come.
    async fn run(mut self) {
        let calls = self.calls.clone();
        tokio::select! {
            biased;
            () = retire_when_unused(&calls) => {}
            () = self.dispatch() => {}
        }
    }

    async fn dispatch(&mut self) {
        let (mut changes, mut failures) = (self.calls.subscribe(), 0_u32);
        loop {
            drop(changes.wait_for(|it| !it.waiting.is_empty()).await);
            match Box::pin(self.step()).await {
                Ok(()) => failures = 0,
                Err(error) if is_transient(&error) => {
                    failures = failures.saturating_add(1);
                    sleep(ATTEMPTS.after(failures)).await;
                }
                // The cause may be the first call's TTL. Any other fails the calls one by one.
                Err(error) => {
                    (self.ticket, self.store.session_source) = (None, SessionSource::default());
                    self.calls.send_modify(|it| {
                        drop(it.pop_before(u64::MAX).map(|call| call.send(Err(error))))
                    });
                }
            }
        }
    }

    /// Offers items, joins the line, or waits for a change of the queue.
    async fn step(&mut self) -> Result<()> {
        if let Some(ticket) = &mut self.ticket {
            match ticket.turn(&self.store, self.is_polling).await? {
                Turn::First => {}
                Turn::Offered(item) => {
                    let mut offer = Offer::new(item, true);
                    offer.redemption = Some(Redemption {
                        ticket: ticket.guard.clone(),
                        offers: Vec::new(),
                    });
                    self.hand_out(vec![offer], u64::MAX, Instant::now()).await;
                    return Ok(());
                }
                Turn::Gone => {
                    // A client that is closing must not start another session.
                    self.may_join = ticket.guard.state().loss() != Some(Loss::Revoked);
                    self.ticket = None;
                }
            }
        }

        // What is oldest now means nothing for a later call, which may have returned an item first.
        let (began, end) = (Instant::now(), self.calls.borrow().next_number);
        let search = Search::start(&self.store, self.needs_claims).await?;
        let reads_claims = search.reads_claims();

        let is_newcomer =
            self.ticket.is_none() && self.may_join && reads_claims && !failpoint!(RaceForItems);
        let must_wait = is_newcomer && (search.waiting > 0 || self.lost_races > 0);
        if must_wait && !self.is_polling {
            return self.join().await;
        }

        let behind = search.waiting.saturating_sub(1);
        let goal = Goal {
            items: (self.calls.borrow().waiting.len() + behind).clamp(1, BATCH),
            may_sort: !is_newcomer,
            confirms_empty: self.is_polling || !is_newcomer,
        };
        let mut found = search.find(goal).await?;
        if found.free.is_empty() && goal.confirms_empty {
            self.is_polling = false;
            return self.store.changed(found.revision, reads_claims).await;
        }
        if found.free.is_empty() || !found.is_sorted || must_wait {
            return self.join().await;
        }

        let mut redemption = match &self.ticket {
            Some(ticket) => Some(ticket.redeem(&self.store, &mut found, behind).await?),
            None => None,
        };
        let offer = |item| Offer {
            redemption: redemption.take(),
            ..Offer::new(item, reads_claims)
        };
        let offers = found.free.into_iter().map(offer).collect();
        self.hand_out(offers, end, began).await;
        Ok(())
    }

    async fn join(&mut self) -> Result<()> {
        if self.calls.borrow().count == 0 {
            return Ok(());
        }
        match Ticket::join(&self.store).await {
            Ok(ticket) => self.ticket = Some(ticket),
            Err(error) if prevents_claims(&error) || error.kind == Kind::LeaseNotFound => {
                self.may_join = false;
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Gives `offers` to the first calls before the number `end`, and waits for their claims.
    async fn hand_out(&mut self, offers: Vec<Offer>, end: u64, searched_since: Instant) {
        let (sender, mut lost_races) = mpsc::channel(1);
        self.calls.send_modify(move |calls| {
            for mut offer in offers {
                offer.lost_races = Some(sender.clone());
                drop(calls.pop_before(end).map(|call| call.send(Ok(offer))));
            }
        });

        // An earlier search would find the same items. But a caller's runtime may be blocked.
        let lost_before = take(&mut self.lost_races);
        let claims = async {
            while lost_races.recv().await.is_some() {
                self.lost_races = lost_before.saturating_add(1);
            }
        };
        let _ = timeout(patience(searched_since), claims).await;

        if self.ticket.is_none() && self.lost_races > 1 {
            sleep(CONTENTION.after(self.lost_races)).await;
        }
        self.ticket.take_if(|ticket| !ticket.guard.held());
        (self.may_join, self.is_polling) = (true, false);
    }
}

/// Waits until there has been no call for [`LINGER`]. The next one then starts a new dispatcher.
async fn retire_when_unused(calls: &SharedCalls) {
    let mut changes = calls.subscribe();
    loop {
        let unused = changes.wait_for(|it| it.count == 0);
        let next_number = unused.await.map(|it| it.next_number).ok();
        sleep(LINGER).await;

        let retire =
            |it: &mut Calls| Some(it.next_number) == next_number && it.dispatcher.take().is_some();
        if calls.send_if_modified(retire) {
            return;
        }
    }
}
