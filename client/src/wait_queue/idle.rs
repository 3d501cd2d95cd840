//! The work queues on which a client's last wait was in vain. Consumers that poll such a queue stay out of its line, so
//! that an idle application adds nothing to the store's history.

use std::collections::HashSet;

use bytes::Bytes;

use crate::mutex::Mutex;

/// Beyond this number all are forgotten, which costs each queue two writes.
const MAX_QUEUES: usize = 10_000;

/// The queues, each identified by one of its keys with the namespace.
#[derive(Default)]
pub(crate) struct IdleQueues(Mutex<HashSet<Bytes>>);

impl IdleQueues {
    pub(crate) fn contains(&self, queue: &Bytes) -> bool {
        self.0.lock().contains(queue)
    }

    pub(crate) fn insert(&self, queue: Bytes) {
        let mut queues = self.0.lock();
        if queues.len() > MAX_QUEUES {
            queues.clear();
        }
        queues.insert(queue);
    }

    pub(crate) fn remove(&self, queue: &Bytes) {
        self.0.lock().remove(queue);
    }
}
