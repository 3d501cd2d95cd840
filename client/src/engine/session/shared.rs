//! The sessions of a client: one for each TTL, shared by locks, elections and registrations, and
//! the streams that keep them all alive.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use keystead_proto::etcdserverpb::{LeaseGrantRequest, LeaseGrantResponse};
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};
use tonic::Code;

use super::clock::BootInstant;
use super::lease_validity::LeaseValidity;
use super::ledger::Ledger;
use super::renewal::KeepaliveStreams;
use super::task::SessionHandle;
use crate::config::options::CallOptions;
use crate::engine::channel::{Boxed, Channel, closed, rpc};
use crate::types::deadline;
use crate::types::error::{Error, Kind, Outcome, Result};
use crate::types::mutex::Mutex;
use crate::types::ttl::{ttl_duration, ttl_secs};

/// How often a new session asks for a lease. The first request may have waited for a connection,
/// the second for an election; a third late response means that the TTL is too short for this
/// cluster.
const GRANT_ATTEMPTS: u32 = 3;
/// A caller with less time left does not ask for a lease again.
const MIN_GRANT_TIME: Duration = Duration::from_millis(100);
/// A shared session ends when it had no user between two checks. The renewals of that time cost
/// about as much as a new lease.
const IDLE_CHECK: Duration = Duration::from_secs(40);

/// The sessions shared by all clones of a client. It holds no reference to a client, so it is
/// dropped with the last clone.
pub(crate) struct Sessions {
    streams: Arc<KeepaliveStreams>,
    /// The options for calls that sessions make by themselves.
    options: CallOptions,
    /// Shared sessions by TTL in seconds and purpose. One that has ended is replaced when needed.
    shared: Mutex<HashMap<Key, Shared>>,
    ledger: Arc<Ledger>,
    /// Dropped with the client, which stops the attempts to revoke leases.
    alive: Arc<()>,
}

/// Who shares a session.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) enum Purpose {
    Recipes,
    /// The exactly-once transactions of a namespace, which retire it when a slot is missing.
    Slots(Bytes),
}

type Key = (i64, Purpose);

enum Shared {
    /// Each caller that waits for the grant has a clone.
    Starting(watch::Receiver<Option<Grant>>),
    Running {
        session: Arc<SessionHandle>,
        was_used: bool,
    },
}

impl Shared {
    fn is(&self, other: &SessionHandle) -> bool {
        matches!(self, Shared::Running { session, .. } if std::ptr::eq(&**session, other))
    }
}

/// The end of a shared grant.
#[derive(Clone)]
struct Grant {
    result: Result<Arc<SessionHandle>>,
    /// It has reached the deadline of its first caller. Others may have more time.
    is_overdue: bool,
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
            let started = channel
                .balancer
                .tasks
                .spawn(self.granting(channel, call, ttl));
            started.await.ok().flatten().ok_or_else(closed)?
        })
    }

    fn granting(
        &self,
        channel: &Channel,
        call: CallOptions,
        ttl: Duration,
    ) -> Boxed<'static, Result<Arc<SessionHandle>>> {
        let ledger = self.ledger.clone();
        let (channel, streams, options) = (channel.clone(), self.streams.clone(), self.options);
        let client = Arc::downgrade(&self.alive);

        Box::pin(async move {
            let (granted, sent) = fresh_lease(&channel, call, ttl).await?;
            let sink = channel.balancer.dialler.sink.clone();
            let validity = LeaseValidity::new(
                granted.id,
                ttl_duration(granted.ttl),
                sent,
                granted.header.into(),
                sink,
                channel.balancer.counters.clone(),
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
        })
    }

    pub(crate) fn ledger(&self) -> &Arc<Ledger> {
        &self.ledger
    }

    /// Stops sharing a session. It then ends with its last user, and so do the keys that could not
    /// be deleted.
    pub(crate) fn retire(&self, session: &Arc<SessionHandle>) {
        self.shared.lock().retain(|_, it| !it.is(session));
    }

    /// Whether [`Sessions::shared`] still returns `session`.
    pub(crate) fn shares(&self, session: &SessionHandle, ttl: Duration, purpose: Purpose) -> bool {
        let key = (ttl_secs(ttl), purpose);
        session.usable().is_ok()
            && self
                .shared
                .lock()
                .get(&key)
                .is_some_and(|it| it.is(session))
    }

    /// The shared session with this TTL and purpose, which is started within the deadline if
    /// necessary. Concurrent callers share one grant.
    pub(crate) async fn shared(
        self: &Arc<Self>,
        channel: &Channel,
        mut call: CallOptions,
        ttl: Duration,
        purpose: Purpose,
    ) -> Result<Arc<SessionHandle>> {
        let (key, deadline) = ((ttl_secs(ttl), purpose), deadline::after(call.deadline));
        loop {
            let (mut grant, publish) = {
                let mut shared = self.shared.lock();
                match shared.get_mut(&key) {
                    Some(Shared::Running { session, was_used }) if session.usable().is_ok() => {
                        *was_used = true;
                        return Ok(session.clone());
                    }
                    Some(Shared::Starting(grant)) if grant.has_changed().is_ok() => {
                        (grant.clone(), None)
                    }
                    _ => {
                        let (publish, grant) = watch::channel(None);
                        shared.insert(key.clone(), Shared::Starting(grant.clone()));
                        (grant, Some(publish))
                    }
                }
            };

            let ended = async { grant.wait_for(Option::is_some).await.ok()?.clone() };
            let ended = match publish {
                Some(publish) => {
                    self.start_shared(channel, call, key.clone(), publish);
                    ended.await
                }
                None => timeout_at(deadline, ended)
                    .await
                    .map_err(|_| channel.timeout_error())?,
            };
            let Grant { result, is_overdue } = ended.ok_or_else(closed)?;
            call.deadline = deadline::left(deadline);
            if result.is_ok() || !is_overdue || call.deadline < MIN_GRANT_TIME {
                return result;
            }
        }
    }

    /// Runs the grant in the background, because the first caller may leave or block its runtime.
    fn start_shared(
        self: &Arc<Self>,
        channel: &Channel,
        call: CallOptions,
        key: Key,
        publish: watch::Sender<Option<Grant>>,
    ) {
        let granting = self.granting(channel, call, ttl_duration(key.0));
        let sessions = Arc::downgrade(self);
        channel.balancer.tasks.spawn(async move {
            let began = Instant::now();
            let result = granting.await;
            let Some(sessions) = sessions.upgrade() else {
                return;
            };

            let mut shared = sessions.shared.lock();
            shared.remove(&key);
            // If all callers have left, dropping the session revokes its lease.
            if let Ok(session) = result.clone()
                && !publish.is_closed()
            {
                sessions.retire_when_lost_or_unused(key.clone(), &session);
                shared.insert(
                    key,
                    Shared::Running {
                        session,
                        was_used: true,
                    },
                );
            }
            let is_overdue = began.elapsed() >= call.deadline;
            publish.send_replace(Some(Grant { result, is_overdue }));
        });
    }

    /// A lease can outlive its session, because an outage extends it. Once it is not shared, its
    /// last user revokes it.
    fn retire_when_lost_or_unused(self: &Arc<Self>, key: Key, session: &Arc<SessionHandle>) {
        let (sessions, own) = (Arc::downgrade(self), Arc::downgrade(session));
        let mut states = session.validity().watch();
        session.run(async move {
            loop {
                let lost = states.wait_for(|state| state.loss().is_some());
                let is_lost = timeout(IDLE_CHECK, lost).await.is_ok();
                let Some(sessions) = sessions.upgrade() else {
                    return;
                };
                let mut shared = sessions.shared.lock();
                let was_used = match shared.get_mut(&key) {
                    Some(Shared::Running { session, was_used })
                        if Arc::as_ptr(session) == own.as_ptr() =>
                    {
                        was_used
                    }
                    _ => return,
                };

                let is_in_use = own.strong_count() > 1;
                if is_lost || !(is_in_use || *was_used) {
                    shared.remove(&key);
                    return;
                }
                *was_used = is_in_use;
            }
        });
    }
}

/// Grants a lease, and returns it with the time from which it counts. That is the time of the
/// request, so a late response would leave the session suspect or lost from its start. Such a lease
/// has no keys and is left to expire, as is one whose response was lost.
async fn fresh_lease(
    channel: &Channel,
    mut call: CallOptions,
    ttl: Duration,
) -> Result<(LeaseGrantResponse, BootInstant)> {
    let request = LeaseGrantRequest {
        ttl: ttl_secs(ttl),
        id: 0,
    };
    let deadline = deadline::after(call.deadline);
    for attempt in 1..=GRANT_ATTEMPTS {
        if !channel.times_silence {
            call.deadline = deadline::left(deadline);
        }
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
