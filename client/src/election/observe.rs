//! Observes an election: reports every change of the leader, and when there is none.

use std::collections::{HashMap, VecDeque};

use bytes::Bytes;
use keystead_proto::mvccpb::KeyValue;

use super::Election;
use crate::client::Client;
use crate::engine::watch::Watch;
use crate::engine::watch::notice::{Event, EventKind, Notice};
use crate::lock::queue;
use crate::types::error::Result;
use crate::types::key_range::KeyRange;
use crate::watch::Watcher;

/// What an observer reports.
#[derive(Clone, Debug, PartialEq)]
pub enum LeaderEvent {
    /// The leader's key with its latest proclaimed value. The term is the key's create revision.
    Leader(KeyValue),
    /// There is no leader.
    NoLeader,
    /// The connection was lost, so the last reported leader may be outdated. After reconnecting,
    /// the current one is reported.
    Disconnected,
}

/// Reports the leader of an election. It reconnects by itself, and ends when it is dropped.
#[must_use = "an observer does nothing until `next` is awaited"]
pub struct Observer {
    client: Client,
    keys: KeyRange,
    /// Watches the candidates, beginning with the current ones. `None` before the first call and
    /// after an error.
    watcher: Option<Watcher>,
    /// The candidates by key, up to the last notice of `watcher`.
    candidates: HashMap<Bytes, KeyValue>,
    /// Events that were not returned yet, at most those of one notice.
    events: VecDeque<LeaderEvent>,
    /// The latest event, to skip repetitions.
    latest: Option<LeaderEvent>,
}

debug_fields!(Observer, |it| keys: it.keys);

impl Election {
    /// Reports the current leader, and then every change: each proclaimed value, each new leader,
    /// and when there is none. Changes within a compacted part of the history are not reported.
    pub fn observe(&self) -> Observer {
        Observer {
            client: self.client.clone(),
            keys: KeyRange::prefix(queue(&self.name)),
            watcher: None,
            candidates: HashMap::new(),
            events: VecDeque::new(),
            latest: None,
        }
    }
}

impl Observer {
    /// Waits for the next event. No event is lost when the future is dropped.
    ///
    /// # Errors
    /// Errors that are not transient, such as `PermissionDenied` or `Closed`. The next call starts
    /// again with the current leader.
    pub async fn next(&mut self) -> Result<LeaderEvent> {
        loop {
            if let Some(event) = self.events.pop_front() {
                return Ok(event);
            }
            match self.notice().await {
                Ok(Some(notice)) => self.handle(notice),
                // The watch has ended. The next one begins with the current candidates.
                Ok(None) => self.watcher = None,
                Err(error) => {
                    self.watcher = None;
                    return Err(error);
                }
            }
        }
    }

    async fn notice(&mut self) -> Result<Option<Notice>> {
        let watcher = match &mut self.watcher {
            Some(watcher) => watcher,
            none => {
                let state_and_changes = Watch {
                    state_first: true,
                    ..Watch::new(self.keys.clone())
                };
                none.insert(self.client.watch(state_and_changes).await?)
            }
        };
        watcher.next().await
    }

    fn handle(&mut self, notice: Notice) {
        match notice {
            Notice::Events { events, last, .. } | Notice::Diff { events, last, .. } => {
                events.into_iter().for_each(|event| self.apply(event));
                // Report a transaction's changes together.
                if last {
                    self.check_leader();
                }
            }
            Notice::Reset {
                page, kvs, last, ..
            } => {
                if page == 0 {
                    self.candidates.clear();
                }
                let kvs = kvs.into_iter().map(|kv| (kv.key.clone(), kv));
                self.candidates.extend(kvs);
                if last {
                    self.check_leader();
                }
            }
            Notice::Disconnected { .. } => self.report(LeaderEvent::Disconnected),
            Notice::Resumed { .. } => self.check_leader(),
            Notice::Progress { .. } => {}
        }
    }

    fn apply(&mut self, event: Event) {
        match event.kind {
            EventKind::Put => self.candidates.insert(event.kv.key.clone(), event.kv),
            EventKind::Delete => self.candidates.remove(&event.kv.key),
        };
    }

    fn check_leader(&mut self) {
        let first = self.candidates.values().min_by_key(|kv| kv.create_revision);
        self.report(first.map_or(LeaderEvent::NoLeader, |kv| LeaderEvent::Leader(kv.clone())));
    }

    fn report(&mut self, event: LeaderEvent) {
        if self.latest.as_ref() != Some(&event) {
            self.latest = Some(event.clone());
            self.events.push_back(event);
        }
    }
}
