//! Lets a member use connections that the other side dialled, when it cannot dial that member
//! itself.
//!
//! ```text
//!  A cannot dial B     A ── PeerResponse(DialBack) ───► B    on the connection for calls that B has opened
//!                      A ◄─ Hello(DialBack) ─────────── B    on a new connection
//!                      A ── Hello(its purpose) ───────► B    from here on as if A had dialled
//! ```
//!
//! So two members can talk if either can dial the other. Otherwise the followers of a leader whose
//! port stalls would hear its heartbeats, and could neither use it nor replace it.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use keystead_proto::peer::{Empty, PeerResponse, peer_response};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use super::socket::OpenConnection;

/// Requests of other members that wait for this one to dial. A member asks once for each of its few
/// connections.
const WAITING_REQUESTS: usize = 32;

/// Both roles of this member: it asks others to dial back, and they ask it.
pub(crate) struct DialBacks {
    callers: Mutex<BTreeMap<u64, Caller>>,
    requests: mpsc::Sender<u64>,
    requested: tokio::sync::Mutex<mpsc::Receiver<u64>>,
}

/// A member that dialled this one.
#[derive(Default)]
struct Caller {
    /// The responses on its connection for calls. `None` after it ignored a request, until it is
    /// heard again.
    responses: Option<mpsc::WeakSender<PeerResponse>>,
    /// The dials that wait for a connection from it.
    waiting: VecDeque<oneshot::Sender<OpenConnection>>,
}

impl DialBacks {
    pub(crate) fn new() -> Self {
        let (requests, requested) = mpsc::channel(WAITING_REQUESTS);
        Self {
            callers: Mutex::default(),
            requests,
            requested: requested.into(),
        }
    }

    /// Notes that `member` is alive and reads `responses`.
    pub(crate) fn heard(&self, member: u64, responses: &mpsc::Sender<PeerResponse>) {
        self.callers.lock().entry(member).or_default().responses = Some(responses.downgrade());
    }

    /// Asks `member` for a connection. Returns `None` if there is no way to ask it, or if none
    /// comes within `max_wait`.
    pub(crate) async fn request_connection(
        &self,
        member: u64,
        max_wait: Duration,
    ) -> Option<OpenConnection> {
        let (deliver, delivered) = oneshot::channel();
        {
            let mut callers = self.callers.lock();
            let caller = callers.get_mut(&member)?;
            let body = Some(peer_response::Body::DialBack(Empty {}));
            let responses = caller.responses.as_ref()?.upgrade()?;
            responses.try_send(PeerResponse { id: 0, body }).ok()?;
            caller.waiting.retain(|dial| !dial.is_closed());
            caller.waiting.push_back(deliver);
        }
        let Ok(connection) = timeout(max_wait, delivered).await else {
            // The connection of a dead host stays open, and must not delay every dial.
            self.callers.lock().get_mut(&member)?.responses = None;
            return None;
        };
        connection.ok()
    }

    /// Passes a connection from `member` to the dial that has waited longest. Closes it if none
    /// waits any more.
    pub(crate) fn deliver(&self, member: u64, mut connection: OpenConnection) {
        let mut callers = self.callers.lock();
        let Some(caller) = callers.get_mut(&member) else {
            return;
        };
        while let Some(dial) = caller.waiting.pop_front() {
            match dial.send(connection) {
                Ok(()) => return,
                Err(unused) => connection = unused,
            }
        }
    }

    /// Notes that `member` asks this one to dial it. If too many requests wait, it asks again
    /// later.
    pub(crate) fn request(&self, member: u64) {
        self.requests.try_send(member).ok();
    }

    /// Waits for the next member that asks this one to dial it.
    pub(crate) async fn next_request(&self) -> u64 {
        let next = self.requested.lock().await.recv().await;
        next.expect("this value holds a sender")
    }
}
