//! The shared state and the task of a session. Guards, jobs and users hold references to it. When
//! the last reference is dropped, the task revokes the lease.

use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use keystead_proto::etcdserverpb::LeaseRevokeRequest;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};
use tonic::Code;

use super::lease_validity::LeaseValidity;
use super::names::Names;
use super::renewal::KeepaliveGuard;
use super::slots::Slots;
use crate::background::Tasks;
use crate::config::options::CallOptions;
use crate::engine::channel::{Channel, closed, rpc};
use crate::types::backoff::ATTEMPTS;
use crate::types::deadline;
use crate::types::error::{Error, Kind, Outcome, Result, is_transient};
use crate::types::session_state::Loss;

/// An acquisition or a release that runs in the session's task.
type Job = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Makes a client that stops wait until this is dropped.
pub(crate) type Obligation = Box<dyn Send + Sync>;

/// The state shared by all users of a session.
pub(crate) struct SessionHandle {
    validity: Arc<LeaseValidity>,
    names: Names,
    slots: Slots,
    /// Sends orders to the task. There is at most one for each acquisition and each guard, which
    /// bounds the queue.
    orders: UnboundedSender<Order>,
    /// The session was closed by this process.
    closed: AtomicBool,
    /// It was closed because its client is closing.
    closed_with_client: AtomicBool,
    /// Closing the client does not revoke the lease.
    expires_on_close: AtomicBool,
    /// The task has nothing left to revoke.
    released: Arc<AtomicBool>,
}

enum Order {
    Run(Job),
    Close(oneshot::Sender<Result<()>>),
}

impl SessionHandle {
    /// Starts the task of a session. `client` is alive as long as the client is.
    pub(crate) fn new(
        validity: Arc<LeaseValidity>,
        keepalive: KeepaliveGuard,
        channel: &Channel,
        options: CallOptions,
        client: Weak<()>,
        unrevoked: Obligation,
    ) -> Arc<SessionHandle> {
        let (orders, receiver) = unbounded_channel();
        let released = Arc::new(AtomicBool::new(false));
        let task = Task {
            validity: validity.clone(),
            channel: channel.clone(),
            unrevoked: Some(unrevoked),
            options,
            revoke_failed: false,
            released: released.clone(),
            client: Some(client),
        };

        channel.balancer.tasks.spawn(async move {
            task.run(receiver).await;
            drop(keepalive);
        });

        Arc::new(SessionHandle {
            slots: Slots::new(validity.lease()),
            validity,
            names: Names::default(),
            orders,
            closed: AtomicBool::new(false),
            closed_with_client: AtomicBool::new(false),
            expires_on_close: AtomicBool::new(false),
            released,
        })
    }

    pub(crate) fn validity(&self) -> &LeaseValidity {
        &self.validity
    }

    /// The names of the session's keys.
    pub(crate) fn names(&self) -> &Names {
        &self.names
    }

    pub(crate) fn slots(&self) -> &Slots {
        &self.slots
    }

    /// Runs `job` in the background until it completes, even if its caller has gone. The job must
    /// hold a reference to the session for as long as it needs it. Never blocks. After a shutdown
    /// the job does not run, and the lease's end deletes the keys instead.
    pub(crate) fn run(&self, job: impl Future<Output = ()> + Send + 'static) {
        let _ = self
            .orders
            .send(Order::Run(Box::pin(Tasks::background(job))));
    }

    /// # Errors
    /// `LeaseNotFound`: the session is lost.
    pub(crate) fn usable(&self) -> Result<()> {
        self.validity
            .state()
            .loss()
            .map_or(Ok(()), |loss| Err(session_lost(loss)))
    }

    /// Whether this process closed the session, so that its loss is expected.
    pub(crate) fn is_closed(&self) -> bool {
        self.closed.load(Ordering::Relaxed)
    }

    /// Turns the loss that a waiter sees into `Closed` if closing its own client caused it.
    pub(crate) fn attribute(&self, error: Error) -> Error {
        let is_loss = matches!(error.kind, Kind::LeaseNotFound | Kind::LockLost);
        if is_loss && self.closed_with_client.load(Ordering::Relaxed) {
            return Error::local(Kind::Closed, Code::Cancelled, "the client was closed");
        }
        error
    }

    /// Whether [`SessionHandle::close_with_client`] leaves the lease to expire.
    pub(crate) fn set_expires_on_close(&self, expires: bool) {
        self.expires_on_close.store(expires, Ordering::Relaxed);
    }

    /// Closes the session because its client is closed.
    pub(crate) async fn close_with_client(&self) -> Result<()> {
        self.closed_with_client.store(true, Ordering::Relaxed);
        if self.expires_on_close.load(Ordering::Relaxed) {
            // The task sends no request for a lease that counts as revoked.
            self.validity.revoked();
        }
        self.close().await
    }

    /// Closes the session and waits until its lease is revoked.
    pub(crate) async fn close(&self) -> Result<()> {
        self.closed.store(true, Ordering::Relaxed);
        let (reply, revoked) = oneshot::channel();
        let _ = self.orders.send(Order::Close(reply));
        match revoked.await {
            Ok(result) => result,
            // The task has ended, usually in a shutdown.
            Err(_) if self.released.load(Ordering::Acquire) => Ok(()),
            Err(_) => Err(closed()),
        }
    }
}

/// The error for operations that need a lost session.
pub(crate) fn session_lost(loss: Loss) -> Error {
    let message = format!("the session was lost: {loss}");
    Error::local(Kind::LeaseNotFound, Code::NotFound, message)
}

struct Task {
    validity: Arc<LeaseValidity>,
    channel: Channel,
    options: CallOptions,
    /// The session counts as revoked, but the server may still have its lease.
    revoke_failed: bool,
    released: Arc<AtomicBool>,
    /// `None` once the revocation is being repeated in the background.
    client: Option<Weak<()>>,
    unrevoked: Option<Obligation>,
}

impl Task {
    /// Runs until the last reference to the session is dropped. No jobs are running then, because
    /// each holds a reference.
    async fn run(mut self, mut orders: UnboundedReceiver<Order>) {
        let mut jobs = JoinSet::new();
        loop {
            tokio::select! {
                order = orders.recv() => match order {
                    Some(Order::Run(job)) => {
                        jobs.spawn(job);
                    }
                    Some(Order::Close(reply)) => {
                        let revoked = self.revoke().await;
                        self.released.store(revoked.is_ok(), Ordering::Release);
                        let _ = reply.send(revoked);
                    }
                    None => break,
                },
                Some(_) = jobs.join_next() => {}
            }
        }

        if let Err(error) = self.revoke().await {
            tracing::debug!(%error, "could not revoke a session's lease yet");
        }
    }

    /// Revokes the lease, unless the server does not have it any more. If the cluster is
    /// unreachable, that continues in the background: an outage extends leases, so the keys would
    /// block others for another TTL afterwards.
    async fn revoke(&mut self) -> Result<()> {
        let _unrevoked = self.unrevoked.take();
        let gone = matches!(
            self.validity.state().loss(),
            Some(Loss::Revoked | Loss::Forgotten)
        );
        if gone && !self.revoke_failed {
            return Ok(());
        }

        // Guards must see the loss before the server deletes their keys and others take the locks.
        self.validity.revoked();
        let lease = self.validity.lease();
        let revoked = revoke(&self.channel, self.options, lease).await;
        self.revoke_failed = revoked.is_err();

        if revoked.as_ref().is_err_and(is_transient)
            && !failpoint!(KeepLostKey)
            && let Some(client) = self.client.take()
        {
            let (channel, options) = (self.channel.clone(), self.options);
            self.channel.balancer.tasks.spawn(async move {
                let mut failures = 1_u32;
                loop {
                    sleep(ATTEMPTS.after(failures)).await;
                    if client.strong_count() == 0 {
                        return;
                    }
                    match revoke(&channel, options, lease).await {
                        Err(error) if is_transient(&error) => failures = failures.saturating_add(1),
                        _ => return,
                    }
                }
            });
        }
        revoked
    }
}

/// Revokes a lease if it exists. That is safe to repeat, so it is also retried after a broken
/// connection.
async fn revoke(channel: &Channel, mut options: CallOptions, id: i64) -> Result<()> {
    let deadline = deadline::after(options.deadline);
    let request = LeaseRevokeRequest { id };
    loop {
        let error = match channel.call(&rpc::LEASE_REVOKE, &request, &options).await {
            Err(error) if error.kind != Kind::LeaseNotFound => error,
            _ => return Ok(()),
        };

        let is_broken = (error.kind, error.outcome) == (Kind::Unavailable, Outcome::Unknown);
        let retry_at = Instant::now() + ATTEMPTS.after(1);
        if !is_broken || retry_at >= deadline {
            return Err(error);
        }
        sleep_until(retry_at).await;
        options.deadline = deadline - retry_at;
    }
}
