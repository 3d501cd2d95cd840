//! Keeps the connection state of an idle client current while the application reads it. Otherwise
//! a service that is not ready would get no requests, make no calls, and never become ready.

use std::sync::Arc;
use std::time::Duration;

use keystead_proto::etcdserverpb::MemberListRequest;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, timeout};

use super::attempts::Attempt;
use super::connection::Head;
use super::{Channel, Effect, frame, rpc};
use crate::connection_status::ConnectionStatus;
use crate::options::CallOptions;

/// How long a connected client trusts a response. Lease renewals are more frequent by default.
const MAX_QUIET: Duration = Duration::from_secs(5);
/// The least time between two checks.
const PAUSE: Duration = Duration::from_millis(250);

/// When a reader last found that the cluster had responded. It is locked during a check.
#[derive(Clone, Default)]
pub(super) struct StatusCheck(Arc<Mutex<Option<Instant>>>);

impl Channel {
    /// Returns the state, and checks it in the background unless other requests do.
    pub(crate) fn status(&self) -> ConnectionStatus {
        let status = self.balancer.status();
        let Ok(mut served) = self.status_check.0.clone().try_lock_owned() else {
            return status;
        };
        if self.balancer.take_was_served() {
            *served = Some(Instant::now());
        }

        let is_quiet = served.is_none_or(|it| it.elapsed() >= MAX_QUIET);
        let is_due = is_quiet || self.balancer.is_in_doubt();
        if is_due && !self.balancer.is_moving() && !self.is_closed() {
            let channel = Channel {
                is_for_waiting_thread: false,
                ..self.clone()
            };
            self.tasks().spawn(async move {
                channel.check().await;
                *served = channel.balancer.take_was_served().then(Instant::now);
                sleep(PAUSE).await;
            });
        }
        status
    }

    /// Sends a request whose attempts update the state. A rejection does too, so it needs no login.
    async fn check(&self) {
        let head = Head {
            path: rpc::MEMBER_LIST.path,
            requires_leader: true,
            token: None,
        };
        let request = MemberListRequest { linearizable: true };
        let request = frame::encode(&request).expect("it is below the size limit");
        let mut last = Attempt::default();
        let attempts = self.attempts(&head, Effect::Read, &request, &mut last);
        let _ = timeout(CallOptions::default().deadline, attempts).await;
    }
}
