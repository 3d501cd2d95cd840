//! Finds out whether the cluster serves this client. The balancer knows only whether an endpoint
//! responds, which one also does to a wrong password, or as a proxy without members.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, SystemTime};

use keystead_proto::etcdserverpb::LeaseTimeToLiveRequest;
use tokio::time::{Instant, sleep};

use super::attempts::Attempt;
use crate::channel::policy::Need;
use crate::channel::{Channel, Exchange, frame, rpc};
use crate::connection_status::ConnectionStatus;
use crate::deadline;
use crate::error::{Error, Kind, Result};
use crate::mutex::Mutex;
use crate::options::{CallOptions, DEADLINE};

/// How long a connected client trusts the result of a call.
const MAX_QUIET: Duration = Duration::from_secs(5);
/// The least time between two checks.
const PAUSE: Duration = Duration::from_millis(250);

/// What calls and checks have shown.
#[derive(Default)]
pub(crate) struct StatusCheck {
    /// When the verdict was last confirmed. It is locked during a check.
    confirmed: Arc<tokio::sync::Mutex<Option<Instant>>>,
    /// A call has succeeded since the last failure or reading, so further ones take no lock.
    was_served: AtomicBool,
    verdict: Mutex<Verdict>,
}

#[derive(Clone, Default)]
struct Verdict {
    /// Why the client is not served.
    cause: Option<String>,
    changed: Option<SystemTime>,
}

impl StatusCheck {
    /// Learns from the result of a call that [proves service](Exchange::proves_service).
    pub(crate) fn record_call(&self, result: &Result<()>) {
        match result {
            Ok(()) if !self.was_served.load(Relaxed) => self.record(None),
            Err(error) if error.kind == Kind::Unauthenticated => self.record(Some(error)),
            _ => {}
        }
    }

    fn record(&self, failure: Option<&Error>) {
        let mut verdict = self.verdict.lock();
        if verdict.cause.is_some() != failure.is_some() {
            verdict.changed = Some(SystemTime::now());
        }
        verdict.cause = failure.map(Error::to_string);
        self.was_served.store(failure.is_none(), Relaxed);
    }
}

impl Exchange {
    /// Asks for a lease that cannot exist, which needs the leader but no permission. Older releases
    /// of etcd check the user only with `keys`.
    fn probe(deadline: Duration) -> Exchange {
        Exchange {
            path: rpc::LEASE_TIME_TO_LIVE.path,
            effect: rpc::LEASE_TIME_TO_LIVE.effect,
            request: frame::encode(&LeaseTimeToLiveRequest { id: 0, keys: true }),
            options: CallOptions {
                deadline,
                requires_leader: true,
            },
        }
    }

    /// A gRPC proxy responds by itself to serializable reads, and with a member list of its own.
    pub(crate) fn proves_service(&self) -> bool {
        self.options.requires_leader && self.path != rpc::MEMBER_LIST.path
    }
}

impl Channel {
    /// Makes a request that succeeds only if the cluster serves this client now.
    pub(crate) async fn ready(&self, timeout: Duration) -> Result<()> {
        let channel = Channel {
            times_silence: false,
            ..self.clone()
        };
        let result = channel
            .exchange(Exchange::probe(timeout), &mut |_| Ok(()))
            .await;
        self.record_probe(&result);
        result
    }

    /// Returns the state, and checks it in the background unless other requests do.
    pub(crate) fn status(&self) -> ConnectionStatus {
        let mut status = self.balancer.status();
        if !self.balancer.is_in_outage() && !self.is_closed() {
            let Verdict { cause, changed } = self.status_check.verdict.lock().clone();
            status.since = changed.map_or(status.since, |it| it.max(status.since));
            status.cause = cause.or(status.cause);
            status.connected = status.cause.is_none();
        }
        self.check_if_due();
        status
    }

    fn check_if_due(&self) {
        let Ok(mut confirmed) = self.status_check.confirmed.clone().try_lock_owned() else {
            return;
        };
        if self.status_check.was_served.swap(false, Relaxed) {
            *confirmed = Some(Instant::now());
        }

        let is_quiet = confirmed.is_none_or(|it| it.elapsed() >= MAX_QUIET);
        let is_due = is_quiet || self.balancer.is_in_doubt();
        if is_due && !self.balancer.read(|it| it.needs(Need::Move)) && !self.is_closed() {
            let channel = Channel {
                is_for_waiting_thread: false,
                ..self.clone()
            };
            self.tasks().spawn(async move {
                *confirmed = Some(Instant::now());
                channel.check().await;
                channel.status_check.was_served.store(false, Relaxed);
                sleep(PAUSE).await;
            });
        }
    }

    /// Like [`Channel::ready`], but it does not count as a call.
    async fn check(&self) {
        let (probe, deadline) = (Exchange::probe(DEADLINE), deadline::after(DEADLINE));
        let result = self
            .await_response(probe, deadline, &mut |_| Ok(()), &mut Attempt::default())
            .await;
        self.record_probe(&result);
    }

    fn record_probe(&self, result: &Result<()>) {
        // The balancer also sees the end of an outage that it reports, without another check.
        if result.is_ok() || !self.balancer.is_in_outage() {
            self.status_check.record(result.as_ref().err());
        }
    }
}
