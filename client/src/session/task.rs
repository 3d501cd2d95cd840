//! The shared state and the task of a session. Guards, jobs and users hold references to it. When the last reference is
//! dropped, the task revokes the lease.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use keystead_proto::etcdserverpb::LeaseRevokeRequest;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tonic::Code;

use super::lease_validity::LeaseValidity;
use super::names::Names;
use super::renewal::KeepaliveGuard;
use super::state::Loss;
use crate::channel::{Channel, rpc};
use crate::error::{Error, Kind, Result};
use crate::options::CallOptions;

/// An acquisition or a release that runs in the session's task.
type Job = Pin<Box<dyn Future<Output = ()> + Send>>;

/// The state shared by all users of a session.
pub(crate) struct SessionHandle {
    validity: Arc<LeaseValidity>,
    names: Names,
    /// Sends orders to the task. There is at most one for each acquisition and each guard, which bounds the queue.
    orders: UnboundedSender<Order>,
    /// The session was closed by this process.
    closed: AtomicBool,
    /// Closing the client does not revoke the lease.
    expires_on_close: AtomicBool,
}

enum Order {
    Run(Job),
    Close(oneshot::Sender<Result<()>>),
}

impl SessionHandle {
    /// Starts the task of a session.
    pub(crate) fn new(
        validity: Arc<LeaseValidity>,
        keepalive: KeepaliveGuard,
        channel: Channel,
        options: CallOptions,
    ) -> Arc<SessionHandle> {
        let (orders, receiver) = unbounded_channel();
        let task = Task {
            validity: validity.clone(),
            channel,
            options,
            revoke_failed: false,
        };
        tokio::spawn(async move {
            task.run(receiver).await;
            drop(keepalive);
        });
        Arc::new(SessionHandle {
            validity,
            names: Names::default(),
            orders,
            closed: AtomicBool::new(false),
            expires_on_close: AtomicBool::new(false),
        })
    }

    pub(crate) fn validity(&self) -> &LeaseValidity {
        &self.validity
    }

    /// The names of the session's keys.
    pub(crate) fn names(&self) -> &Names {
        &self.names
    }

    /// Runs `job` in the background until it completes, even if its caller has gone. The job must hold a reference to
    /// the session for as long as it needs it. Never blocks. Without a runtime the job does not run, and the lease's
    /// end deletes the keys instead.
    pub(crate) fn run(&self, job: impl Future<Output = ()> + Send + 'static) {
        let _ = self.orders.send(Order::Run(Box::pin(job)));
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

    /// Whether [`SessionHandle::close_with_client`] leaves the lease to expire.
    pub(crate) fn set_expires_on_close(&self, expires: bool) {
        self.expires_on_close.store(expires, Ordering::Relaxed);
    }

    /// Closes the session because its client is closed.
    pub(crate) async fn close_with_client(&self) -> Result<()> {
        if self.expires_on_close.load(Ordering::Relaxed) {
            // The task sends no request for a lease that counts as revoked.
            self.validity.revoked();
        }
        self.close().await
    }

    /// Closes the session and waits until its lease is revoked.
    pub(crate) async fn close(&self) -> Result<()> {
        self.closed.store(true, Ordering::Relaxed);
        let (reply, closed) = oneshot::channel();
        let _ = self.orders.send(Order::Close(reply));
        closed
            .await
            .unwrap_or_else(|_| Err(session_lost(Loss::Revoked)))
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
}

impl Task {
    /// Runs until the last reference to the session is dropped. No jobs are running then, because each holds a
    /// reference.
    async fn run(mut self, mut orders: UnboundedReceiver<Order>) {
        let mut jobs = JoinSet::new();
        loop {
            tokio::select! {
                order = orders.recv() => match order {
                    Some(Order::Run(job)) => {
                        jobs.spawn(job);
                    }
                    Some(Order::Close(reply)) => {
                        let _ = reply.send(self.revoke().await);
                    }
                    None => break,
                },
                Some(_) = jobs.join_next() => {}
            }
        }
        if let Err(error) = self.revoke().await {
            tracing::debug!(%error, "could not revoke a session's lease; it expires by itself");
        }
    }

    /// Revokes the lease, unless the server does not have it any more. It is safe to repeat, so it is retried until the
    /// deadline.
    async fn revoke(&mut self) -> Result<()> {
        let gone = matches!(
            self.validity.state().loss(),
            Some(Loss::Revoked | Loss::Forgotten)
        );
        if gone && !self.revoke_failed {
            return Ok(());
        }
        self.validity.revoked();
        let request = LeaseRevokeRequest {
            id: self.validity.lease(),
        };
        let revoked = self
            .channel
            .call(&rpc::LEASE_REVOKE, &request, &self.options);
        let failure = revoked.await.err();
        let failure = failure.filter(|error| error.kind != Kind::LeaseNotFound);
        self.revoke_failed = failure.is_some();
        failure.map_or(Ok(()), Err)
    }
}
