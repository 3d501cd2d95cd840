//! The work queues on which a client's last wait was in vain. Consumers that poll such a queue stay out of its line, so
//! that an idle application adds nothing to the store's history. They also continue to observe a stalled consumer, which
//! may take longer than one call.

use std::collections::HashMap;

use bytes::Bytes;
use tokio::time::Instant;

use crate::mutex::Mutex;

/// Beyond this number all are forgotten, which costs each queue two writes.
const MAX_QUEUES: usize = 10_000;

/// The queues, each identified by one of its keys with the namespace.
#[derive(Default)]
pub(crate) struct IdleQueues(Mutex<HashMap<Bytes, Option<Suspect>>>);

/// A consumer that was first in the line while an item was free.
#[derive(Clone, Copy)]
pub(crate) struct Suspect {
    /// The create revision of its ticket.
    pub(crate) ticket: i64,
    pub(crate) since: Instant,
}

impl IdleQueues {
    pub(crate) fn contains(&self, queue: &Bytes) -> bool {
        self.0.lock().contains_key(queue)
    }

    pub(crate) fn suspect(&self, queue: &Bytes) -> Option<Suspect> {
        *self.0.lock().get(queue)?
    }

    pub(crate) fn insert(&self, queue: Bytes, suspect: Option<Suspect>) {
        let mut queues = self.0.lock();
        if queues.len() > MAX_QUEUES {
            queues.clear();
        }
        queues.insert(queue, suspect);
    }

    pub(crate) fn remove(&self, queue: &Bytes) {
        self.0.lock().remove(queue);
    }
}
