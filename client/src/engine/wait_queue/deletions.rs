//! The deletions that the watches of a client's lock queues have reported. `lock::queue_watch`
//! writes them, and waiting locks read them.

use std::collections::{HashMap, VecDeque};

use bytes::Bytes;
use tokio::sync::watch::Receiver;

use super::position::{Deletion, Front};
use crate::types::error::{Error, Result, lacks_history};
use crate::types::mutex::Mutex;
use crate::types::namespace::Namespace;

/// The deletions to remember. A lock that misses one reads the queue again.
const MAX_DELETIONS: usize = 64;

/// The watches of a client's queues.
#[derive(Default)]
pub(crate) struct QueueWatches(pub(crate) Mutex<HashMap<Queue, Receiver<Log>>>);

#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct Queue {
    pub(crate) namespace: Namespace,
    pub(crate) prefix: Bytes,
    pub(crate) requires_leader: bool,
}

/// What a watch has reported.
pub(crate) enum Log {
    /// The server has not created it yet.
    Starting,
    /// `latest` holds all deletions after the revision `since`.
    Watching {
        since: i64,
        latest: VecDeque<Deletion>,
    },
    Failed(Error),
}

/// Reports a queue's deletions to one lock.
pub(crate) struct Deletions(pub(crate) Receiver<Log>);

impl Deletions {
    /// Waits for the next deletion and applies it. Returns false if the queue must be read again.
    ///
    /// # Errors
    /// The watch could not be created, or has ended.
    pub(crate) async fn next(&mut self, front: &mut Front) -> Result<bool> {
        let revision = front.revision;
        // An error means that the watch ended because no lock seemed to need it.
        let Ok(log) = self.0.wait_for(|log| log.has_news(revision)).await else {
            return Ok(false);
        };

        match &*log {
            Log::Watching { since, latest } if *since <= revision => {
                let later = latest.iter().filter(|it| it.revision > revision);
                later.for_each(|it| front.apply(it));
                Ok(true)
            }
            Log::Failed(error) if !lacks_history(error) => Err(error.clone()),
            // Some deletions are missing, but the keys that are left tell as much.
            _ => Ok(false),
        }
    }
}

impl Log {
    /// Whether there is more to learn for a lock that knows the queue at `revision`.
    fn has_news(&self, revision: i64) -> bool {
        match self {
            Log::Starting => false,
            Log::Watching { since, latest } => {
                *since > revision || latest.back().is_some_and(|last| last.revision > revision)
            }
            Log::Failed(_) => true,
        }
    }

    pub(crate) fn add(&mut self, deletion: Deletion) {
        if let Log::Watching { since, latest } = self {
            latest.push_back(deletion);
            if latest.len() > MAX_DELETIONS
                && let Some(forgotten) = latest.pop_front()
            {
                *since = forgotten.revision;
            }
        }
    }
}
