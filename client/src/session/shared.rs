//! The sessions of a client: one for each TTL, shared by locks, elections and registrations, and
//! the streams that keep them all alive.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use keystead_proto::etcdserverpb::{LeaseGrantRequest, LeaseGrantResponse};
use tokio::sync::OnceCell;
use tokio::task::JoinSet;
use tonic::Code;

use super::clock::BootInstant;
use super::lease_validity::LeaseValidity;
use super::ledger::Ledger;
use super::renewal::KeepaliveStreams;
use super::task::SessionHandle;
use crate::channel::{Boxed, Channel, closed, rpc};
use crate::error::{Error, Kind, Outcome, Result};
use crate::mutex::Mutex;
use crate::options::CallOptions;
use crate::ttl::{ttl_duration, ttl_secs};

/// How often a new session asks for a lease. The first request may have waited for a connection,
/// the second for an election; a third late response means that the TTL is too short for this
/// cluster.
const GRANT_ATTEMPTS: u32 = 3;

/// The sessions shared by all clones of a client. It holds no reference to a client, so it is
/// dropped with the last clone.
pub(crate) struct Sessions {
    streams: Arc<KeepaliveStreams>,
    /// The options for calls that sessions make by themselves.
    options: CallOptions,
    /// Shared sessions by TTL in seconds. A lost session is replaced when it is next needed.
    shared: Mutex<HashMap<i64, Arc<OnceCell<Arc<SessionHandle>>>>>,
    ledger: Arc<Ledger>,
    /// Dropped with the client, which stops the attempts to revoke leases.
    alive: Arc<()>,
}

impl Sessions {
    pub(crate) fn new(channel: Channel, options: CallOptions) -> Sessions {
        Sessions {
            ledger: Arc::new(Ledger::new(channel.clone(), options)),
            streams: Arc::new(KeepaliveStreams::new(channel, options)),
            options,
            shared: Mutex::default(),
            alive: Arc::default(),
        }
    }

    /// Grants a lease and keeps it alive. If the caller drops the future, the lease is revoked once
    /// it is granted.
    pub(crate) fn start<'a>(
        &'a self,
        channel: &'a Channel,
        call: CallOptions,
        ttl: Duration,
    ) -> Boxed<'a, Result<Arc<SessionHandle>>> {
        Box::pin(async move {
            channel.admit()?;
            self.started(channel, call, ttl).await
        })
    }

    async fn started(
        &self,
        channel: &Channel,
        call: CallOptions,
        ttl: Duration,
    ) -> Result<Arc<SessionHandle>> {
        let (tasks, ledger) = (channel.tasks(), self.ledger.clone());
        let (channel, streams, options) = (channel.clone(), self.streams.clone(), self.options);
        let client = Arc::downgrade(&self.alive);

        let started = tasks.spawn(async move {
            let (granted, sent) = fresh_lease(&channel, call, ttl).await?;
            let sink = channel.sink().clone();
            let validity = LeaseValidity::new(
                granted.id,
                ttl_duration(granted.ttl),
                sent,
                granted.header.into(),
                sink,
                channel.counters().clone(),
            );
            let validity = Arc::new(validity);

            let keepalive = streams.keep(validity.clone());
            let handle = SessionHandle::new(
                validity,
                keepalive,
                &channel,
                options,
                client,
                ledger.unrevoked(),
            );
            ledger.add(&handle)?;
            Ok(handle)
        });
        started.await.ok().flatten().ok_or_else(closed)?
    }

    pub(crate) fn ledger(&self) -> &Arc<Ledger> {
        &self.ledger
    }

    /// Stops sharing a session. It then ends with its last user, and so do the keys that could not
    /// be deleted.
    pub(crate) fn retire(&self, session: &Arc<SessionHandle>) {
        let is_other = |cell: &OnceCell<_>| cell.get().is_none_or(|it| !Arc::ptr_eq(it, session));
        self.shared.lock().retain(|_, cell| is_other(cell));
    }

    /// The shared session with this TTL, which is started if necessary.
    pub(crate) async fn shared(
        self: &Arc<Self>,
        channel: &Channel,
        call: CallOptions,
        ttl: Duration,
    ) -> Result<Arc<SessionHandle>> {
        let current = self
            .shared
            .lock()
            .get(&ttl_secs(ttl))
            .and_then(|cell| cell.get().cloned());
        if let Some(session) = current.filter(|it| it.usable().is_ok()) {
            return Ok(session);
        }
        // Other users wait for this start, so it must not depend on the caller's runtime. Dropping
        // the set cancels it.
        let (mut task, runtime) = (JoinSet::new(), channel.tasks().executor().runtime());
        let (this, channel) = (self.clone(), channel.clone());
        task.spawn_on(
            async move { this.start_shared(&channel, call, ttl).await },
            runtime,
        );
        task.join_next()
            .await
            .and_then(Result::ok)
            .ok_or_else(closed)?
    }

    async fn start_shared(
        self: &Arc<Self>,
        channel: &Channel,
        call: CallOptions,
        ttl: Duration,
    ) -> Result<Arc<SessionHandle>> {
        loop {
            let cell = self.shared.lock().entry(ttl_secs(ttl)).or_default().clone();
            let start = || async {
                let handle = self.started(channel, call, ttl).await?;
                self.retire_when_lost(&handle);
                Ok::<_, Error>(handle)
            };
            let handle = cell.get_or_try_init(start).await?;
            if handle.usable().is_ok() {
                return Ok(handle.clone());
            }
            let mut shared = self.shared.lock();
            if shared
                .get(&ttl_secs(ttl))
                .is_some_and(|now| Arc::ptr_eq(now, &cell))
            {
                shared.remove(&ttl_secs(ttl));
            }
        }
    }

    /// A lease can outlive its session, because an outage extends it. Once it is not shared, its
    /// last user revokes it.
    fn retire_when_lost(self: &Arc<Self>, session: &Arc<SessionHandle>) {
        let (sessions, lost) = (Arc::downgrade(self), Arc::downgrade(session));
        let mut states = session.validity().watch();
        session.run(async move {
            let _ = states.wait_for(|state| state.loss().is_some()).await;
            if let (Some(sessions), Some(lost)) = (sessions.upgrade(), lost.upgrade()) {
                sessions.retire(&lost);
            }
        });
    }
}

/// Grants a lease, and returns it with the time from which it counts. That is the time of the
/// request, so a late response would leave the session suspect or lost from its start. Such a lease
/// has no keys and is left to expire, as is one whose response was lost.
async fn fresh_lease(
    channel: &Channel,
    call: CallOptions,
    ttl: Duration,
) -> Result<(LeaseGrantResponse, BootInstant)> {
    let request = LeaseGrantRequest {
        ttl: ttl_secs(ttl),
        id: 0,
    };
    for attempt in 1..=GRANT_ATTEMPTS {
        let sent = BootInstant::now();
        let granted = match channel.call(&rpc::LEASE_GRANT, &request, &call).await {
            Err(error)
                if (error.kind, error.outcome) == (Kind::Unavailable, Outcome::Unknown)
                    && attempt < GRANT_ATTEMPTS =>
            {
                continue;
            }
            granted => granted?,
        };

        if sent.until(BootInstant::now()) < ttl_duration(granted.ttl) / 2 {
            return Ok((granted, sent));
        }
    }

    let message = format!(
        "granting a lease took more than half of its TTL of {ttl:?}, {GRANT_ATTEMPTS} times in a row; use a longer TTL"
    );
    Err(Error::local(
        Kind::DeadlineExceeded,
        Code::DeadlineExceeded,
        message,
    ))
}
