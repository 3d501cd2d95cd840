//! Waits for items on behalf of all of a client's calls on one queue, and offers them in order.
//!
//! The dispatcher is a background task that runs while there are calls. A client that is alone
//! takes the oldest items directly. It joins the line if others wait there, if it has lost a race,
//! or if the queue is empty. One that polls an idle queue stays outside, where it writes nothing.

use std::collections::BTreeMap;
use std::mem::take;
use std::sync::Arc;

use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep, timeout};

use super::layout::ItemRef;
use super::line::{BATCH, Ticket, Turn, patience};
use super::search::{Goal, Search};
use super::store::{Redemption, Store, prevents_claims};
use crate::backoff::CONTENTION;
use crate::channel::closed;
use crate::error::{Error, Kind, Result};
use crate::lease::session_source::SessionSource;
use crate::session_state::Loss;

/// An item that a call should try to claim. The dispatcher searches again once it is dropped.
pub(super) struct Offer {
    pub(super) item: ItemRef,
    pub(super) reads_claims: bool,
    pub(super) redemption: Option<Redemption>,
    lost_races: Option<mpsc::Sender<()>>,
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

    pub(super) fn report_lost_race(self) {
        if let Some(lost_races) = self.lost_races {
            let _ = lost_races.try_send(());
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

impl Calls {
    /// Takes the first call that still waits, if its number is below `end`.
    fn pop_before(&mut self, end: u64) -> Option<oneshot::Sender<Result<Offer>>> {
        let pop = || {
            Some(
                self.waiting
                    .first_entry()
                    .filter(|it| *it.key() < end)?
                    .remove(),
            )
        };
        std::iter::from_fn(pop).find(|call| !call.is_closed())
    }
}

/// A call's place among those of its client.
pub(super) struct Call {
    calls: Arc<watch::Sender<Calls>>,
    number: u64,
}

impl Call {
    /// The first call starts the dispatcher. Calls that need the claims have their own, because they
    /// fail where the others continue.
    pub(super) fn register(store: &Store, needs_claims: bool) -> Call {
        let key = [&store.layout.line()[..], &[needs_claims.into()]].concat();
        let calls: Arc<watch::Sender<Calls>> = store.client.shared_state(key.into());
        let mut number = 0;
        calls.send_modify(|it| {
            number = it.next_number;
            it.next_number += 1;
            it.count += 1;
            it.dispatcher.get_or_insert_with(|| {
                let task = dispatch(store.clone(), calls.clone(), needs_claims);
                store
                    .client
                    .tasks()
                    .spawn_to_completion(task)
                    .abort_handle()
            });
        });
        Call { calls, number }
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
            if let Some(dispatcher) = it.dispatcher.take_if(|_| it.count == 0) {
                dispatcher.abort();
            }
        });
    }
}

/// Runs until the last call aborts it.
async fn dispatch(mut store: Store, calls: Arc<watch::Sender<Calls>>, needs_claims: bool) {
    // The deadline and the session of the first call are not those of the others.
    store.client = store
        .client
        .with_options(store.client.connect_options().call);
    if let SessionSource::Own(_) = store.session_source {
        store.session_source = SessionSource::default();
    }

    loop {
        let dispatcher = Dispatcher {
            store: &store,
            calls: &calls,
            needs_claims,
            ticket: None,
            may_join: true,
            is_polling: calls.borrow().was_in_vain,
            lost_races: 0,
        };
        let error = dispatcher.run().await;

        // The cause may be the first call's TTL. Any other cause fails the calls one by one.
        calls.send_modify(|it| drop(it.pop_before(u64::MAX).map(|call| call.send(Err(error)))));
        store.session_source = SessionSource::default();
    }
}

struct Dispatcher<'a> {
    store: &'a Store,
    calls: &'a watch::Sender<Calls>,
    needs_claims: bool,
    ticket: Option<Ticket<'a>>,
    /// False if it cannot get a ticket before its next items.
    may_join: bool,
    /// The client's last call was in vain, and the queue has not changed during this one.
    is_polling: bool,
    /// The rounds of offers in a row in which another client was faster.
    lost_races: u32,
}

impl Dispatcher<'_> {
    async fn run(mut self) -> Error {
        let mut changes = self.calls.subscribe();
        loop {
            drop(changes.wait_for(|it| !it.waiting.is_empty()).await);
            if let Err(error) = Box::pin(self.step()).await {
                return error;
            }
        }
    }

    /// Offers items, joins the line, or waits for a change of the queue.
    async fn step(&mut self) -> Result<()> {
        if let Some(ticket) = &self.ticket {
            match ticket.turn(self.is_polling).await? {
                Turn::First => {}
                Turn::Offered(item) => {
                    let mut offer = Offer::new(item, true);
                    offer.redemption = Some(ticket.redeem(&[], 0).await?);
                    self.hand_out(vec![offer], u64::MAX, Instant::now()).await;
                    return Ok(());
                }
                Turn::Gone => {
                    // A client that is closing must not start another session.
                    self.may_join = ticket.loss() != Some(Loss::Revoked);
                    self.ticket = None;
                }
            }
        }

        // What is oldest now means nothing for a later call, which may have returned an item first.
        let (store, began, end) = (self.store, Instant::now(), self.calls.borrow().next_number);
        let search = store
            .retry(|| Search::start(store, self.needs_claims))
            .await?;
        let reads_claims = search.reads_claims();
        let is_newcomer =
            self.ticket.is_none() && self.may_join && reads_claims && !failpoint!(RaceForItems);
        let must_wait = is_newcomer && (search.waiting > 0 || self.lost_races > 0);
        if must_wait && !self.is_polling {
            return self.join().await;
        }

        let behind = self
            .ticket
            .as_ref()
            .map_or(0, |_| search.waiting.saturating_sub(1));
        let items = (self.calls.borrow().waiting.len() + behind).clamp(1, BATCH);
        let goal = Goal {
            items,
            may_sort: !is_newcomer,
            confirms_empty: self.is_polling || !is_newcomer,
        };
        let mut found = store.retry(|| search.find(goal)).await?;
        if found.free.is_empty() && (take(&mut self.is_polling) || !is_newcomer) {
            return store
                .retry(|| store.changed(found.revision, reads_claims))
                .await;
        }
        if found.free.is_empty() || !found.is_sorted || must_wait {
            return self.join().await;
        }

        // Each client in the line gets one item before this one gets a second.
        let mut redemption = None;
        if let Some(ticket) = &self.ticket {
            let spare = &found.free[1..found.free.len().min(behind + 1)];
            let redeemed = store.retry(|| ticket.redeem(spare, found.revision)).await?;
            found.free.drain(1..=redeemed.offers.len());
            redemption = Some(redeemed);
        }
        let offer = |item| Offer {
            redemption: redemption.take(),
            ..Offer::new(item, reads_claims)
        };
        self.hand_out(found.free.into_iter().map(offer).collect(), end, began)
            .await;
        Ok(())
    }

    async fn join(&mut self) -> Result<()> {
        let store = self.store;
        match store.retry(|| Ticket::join(store)).await {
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
            for (offer, call) in offers
                .into_iter()
                .zip(std::iter::from_fn(|| calls.pop_before(end)))
            {
                let lost_races = Some(sender.clone());
                let _ = call.send(Ok(Offer {
                    lost_races,
                    ..offer
                }));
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
        self.ticket.take_if(|ticket| ticket.loss().is_some());
        (self.may_join, self.is_polling) = (true, false);
    }
}
