//! Calls that may block for a long time, such as those of Lock and Election. A call is cancelled if
//! its client disconnects or its deadline passes.

use std::future::{pending, poll_fn};
use std::time::Duration;

use prost::Message;

use super::decode;
use crate::error::{Code, GrpcStatus};
use crate::net::grpc::{Metadata, framed};
use crate::net::{Call, Responder};
use crate::threads::task::spawn_local;

/// A unary call whose client waits for the response.
pub(super) struct WaitingCall {
    pub(super) responder: Responder,
    deadline: Option<tokio::time::Instant>,
}

impl WaitingCall {
    pub(super) fn new(responder: Responder, timeout: Option<Duration>) -> Self {
        Self {
            responder,
            deadline: timeout.map(|timeout| tokio::time::Instant::now() + timeout),
        }
    }

    /// Runs `work` while the client waits.
    ///
    /// # Errors
    /// The errors of `work`. CANCELLED or DEADLINE_EXCEEDED when the client stops waiting; `work`
    /// is then dropped unfinished.
    pub(super) async fn wait<T>(
        &mut self,
        work: impl Future<Output = Result<T, GrpcStatus>>,
    ) -> Result<T, GrpcStatus> {
        let deadline = self.deadline;
        // Check first whether the client is gone, so that it does not get a lock that it cannot
        // use.
        tokio::select! {
            biased;
            _ = poll_fn(|cx| self.responder.poll_closed(cx)) => Err(GrpcStatus::cancelled()),
            result = work => result,
            () = passed(deadline) => Err(GrpcStatus::deadline_exceeded()),
        }
    }

    /// Returns when the client stops waiting.
    pub(super) async fn abandoned(&mut self) {
        let _reason = self.wait(pending::<Result<(), _>>()).await;
    }
}

async fn passed(deadline: Option<tokio::time::Instant>) {
    match deadline {
        Some(deadline) => tokio::time::sleep_until(deadline).await,
        None => pending().await,
    }
}

/// Responds to a unary call of Lock or Election with the result of `work`, in a task of its own.
pub(super) fn respond_to_unary<Request, Response, Work>(call: Call, work: Work)
where
    Request: Message + Default + 'static,
    Response: Message,
    Work:
        AsyncFnOnce(Request, Metadata, &mut WaitingCall) -> Result<Response, GrpcStatus> + 'static,
{
    call.unary(move |message, metadata, mut responder| {
        if let Err(refusal) = responder.begin_long_wait() {
            return responder.refuse(&refusal.into());
        }
        spawn_local(async move {
            let mut waiting = WaitingCall::new(responder, metadata.timeout);
            let responded = match decode(&message) {
                Ok(request) => work(request, metadata, &mut waiting)
                    .await
                    .map_err(without_code),
                Err(status) => Err(status),
            };
            match responded {
                Ok(response) => waiting.responder.respond(framed(&response)),
                Err(status) => waiting.responder.refuse(&status),
            }
        });
    });
}

/// Replaces the code of an error by UNKNOWN. etcd's Lock and Election go through its own client,
/// which loses the codes of errors and keeps the texts. A refusal by role keeps its code, so that
/// clients try another endpoint.
pub(super) fn without_code(status: GrpcStatus) -> GrpcStatus {
    match status.code {
        Code::Cancelled | Code::DeadlineExceeded => status,
        _ if status.role.is_some() => status,
        _ => GrpcStatus::new(Code::Unknown, status.message),
    }
}
