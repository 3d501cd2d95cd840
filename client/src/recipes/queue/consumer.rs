//! One call of `claim` or `dequeue`: gets the items to try from the client's dispatcher.
//!
//! Waiting in turn must not extend a time limit. So an *overdue* call, whose limit has passed,
//! searches for itself. It returns to the dispatcher only briefly, to avoid a second race or a sort
//! of the backlog.

use std::mem::take;
use std::time::Duration;

use tokio::time::timeout;

use super::dispatcher::{Call, Offer};
use super::search::{Goal, Search};
use super::store::Store;
use crate::error::Result;
use crate::time_limit::TimeLimit;

/// How long an overdue call waits for its turn before it races again.
const OVERDUE_PATIENCE: Duration = Duration::from_millis(500);

pub(super) struct Consumer<'a> {
    store: &'a Store,
    limit: TimeLimit,
    /// A user who may not read the claims gets an error.
    needs_claims: bool,
    call: Option<Call>,
    has_lost_race: bool,
}

impl<'a> Consumer<'a> {
    pub(super) fn new(store: &'a Store, limit: TimeLimit, needs_claims: bool) -> Consumer<'a> {
        Consumer {
            store,
            limit,
            needs_claims,
            call: None,
            has_lost_race: false,
        }
    }

    /// Waits for an item to try. `None` if the queue is empty after the time limit.
    pub(super) async fn next(&mut self) -> Result<Option<Offer>> {
        let limit = self.limit;
        if !limit.has_passed() {
            tokio::select! {
                biased;
                offer = self.wait_in_turn() => return offer.map(Some),
                () = limit.passed() => {}
            }
        }

        loop {
            let goal = Goal {
                items: 1,
                may_sort: self.call.is_some(),
                confirms_empty: true,
            };
            let search = self
                .request(|| Search::start(self.store, self.needs_claims))
                .await?;
            let mut found = self.request(|| search.find(goal)).await?;
            let Some(item) = found.free.pop() else {
                return Ok(None);
            };
            if !take(&mut self.has_lost_race) && found.is_sorted {
                return Ok(Some(Offer::new(item, search.reads_claims())));
            }

            if let Ok(offer) = timeout(OVERDUE_PATIENCE, self.wait_in_turn()).await {
                return offer.map(Some);
            }
        }
    }

    /// Records that another consumer was faster.
    pub(super) fn lost_race(&mut self, offer: Offer) {
        self.has_lost_race = true;
        offer.report_lost_race();
    }

    /// Repeats `request` after transient failures. Each request has the whole overtime, so that a
    /// call fails only if the cluster does not respond, and never because others are served first.
    pub(super) async fn request<T, F: Future<Output = Result<T>>>(
        &self,
        request: impl Fn() -> F,
    ) -> Result<T> {
        self.store.repeat(self.limit, request).await
    }

    async fn wait_in_turn(&mut self) -> Result<Offer> {
        self.store.client.channel().admit()?;
        let register = || Call::register(self.store, self.needs_claims);
        self.call.get_or_insert_with(register).offer().await
    }
}
