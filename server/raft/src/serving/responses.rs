//! Writes responses to a connection. All responses that are ready are sent in one write. A response
//! that is not urgent is sent with the next one.

use std::io;
use std::time::Duration;

use bytes::BytesMut;
use keystead_metrics::Counter;
use keystead_proto::peer::{PeerResponse, peer_response};
use tokio::io::{AsyncWrite, AsyncWriteExt as _};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};

use crate::peers::frame;

/// How long a response that is not urgent may wait for another one.
pub(super) const DEFERRED_RESPONSE_DELAY: Duration = Duration::from_millis(50);

/// Writes responses until all senders are gone. Responses that are not urgent wait for up to
/// `max_wait`.
pub(super) async fn write(
    mut responses: mpsc::Receiver<PeerResponse>,
    mut writer: impl AsyncWrite + Unpin,
    max_wait: Duration,
    sent_bytes: &Counter,
) -> io::Result<()> {
    let mut out = BytesMut::new();
    while let Some(mut response) = responses.recv().await {
        let until = Instant::now() + max_wait;
        let mut all_deferrable = true;
        loop {
            all_deferrable &= is_deferrable(&response);
            frame::put(&mut out, &response);
            response = match responses.try_recv() {
                Ok(next) => next,
                Err(_) if !all_deferrable => break,
                Err(_) => match timeout_at(until, responses.recv()).await {
                    Ok(Some(next)) => next,
                    _ => break,
                },
            };
        }

        writer.write_all(&out).await?;
        sent_bytes.add(out.len() as u64);
        writer.flush().await?;
        out.clear();
    }
    Ok(())
}

/// The member that forwarded a batch sees in its own log that the leader accepted it.
fn is_deferrable(response: &PeerResponse) -> bool {
    matches!(response.body, Some(peer_response::Body::ForwardAccepted(_)))
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use keystead_proto::peer::{Empty, Pong};
    use tokio::io::{AsyncReadExt as _, DuplexStream};
    use tokio::task::yield_now;

    use super::*;

    const ACCEPTED: peer_response::Body = peer_response::Body::ForwardAccepted(Empty {});
    const PONG: peer_response::Body = peer_response::Body::Pong(Pong {
        condition: 0,
        alarm: 0,
        round_trips_us: Vec::new(),
        leader_loss: None,
        claim: None,
        connected: Vec::new(),
        durable: None,
        disks: None,
        last: None,
        reached: Vec::new(),
    });

    /// Starts a writer. Returns the far end of its socket, and a function that sends it a response.
    fn start_writer(max_wait: Duration) -> (DuplexStream, impl AsyncFn(peer_response::Body)) {
        let (near, far) = tokio::io::duplex(1 << 10);
        let (responses, written) = mpsc::channel(8);
        tokio::spawn(async move { write(written, near, max_wait, &Counter::default()).await });
        let send = async move |body| {
            let response = PeerResponse {
                id: 1,
                body: Some(body),
            };
            responses.send(response).await.unwrap();
            // Lets the writer run before the test continues.
            yield_now().await;
            yield_now().await;
        };
        (far, send)
    }

    #[tokio::test]
    async fn a_response_that_is_not_urgent_leaves_with_the_next_one() {
        let (mut far, send) = start_writer(Duration::from_secs(3600));
        let mut bytes = [0; 1 << 10];
        send(ACCEPTED).await;
        send(ACCEPTED).await;
        assert!(far.read(&mut bytes).now_or_never().is_none());
        send(PONG).await;
        let three = far.read(&mut bytes).await.unwrap();
        send(PONG).await;
        assert_eq!(three, 3 * far.read(&mut bytes).await.unwrap());
    }

    #[tokio::test]
    async fn a_response_that_is_not_urgent_leaves_alone_after_the_delay() {
        let (mut far, send) = start_writer(Duration::from_millis(1));
        send(ACCEPTED).await;
        assert!(far.read(&mut [0; 1 << 10]).await.unwrap() > 0);
    }
}
