//! The watches of lock queues. All locks of a client that wait in the same queue share one watch.
//! The client keeps it for a while, so that the next lock need not start another.
//!
//! A watch always starts at the current revision. etcd sends the history before that only every 100
//! ms, which would delay every lock that changes hands often.

use std::collections::VecDeque;
use std::mem::take;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::watch::{Sender, channel};
use tokio::time::timeout;

use crate::client::Client;
use crate::engine::wait_queue::deletions::{Deletions, Log, Queue, QueueWatches};
use crate::engine::wait_queue::position::Deletion;
use crate::engine::watch::notice::Notice;
use crate::engine::watch::{OnGap, Watch};
use crate::types::error::Result;
use crate::types::key_range::KeyRange;

/// A watch without waiting locks ends after this time, or after [`UNUSED_DELETIONS`]. The second
/// limit bounds the events that each acquisition causes, no matter how many clients take turns.
const KEEP: Duration = Duration::from_secs(5);
const UNUSED_DELETIONS: usize = 8;
/// Further watches end with the locks that wait.
const MAX_KEPT: usize = 1000;

impl QueueWatches {
    /// Follows the deletions below `prefix`. Starts a watch if there is none.
    pub(super) fn follow(self: &Arc<Self>, client: &Client, prefix: &Bytes) -> Deletions {
        let queue = Queue {
            namespace: client.keys().clone(),
            prefix: prefix.clone(),
            requires_leader: client.call_options().requires_leader,
        };
        let mut queues = self.0.lock();
        if let Some(log) = queues.get(&queue) {
            return Deletions(log.clone());
        }

        let (sender, log) = channel(Log::Starting);
        let kept = queues.len() < MAX_KEPT;
        if kept {
            queues.insert(queue.clone(), log.clone());
        }
        let task = Task {
            entry: kept.then(|| Entry {
                watches: Arc::downgrade(self),
                queue,
            }),
            log: sender,
        };
        drop(queues);

        client.tasks().spawn(task.run(
            client.for_background_task(),
            KeyRange::prefix(prefix.clone()),
        ));
        Deletions(log)
    }
}

/// The place of a watch among those of the client, which is free again when this is dropped.
struct Entry {
    watches: Weak<QueueWatches>,
    queue: Queue,
}

impl Drop for Entry {
    fn drop(&mut self) {
        if let Some(watches) = self.watches.upgrade() {
            watches.0.lock().remove(&self.queue);
        }
    }
}

/// The task of one watch.
struct Task {
    /// Comes before `log`, so that it is dropped first and no lock finds a watch that has ended.
    entry: Option<Entry>,
    log: Sender<Log>,
}

impl Task {
    async fn run(self, client: Client, keys: KeyRange) {
        tokio::select! {
            ended = self.collect(&client, keys) => if let Err(error) = ended {
                self.log.send_replace(Log::Failed(error));
            },
            // The client was dropped, or the watch is not kept.
            () = self.log.closed() => {}
        }
    }

    /// Collects deletions until no lock needs them any more.
    async fn collect(&self, client: &Client, keys: KeyRange) -> Result<()> {
        let deletions = Watch {
            no_put: true,
            on_gap: OnGap::Fail,
            ..Watch::new(keys)
        };
        let watcher = client.watch_online(deletions).await?;
        self.log.send_replace(Log::Watching {
            since: watcher.lag().revision,
            latest: VecDeque::new(),
        });

        let (mut keys, mut unused) = (Vec::new(), 0);
        while unused <= UNUSED_DELETIONS {
            let notice = match timeout(KEEP, watcher.next()).await {
                Ok(notice) => notice?,
                Err(_) if self.is_used() => continue,
                Err(_) => break,
            };
            match notice {
                Some(Notice::Events {
                    revision,
                    events,
                    last,
                }) => {
                    keys.extend(events.into_iter().map(|event| event.kv.key));
                    if last {
                        let keys = take(&mut keys);
                        self.log
                            .send_modify(|log| log.add(Deletion { revision, keys }));
                        unused = if self.is_used() { 0 } else { unused + 1 };
                    }
                }
                Some(_) => {}
                None => break,
            }
        }
        Ok(())
    }

    /// Whether a lock follows the watch.
    fn is_used(&self) -> bool {
        self.log.receiver_count() > usize::from(self.entry.is_some())
    }
}
