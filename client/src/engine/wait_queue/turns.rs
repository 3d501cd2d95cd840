//! Lets only a client's oldest waiter follow the queue of a semaphore.
//!
//! Every task has its own key, so requests are served in order across clients. But no entry gets a
//! permit before an older one does. So the later tasks of a client sleep, and each inherits the
//! [`View`] of the one before.

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::sync::Notify;

use super::position::Front;
use crate::engine::channel::Boxed;
use crate::types::error::Result;
use crate::types::mutex::Mutex;

/// What a waiter knows of its queue.
pub(crate) enum View {
    /// All older entries.
    Near(Front),
    /// The queue is long. It watches as many entries directly ahead as it has permits.
    Far {
        create_revision: i64,
        permits: usize,
        any_deleted: Boxed<'static, Result<()>>,
    },
}

/// The acquisitions of one semaphore that a client has in progress.
#[derive(Default)]
pub(crate) struct Waiters {
    /// Includes those whose keys do not exist yet.
    count: usize,
    /// By the create revision and the lease of their keys. A restore may repeat a revision.
    queued: BTreeMap<(i64, i64), Arc<Notify>>,
    view: Option<View>,
}

/// One acquisition. Dropping it passes the turn on.
pub(crate) struct Turn {
    waiters: Arc<Mutex<Waiters>>,
    /// No other acquisition was in progress when it began.
    pub(crate) is_alone: bool,
    place: (i64, i64),
    pub(crate) view: Option<View>,
}

impl Turn {
    pub(crate) fn new(waiters: &Arc<Mutex<Waiters>>) -> Turn {
        let count = &mut waiters.lock().count;
        *count += 1;
        Turn {
            waiters: waiters.clone(),
            is_alone: *count == 1,
            place: (0, 0),
            view: None,
        }
    }

    /// Waits until the client has no older waiter, and inherits what that one knew.
    pub(crate) async fn wait(&mut self, place: (i64, i64)) {
        self.place = place;
        let woken = self.waiters.lock().queued.entry(place).or_default().clone();
        while self.waiters.lock().queued.range(..place).next().is_some() {
            woken.notified().await;
        }
        self.view = self.waiters.lock().view.take().or(self.view.take());
    }

    /// Whether the client has other acquisitions in progress.
    pub(crate) fn is_shared(&self) -> bool {
        self.waiters.lock().count > 1
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let mut waiters = self.waiters.lock();
        waiters.count -= 1;
        let view = self.view.take().or(waiters.view.take());
        waiters.view = view.filter(|_| waiters.count > 0);

        waiters.queued.remove(&self.place);
        if let Some(next) = waiters.queued.values().next() {
            next.notify_one();
        }
    }
}
