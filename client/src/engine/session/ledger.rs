//! What a client must finish before it stops: queue items to settle, and leases to revoke. The
//! ledger outlives the client while such work remains, because `main` drops its guards and clients
//! just before the process exits.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Once, Weak};
use std::time::Duration;

use tokio::sync::{OnceCell, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::task::{Obligation, SessionHandle};
use crate::background::Leaseholder;
use crate::config::options::CallOptions;
use crate::engine::channel::{Boxed, Channel, closed};
use crate::types::error::Result;
use crate::types::mutex::Mutex;

/// How often an exiting process checks whether any endpoint is still reachable.
const REACHABILITY_CHECK: Duration = Duration::from_millis(20);

/// The unfinished work of a client and its clones.
pub(crate) struct Ledger {
    channel: Channel,
    options: CallOptions,
    /// Dropped sessions are removed when another one is added. `None` once the client accepts no
    /// more.
    sessions: Mutex<Option<Vec<Weak<SessionHandle>>>>,
    /// How often the sessions were ended.
    epoch: AtomicU64,
    /// Has a receiver for each task that must complete before the sessions end.
    unsettled: watch::Sender<()>,
    /// Has a receiver for each session that has not tried to revoke its lease.
    unrevoked: watch::Sender<()>,
    /// Whether leaders must stop. Has a receiver for each leader whose work is running.
    leaders: watch::Sender<bool>,
    /// The result of [`Ledger::close`], which all its callers share.
    close_result: OnceCell<Result<()>>,
    registered: Once,
}

impl Ledger {
    pub(super) fn new(channel: Channel, options: CallOptions) -> Ledger {
        Ledger {
            channel,
            options,
            sessions: Mutex::new(Some(Vec::new())),
            epoch: AtomicU64::new(0),
            unsettled: watch::Sender::new(()),
            unrevoked: watch::Sender::new(()),
            leaders: watch::Sender::new(false),
            close_result: OnceCell::new(),
            registered: Once::new(),
        }
    }

    /// Delays the end of the sessions until the result is dropped.
    pub(crate) fn unsettled(self: &Arc<Self>) -> Obligation {
        self.obligation(&self.unsettled)
    }

    /// Delays the end of [`Ledger::close`] until the result is dropped.
    pub(super) fn unrevoked(self: &Arc<Self>) -> Obligation {
        self.obligation(&self.unrevoked)
    }

    fn obligation(self: &Arc<Self>, kind: &watch::Sender<()>) -> Obligation {
        let executor = self.channel.balancer.tasks.executor();
        self.registered
            .call_once(|| executor.register(Arc::<Self>::downgrade(self)));
        Box::new((self.clone(), kind.subscribe()))
    }

    /// # Errors
    /// `Closed`: the client has stopped while the lease was being granted.
    pub(super) fn add(&self, session: &Arc<SessionHandle>) -> Result<()> {
        let mut sessions = self.sessions.lock();
        let sessions = sessions.as_mut().ok_or_else(closed)?;
        sessions.retain(|it| it.strong_count() > 0);
        sessions.push(Arc::downgrade(session));
        Ok(())
    }

    pub(crate) fn epoch(&self) -> u64 {
        self.epoch.load(Ordering::SeqCst)
    }

    /// Becomes true when a leader must drop its work, and then this receiver.
    pub(crate) fn leader_stop_signal(&self) -> watch::Receiver<bool> {
        self.leaders.subscribe()
    }

    /// Waits until the leaders have dropped their work. An exit skips this, because it may block
    /// their runtime.
    pub(crate) async fn stop_leaders(&self) {
        self.leaders.send_replace(true);
        let _ = timeout(self.options.deadline, self.leaders.closed()).await;
    }

    /// Closes the current sessions.
    pub(crate) async fn end_sessions(&self) -> Result<()> {
        self.epoch.fetch_add(1, Ordering::SeqCst);
        self.settled().await;
        let sessions = self.sessions.lock().clone();
        close_all(sessions.unwrap_or_default()).await
    }

    /// Closes all sessions for good. It also waits for those that were dropped and are revoking
    /// their leases.
    pub(crate) async fn close(&self) -> Result<()> {
        let result = self.close_result.get_or_init(|| self.close_once()).await;
        result.clone()
    }

    async fn close_once(&self) -> Result<()> {
        self.settled().await;
        let sessions = self.sessions.lock().take();
        let revoked = close_all(sessions.unwrap_or_default()).await;
        self.unrevoked.closed().await;
        revoked
    }

    async fn settled(&self) {
        let _ = timeout(self.options.deadline, self.unsettled.closed()).await;
    }

    async fn unreachable(&self) {
        loop {
            sleep(REACHABILITY_CHECK).await;
            if !self.channel.balancer.is_reachable().await {
                return;
            }
        }
    }
}

impl Leaseholder for Ledger {
    fn exit(self: Arc<Self>) -> Boxed<'static, ()> {
        Box::pin(async move {
            tokio::select! {
                _ = self.close() => {}
                // A test usually stops its server first.
                () = self.unreachable() => {}
            }
        })
    }
}

async fn close_all(sessions: Vec<Weak<SessionHandle>>) -> Result<()> {
    let mut closing = JoinSet::new();
    for session in sessions.iter().filter_map(Weak::upgrade) {
        closing.spawn(async move { session.close_with_client().await });
    }
    closing.join_all().await.into_iter().collect()
}
