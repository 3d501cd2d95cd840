//! One call of `claim` or `dequeue`: gets the items to try from the client's dispatcher.
//!
//! Waiting in turn must not extend a time limit. So an *overdue* call, whose limit has passed,
//! searches for itself. It returns to the dispatcher only briefly, to avoid a second race or a sort
//! of the backlog.

use std::time::Duration;

use super::dispatcher::{Call, Offer};
use super::search::{Goal, Search};
use super::store::Store;
use crate::time_limit::TimeLimit;
use crate::types::error::Result;

/// How long an overdue call waits for its turn before it races again.
const OVERDUE_PATIENCE: Duration = Duration::from_millis(500);

/// Waits for items until `take` gets one, which returns `None` if another consumer was faster. The
/// result is `None` if the queue is empty after the time limit. With `needs_claims`, a user who may
/// not read the claims gets an error.
pub(super) async fn consume<T, F: Future<Output = Result<Option<T>>>>(
    store: &Store,
    limit: TimeLimit,
    needs_claims: bool,
    take: impl Fn(Offer) -> F,
) -> Result<Option<T>> {
    let (mut call, mut has_lost_race) = (None, false);
    loop {
        let offer = if limit.has_passed() {
            let goal = Goal {
                items: 1,
                may_sort: call.is_some(),
                confirms_empty: true,
            };
            let start = || Search::start(store, needs_claims);
            let search = store.repeat(limit, start).await?;
            let mut found = store.repeat(limit, || search.find(goal)).await?;
            match found.free.pop() {
                None => return Ok(None),
                Some(item) if found.is_sorted && !has_lost_race => {
                    Some(Offer::new(item, search.reads_claims()))
                }
                Some(_) => {
                    has_lost_race = false;
                    let briefly = TimeLimit::after(OVERDUE_PATIENCE);
                    wait_in_turn(store, briefly, needs_claims, &mut call).await?
                }
            }
        } else {
            wait_in_turn(store, limit, needs_claims, &mut call).await?
        };
        let Some(offer) = offer else { continue };

        let lost_races = offer.lost_races.clone();
        if let Some(item) = take(offer).await? {
            if let Some(call) = &mut call {
                call.is_served = true;
            }
            return Ok(Some(item));
        }
        has_lost_race = true;
        let _ = lost_races.map(|it| it.try_send(()));
    }
}

/// Waits for an offer until `limit`. The `call` keeps its place between such waits.
async fn wait_in_turn(
    store: &Store,
    limit: TimeLimit,
    needs_claims: bool,
    call: &mut Option<Call>,
) -> Result<Option<Offer>> {
    store.client.channel().admit()?;
    let call = call.get_or_insert_with(|| Call::register(store, needs_claims));
    tokio::select! {
        biased;
        offer = call.offer() => offer.map(Some),
        error = store.session_source.failed() => Err(error),
        () = limit.passed() => Ok(None),
    }
}
