//! Reports to the sender of a large message that its bytes are arriving.
//!
//! A sender closes a connection on which it hears nothing, and its own pings wait behind the
//! message. The report is a response to no request, which releases before 0.3.0 also take as a sign
//! of life.

use std::time::Duration;

use keystead_proto::peer::{PeerResponse, Pong, peer_response};
use tokio::sync::mpsc;
use tokio::time::Instant;

/// Sends the reports of one connection.
pub(crate) struct ProgressReports {
    responses: mpsc::Sender<PeerResponse>,
    interval: Duration,
    last: Instant,
}

impl ProgressReports {
    pub(crate) fn new(responses: &mpsc::Sender<PeerResponse>, election_timeout: Duration) -> Self {
        Self {
            responses: responses.clone(),
            interval: election_timeout / 4,
            last: Instant::now(),
        }
    }

    /// Sends a report, unless the last one is recent.
    pub(crate) fn report(&mut self) {
        if self.last.elapsed() >= self.interval && !failpoint!(TimeWholeMessages) {
            self.last = Instant::now();
            let body = Some(peer_response::Body::Pong(Pong::default()));
            // If the queue is full, its responses serve the purpose.
            self.responses.try_send(PeerResponse { id: 0, body }).ok();
        }
    }
}
