//! Lets only a client's oldest waiter follow the queue of a semaphore.
//!
//! Every task has its own key, so requests are served in order across clients. But no entry gets a
//! permit before an older one does. So the later tasks of a client sleep, and each inherits the
//! [`Front`] or the watches of the one before.

use std::collections::BTreeMap;
use std::mem::take;
use std::sync::Arc;

use tokio::sync::Notify;

use super::position::Front;
use crate::channel::Boxed;
use crate::error::Result;
use crate::mutex::Mutex;

/// The acquisitions of one semaphore that a client has in progress.
#[derive(Default)]
pub(crate) struct Turns(Mutex<Waiters>);

#[derive(Default)]
struct Waiters {
    /// Includes those whose keys do not exist yet.
    count: usize,
    /// By the create revision and the lease of their keys. A restore may repeat a revision.
    queued: BTreeMap<(i64, i64), Arc<Notify>>,
    front: Front,
    watches: Option<Watches>,
}

/// The watches of a waiter far back in the queue, on as many older entries as it has permits.
pub(crate) struct Watches {
    pub(crate) create_revision: i64,
    pub(crate) permits: usize,
    pub(crate) any_deleted: Boxed<'static, Result<()>>,
}

/// One acquisition. Dropping it passes the turn on.
pub(crate) struct Turn {
    turns: Arc<Turns>,
    /// No other acquisition was in progress when it began.
    pub(crate) is_alone: bool,
    place: Option<(i64, i64)>,
    pub(crate) front: Front,
    pub(crate) watches: Option<Watches>,
}

impl Turn {
    pub(crate) fn new(turns: Arc<Turns>) -> Turn {
        let mut waiters = turns.0.lock();
        waiters.count += 1;
        let is_alone = waiters.count == 1;
        drop(waiters);

        Turn {
            turns,
            is_alone,
            place: None,
            front: Front::default(),
            watches: None,
        }
    }

    /// Waits until the client has no older waiter, and inherits what that one knew.
    pub(crate) async fn wait(&mut self, create_revision: i64, lease: i64) {
        let place = *self.place.insert((create_revision, lease));
        let woken = self.turns.0.lock().queued.entry(place).or_default().clone();
        while self.turns.0.lock().queued.range(..place).next().is_some() {
            woken.notified().await;
        }

        let mut waiters = self.turns.0.lock();
        self.watches = waiters.watches.take();
        if waiters.front.revision > self.front.revision {
            self.front = take(&mut waiters.front);
        }
    }

    /// Waits for the watches. They stay open for the next waiter if this one gives up.
    pub(crate) async fn any_deleted(&mut self) -> Result<()> {
        let Some(watches) = &mut self.watches else {
            return Ok(());
        };
        let deleted = watches.any_deleted.as_mut().await;
        self.watches = None;
        deleted
    }

    /// Whether other acquisitions may inherit the front.
    pub(crate) fn is_shared(&self) -> bool {
        self.turns.0.lock().count > 1
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let mut waiters = self.turns.0.lock();
        waiters.count -= 1;
        waiters.watches = self.watches.take().or(waiters.watches.take());
        if waiters.count == 0 {
            *waiters = Waiters::default();
        } else if self.front.revision > waiters.front.revision {
            waiters.front = take(&mut self.front);
        }

        if let Some(place) = self.place {
            waiters.queued.remove(&place);
        }
        if let Some(next) = waiters.queued.values().next() {
            next.notify_one();
        }
    }
}
