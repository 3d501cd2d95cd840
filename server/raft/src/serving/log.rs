//! Receives the leader's log. Entries go to openraft in order and are acknowledged once they are on
//! disk; one response covers all entries that are ready.

use std::io;
use std::pin::pin;
use std::sync::Arc;

use futures::{FutureExt as _, Stream, StreamExt as _};
use keystead_proto::peer::{PeerRequest, PeerResponse, Pong, peer_request, peer_response};
use openraft::raft::{AppendEntriesRequest, AppendError};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use super::responses::DEFERRED_RESPONSE_DELAY;
use super::{PeerServer, RETRY_INTERVAL, Reader, disconnected, invalid};
use crate::peers::progress::ProgressReports;
use crate::peers::translate::{self, AppendResult};
use crate::task::boxed;
use crate::types::type_config::TypeConfig;

/// Appends of one session that may wait for openraft. The sender's window limits their bytes.
const WAITING_APPENDS: usize = 64;

/// A stream of append requests from the leader. A separate task sends the responses.
struct Session {
    id: u64,
    requests: mpsc::Sender<AppendEntriesRequest<TypeConfig>>,
}

pub(super) async fn receive(
    server: Arc<PeerServer>,
    mut frames: Reader,
    responses: mpsc::Sender<PeerResponse>,
) -> io::Result<()> {
    frames.report_to(ProgressReports::new(
        &responses,
        server.shared.timing.election,
    ));

    let mut session: Option<Session> = None;
    let mut responding = JoinSet::new();
    loop {
        let next = tokio::select! {
            next = frames.next::<PeerRequest>() => next?,
            () = responses.closed() => return Err(disconnected()),
        };
        let append = match next {
            None => return Ok(()),
            Some(PeerRequest {
                id,
                body: Some(peer_request::Body::AppendEntries(append)),
            }) => (id, append),
            Some(PeerRequest {
                id,
                body: Some(peer_request::Body::Ping(_)),
            }) => {
                let body = Some(peer_response::Body::Pong(Pong::default()));
                responses
                    .send(PeerResponse { id, body })
                    .await
                    .map_err(|_| disconnected())?;
                continue;
            }
            Some(_) => return Err(invalid("not a log request on the connection for the log")),
        };
        let (id, append) = append;

        // Apply never waits for the flusher, so a follower limits its unflushed data by accepting
        // no more entries. A member that cannot apply could never purge them.
        let state = &server.shared.member_state;
        while state.unflushed_bytes() > server.context.unflushed_limit_bytes || state.cannot_apply()
        {
            frames.report_progress();
            tokio::time::sleep(RETRY_INTERVAL).await;
        }

        let request = translate::parse_append_request(append).map_err(invalid)?;
        server.shared.histories.check_leader(&request);

        if session.as_ref().is_none_or(|session| session.id != id) {
            while responding.try_join_next().is_some() {}
            let (requests, input) = mpsc::channel(WAITING_APPENDS);
            let input = futures::stream::unfold(input, |mut input| async move {
                Some((input.recv().await?, input))
            });
            let results = server
                .context
                .raft
                .stream_append(input)
                .map(|result| result.ok());
            responding.spawn(boxed(acknowledge(
                server.clone(),
                id,
                results,
                responses.clone(),
            )));
            session = Some(Session { id, requests });
        }

        if let Some(Session { requests, .. }) = &session {
            // The send fails after the session ended with a conflict or a higher vote. The sender
            // was told then.
            requests.send(request).await.ok();
        }
    }
}

/// Sends openraft's results back. One response covers all results that are ready. A result that
/// repeats the last matched log id, as after a message that only carries the commit index, tells
/// the leader nothing new, so it waits for the next response.
async fn acknowledge(
    server: Arc<PeerServer>,
    id: u64,
    results: impl Stream<Item = Option<AppendResult>>,
    responses: mpsc::Sender<PeerResponse>,
) {
    // `fuse`, because the stream may be polled again after its end.
    let mut results = pin!(results.fuse());
    let mut count = 0;
    let mut last_matched = None;

    // `None` means that the core has stopped, and so does the process.
    while let Some(Some(mut result)) = results.next().await {
        count += 1;
        if result.is_ok() {
            server.shared.member_state.heard_leader();
        }

        let until = Instant::now() + DEFERRED_RESPONSE_DELAY;
        while let Ok(matched) = &result {
            let more = results.next();
            let next = match last_matched.as_ref() == Some(matched) {
                true => timeout_at(until, more).await.ok(),
                false => more.now_or_never(),
            };
            let Some(Some(Some(next))) = next else { break };
            count += 1;
            result = next;
        }

        if matches!(result, Err(AppendError::Conflict { .. })) {
            await_first_heartbeat(&server).await;
        }

        last_matched = result.as_ref().ok().cloned();
        let body = Some(peer_response::Body::AppendEntries(
            translate::append_response(count, &result),
        ));
        if responses.send(PeerResponse { id, body }).await.is_err() {
            return;
        }
    }
}

/// Waits until this member has accepted a leader since its start, for at most an election timeout.
/// A heartbeat shows whether the member runs on an older copy of its data, but only until a
/// conflict makes the leader forget what the member had acknowledged.
async fn await_first_heartbeat(server: &PeerServer) {
    let (shared, began) = (&server.shared, Instant::now());
    let election = shared.timing.election;
    while shared.member_state.leader_silence().is_none() && began.elapsed() < election {
        tokio::time::sleep(election / 100).await;
    }
}
