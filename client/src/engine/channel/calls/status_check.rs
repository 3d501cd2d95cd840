//! Finds out whether the cluster serves this client. The balancer knows only whether an endpoint
//! responds, which one also does to a wrong password, or as a proxy without members.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use keystead_proto::etcdserverpb::LeaseTimeToLiveRequest;
use tokio::sync::OwnedMutexGuard;
use tokio::time::{Instant, sleep};

use super::attempts::Attempt;
use crate::config::options::{CallOptions, DEADLINE};
use crate::engine::channel::{Channel, Exchange, Need, rpc};
use crate::types::connection_status::ConnectionStatus;
use crate::types::error::{Error, Kind, Result};
use crate::types::mutex::Mutex;

/// How long a connected client trusts the result of a call.
const MAX_QUIET: Duration = Duration::from_secs(5);
/// The least time between two checks.
const PAUSE: Duration = Duration::from_millis(250);

/// What calls and checks have shown.
#[derive(Default)]
pub(crate) struct StatusCheck {
    /// It is locked during a check.
    running: Arc<tokio::sync::Mutex<()>>,
    verdict: Mutex<Verdict>,
}

#[derive(Clone, Default)]
struct Verdict {
    /// Why the client is not served.
    cause: Option<String>,
    changed: Option<SystemTime>,
    /// The last success, or the start of the last check.
    confirmed: Option<Instant>,
}

impl StatusCheck {
    pub(in crate::engine::channel) fn record_call(&self, call: &Exchange, result: &Result<()>) {
        // A gRPC proxy responds by itself to serializable reads, and with a member list of its own.
        let needs_cluster = call.options.requires_leader && call.path != rpc::MEMBER_LIST.path;
        let failure = result.as_ref().err();
        if needs_cluster && failure.is_none_or(|it| it.kind == Kind::Unauthenticated) {
            self.record(failure);
        }
    }

    fn record(&self, failure: Option<&Error>) {
        let mut verdict = self.verdict.lock();
        if verdict.cause.is_some() != failure.is_some() {
            verdict.changed = Some(SystemTime::now());
        }
        verdict.cause = failure.map(Error::to_string);
        verdict.confirmed = verdict.confirmed.max(failure.is_none().then(Instant::now));
    }
}

/// Asks for a lease that cannot exist, which needs the leader but no permission. Older releases of
/// etcd check the user only with `keys`.
fn probe(deadline: Duration) -> Exchange {
    let request = LeaseTimeToLiveRequest { id: 0, keys: true };
    let options = CallOptions {
        deadline,
        requires_leader: true,
    };
    Exchange::new(&rpc::LEASE_TIME_TO_LIVE, &request, options)
}

impl Channel {
    /// Makes a request that succeeds only if the cluster serves this client now.
    pub(crate) async fn ready(&self, timeout: Duration) -> Result<()> {
        let mut channel = self.clone();
        channel.times_silence = false;
        let result = channel.exchange(probe(timeout), &mut |_| Ok(())).await;
        self.record_probe(&result);
        result
    }

    /// Returns the state, and checks it in the background unless other requests do.
    pub(crate) fn status(&self) -> ConnectionStatus {
        let mut status = self.balancer.status();
        if self.balancer.is_closed() {
            return status;
        }
        let verdict = self.status_check.verdict.lock().clone();
        if !self.balancer.is_in_outage() {
            status.since = status.since.max(verdict.changed.unwrap_or(status.since));
            status.cause = verdict.cause.or(status.cause);
            status.connected = status.cause.is_none();
        }

        let is_quiet = verdict.confirmed.is_none_or(|it| it.elapsed() >= MAX_QUIET);
        if (is_quiet || self.balancer.is_in_doubt())
            && !self.balancer.read(|it| it.needs(Need::Move))
            && let Ok(running) = self.status_check.running.clone().try_lock_owned()
        {
            self.balancer.tasks.spawn(self.clone().check(running));
        }
        status
    }

    /// Like [`Channel::ready`], but it does not count as a call.
    async fn check(mut self, _running: OwnedMutexGuard<()>) {
        self.is_for_waiting_thread = false;
        self.status_check.verdict.lock().confirmed = Some(Instant::now());
        let (probe, last) = (probe(DEADLINE), &mut Attempt::default());
        let result = self.await_response(&probe, &mut |_| Ok(()), last).await;
        self.record_probe(&result);
        sleep(PAUSE).await;
    }

    fn record_probe(&self, result: &Result<()>) {
        // The balancer also sees the end of an outage that it reports, without another check.
        if result.is_ok() || !self.balancer.is_in_outage() {
            self.status_check.record(result.as_ref().err());
        }
    }
}
