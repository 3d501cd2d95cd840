//! The task of a cache. It receives notices from the watch and applies them to the cache's keys, a
//! whole revision or a whole state at a time. It ends with the watch.

use std::sync::Arc;

use tonic::Code;

use super::contents::{Contents, Keys, detached_copy};
use crate::engine::channel::closed;
use crate::engine::watch::notice::{Event, Notice, ResetCause};
use crate::types::error::{Error, Kind, Result, is_refusal};
use crate::watch::Watcher;

/// The watch of a cache, and the keys that it keeps up to date.
pub(super) struct Reflector {
    watcher: Watcher,
    contents: Contents,
    max_bytes: usize,
}

/// Pages of a state, or events of a revision, that are not complete yet.
#[derive(Default)]
struct Incomplete {
    state: Keys,
    events: Vec<Event>,
    events_bytes: usize,
}

/// Ends the cache with its task, so that it never serves keys that nothing updates.
struct Running(Arc<Reflector>);

impl Drop for Running {
    fn drop(&mut self) {
        self.0.contents.end(closed());
    }
}

impl Reflector {
    /// Starts with no keys. `watcher` must begin with the state.
    pub(super) fn new(watcher: Watcher, max_bytes: usize) -> Arc<Reflector> {
        Arc::new(Reflector {
            watcher,
            contents: Contents::default(),
            max_bytes,
        })
    }

    pub(super) fn watcher(&self) -> &Watcher {
        &self.watcher
    }

    pub(super) fn contents(&self) -> &Contents {
        &self.contents
    }

    /// Runs until the watch ends or the keys exceed the size limit. Dropping the future ends the
    /// cache.
    pub(super) fn run(self: Arc<Self>) -> impl Future<Output = ()> {
        let running = Running(self);
        async move { running.0.follow().await }
    }

    async fn follow(&self) {
        let mut incomplete = Incomplete::default();
        let error = loop {
            let applied = match self.watcher.next().await {
                Ok(Some(notice)) => self.take(notice, &mut incomplete),
                Ok(None) => return,
                Err(error) => Err(error),
            };
            if let Err(error) = applied {
                break error;
            }
        };
        if error.kind != Kind::Closed {
            let keys = &self.watcher.watch().keys.key;
            tracing::warn!(?keys, %error, "a cache stopped with an error");
        }
        self.watcher.cancel();
        self.contents.end(error);
    }

    /// # Errors
    /// `TooLarge`: the keys exceed the size limit.
    fn take(&self, notice: Notice, incomplete: &mut Incomplete) -> Result<()> {
        match notice {
            Notice::Reset {
                cause,
                revision,
                page,
                kvs,
                last,
            } => {
                if page == 0 {
                    *incomplete = Incomplete::default();
                }
                kvs.into_iter()
                    .for_each(|kv| drop(incomplete.state.put(detached_copy(kv))));
                self.check_size(incomplete.state.bytes())?;
                if last {
                    let restored = cause == ResetCause::Restored;
                    let state = std::mem::take(&mut incomplete.state);
                    self.contents.replace(state, revision, restored);
                }
            }
            Notice::Events {
                revision,
                events,
                last,
            }
            | Notice::Diff {
                revision,
                events,
                last,
                ..
            } => {
                let bytes: usize = events.iter().map(Event::size_bytes).sum();
                incomplete.events_bytes += bytes;
                incomplete.events.extend(events);
                self.check_size(incomplete.events_bytes)?;
                if last {
                    incomplete.events_bytes = 0;
                    let events = std::mem::take(&mut incomplete.events);
                    self.check_size(self.contents.apply(events, revision))?;
                }
            }
            Notice::Progress { revision } => self.contents.progress(revision),
            Notice::Resumed { .. } => self.contents.set_interruption(None),
            Notice::Disconnected { error } => self.interrupt(error),
        }
        Ok(())
    }

    /// A refusal lasts until an operator intervenes, so it is logged once.
    fn interrupt(&self, error: Error) {
        if is_refusal(&error)
            && !self
                .contents
                .interruption()
                .is_some_and(|it| is_refusal(&it))
        {
            let keys = &self.watcher.watch().keys.key;
            mistake!(?keys, %error, "a cache or resolver is stale, because the server refuses it; retrying");
        }
        self.contents.set_interruption(Some(error));
    }

    fn check_size(&self, bytes: usize) -> Result<()> {
        if bytes <= self.max_bytes {
            return Ok(());
        }
        let message = format!(
            "the keys exceed the cache's limit of {} bytes",
            self.max_bytes
        );
        Err(Error::local(
            Kind::TooLarge,
            Code::ResourceExhausted,
            message,
        ))
    }
}
