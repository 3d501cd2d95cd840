//! The gRPC stream that all watches of a client share, and the handle through which watchers reach
//! its task. The task (`watch_stream.rs`, with its health checks in `health.rs`) never waits for a
//! slow watcher.
//!
//! A cache needs progress without delay, so its watch gets a dedicated stream
//! (`StreamHandles::dedicated`).
//!
//! The task runs while there are watches. Watchers notify it by queueing their feeds, each at most
//! once.

mod health;
mod open_stream;
mod progress_order;
mod requested_progress;
mod watch_stream;

use std::sync::{Arc, Weak};
use std::time::Duration;

use keystead_proto::etcdserverpb::WatchCreateRequest;
use tokio::sync::Notify;

pub(crate) use self::progress_order::responses_follow_events;
use self::watch_stream::WatchStream;
use super::feed::{Feed, Settings};
use crate::config::options::CallOptions;
use crate::config::settings;
use crate::engine::channel::{Channel, closed};
use crate::types::deadline::capped;
use crate::types::error::Result;
use crate::types::mutex::Mutex;

/// When a silent stream is checked. Each time grows by the connection's grace.
#[derive(Clone, Copy)]
pub(super) struct HealthTimeouts {
    /// After this long without any data the client asks the server for progress.
    pub silence: Duration,
    /// How long the progress request may go unanswered before a linearizable read checks whether
    /// the stream hangs.
    pub progress: Duration,
}

/// The watch streams of a client: one that requires a leader and one that does not, because that
/// choice holds for a whole stream, and the dedicated streams.
pub(crate) struct StreamHandles {
    leader_required: Arc<StreamHandle>,
    leader_optional: Arc<StreamHandle>,
    /// For the keys of lock holders, whose events must not wait behind the application's own
    /// watches or fail with them.
    holders: Arc<StreamHandle>,
    dedicated: Mutex<Vec<Weak<StreamHandle>>>,
}

impl StreamHandles {
    pub(crate) fn new(channel: &Channel, options: &settings::Settings) -> StreamHandles {
        let handle = |requires_leader| {
            let call = CallOptions {
                requires_leader,
                deadline: capped(options.call.deadline),
            };
            let timeouts = HealthTimeouts {
                silence: capped(options.keepalive_interval),
                progress: capped(options.keepalive_timeout),
            };
            Arc::new(StreamHandle::new(channel.clone(), call, timeouts, false))
        };
        StreamHandles {
            leader_required: handle(true),
            leader_optional: handle(false),
            holders: handle(true),
            dedicated: Mutex::default(),
        }
    }

    pub(crate) fn get(&self, requires_leader: bool) -> Arc<StreamHandle> {
        let handle = if requires_leader {
            &self.leader_required
        } else {
            &self.leader_optional
        };
        handle.clone()
    }

    pub(crate) fn of_holders(&self) -> Arc<StreamHandle> {
        self.holders.clone()
    }

    /// A stream for a single watch.
    pub(crate) fn dedicated(&self, requires_leader: bool) -> Arc<StreamHandle> {
        let StreamHandle {
            channel,
            call,
            timeouts,
            ..
        } = &*self.get(requires_leader);
        let handle = Arc::new(StreamHandle::new(channel.clone(), *call, *timeouts, true));
        let mut dedicated = self.dedicated.lock();
        dedicated.retain(|handle| handle.strong_count() > 0);
        dedicated.push(Arc::downgrade(&handle));
        handle
    }

    /// Ends every watch.
    pub(crate) fn close(&self) {
        self.leader_required.close();
        self.leader_optional.close();
        self.holders.close();
        for handle in self.dedicated.lock().drain(..) {
            if let Some(handle) = handle.upgrade() {
                handle.close();
            }
        }
    }
}

/// The watchers' handle to the task of one stream.
pub(crate) struct StreamHandle {
    channel: Channel,
    call: CallOptions,
    timeouts: HealthTimeouts,
    /// The stream has a single watch and never gets another, so a progress response cannot belong
    /// to a request from before the watch began.
    dedicated: bool,
    registry: Mutex<Registry>,
    changed: Notify,
    /// The server must be asked for progress.
    progress_requested: Notify,
}

#[derive(Default)]
struct Registry {
    /// Changed feeds that the task must examine.
    changed_feeds: Vec<Arc<Feed>>,
    newest_feed: u64,
    running: bool,
    closed: bool,
}

impl StreamHandle {
    fn new(
        channel: Channel,
        call: CallOptions,
        timeouts: HealthTimeouts,
        dedicated: bool,
    ) -> StreamHandle {
        StreamHandle {
            channel,
            call,
            timeouts,
            dedicated,
            registry: Mutex::default(),
            changed: Notify::new(),
            progress_requested: Notify::new(),
        }
    }

    /// Adds a watch. Starts the task if it is not running.
    ///
    /// # Errors
    /// `Closed`: the client was closed.
    pub(crate) fn add(
        self: &Arc<Self>,
        request: WatchCreateRequest,
        settings: Settings,
        state_first: bool,
    ) -> Result<Arc<Feed>> {
        self.channel.admit()?;
        let mut registry = self.registry.lock();
        if registry.closed {
            return Err(closed());
        }
        registry.newest_feed += 1;
        let feed = Arc::new(Feed::new(
            registry.newest_feed,
            request,
            settings,
            state_first,
        ));
        drop(registry);
        self.notify(&feed);
        Ok(feed)
    }

    /// Tells the task that the watcher changed `feed`. Never waits. Starts the task if the feed
    /// needs one: a refused login ends the task, but not the watch of a cache.
    pub(crate) fn notify(self: &Arc<Self>, feed: &Arc<Feed>) {
        if !feed.mark_queued() {
            return;
        }

        let needs_task = !feed.has_ended();
        let mut registry = self.registry.lock();
        registry.changed_feeds.push(feed.clone());
        let starts = needs_task && !std::mem::replace(&mut registry.running, true);
        drop(registry);
        if starts {
            self.channel
                .balancer
                .tasks
                .spawn(WatchStream::new(self.clone()).run());
        }
        self.changed.notify_one();
    }

    /// Asks the server for progress, once the watch of a dedicated stream is created. Has no effect
    /// on a shared stream. Never waits.
    pub(crate) fn request_progress(&self) {
        if self.dedicated {
            self.progress_requested.notify_one();
        }
    }

    fn close(&self) {
        self.registry.lock().closed = true;
        self.changed.notify_one();
    }
}
