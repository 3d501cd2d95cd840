//! The task that reads and writes one connection, pings it, and reports its end.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;

use super::activity::Activity;
use super::keepalive::Keepalive;
use super::send_queue::SendQueue;
use super::socket::SingleWrites;
use crate::config::telemetry::{self, ConnectionEvent, Sink};
use crate::engine::channel::task::Task;
use crate::types::mutex::Mutex;

pub(super) type Http2 = h2::client::Connection<SingleWrites, bytes::Bytes>;

pub(super) struct ConnectionTask {
    pub http2: Http2,
    pub activity: Arc<Activity>,
    /// All connections of the client share it.
    pub keepalive: Arc<Mutex<Keepalive>>,
    pub sink: Sink,
    pub endpoint: String,
    /// Waits for a new client certificate.
    pub _rotation: Option<Task>,
}

impl ConnectionTask {
    /// Ends when the connection fails, or when it is unused and has no open streams.
    pub(super) async fn run(mut self, queue: SendQueue) {
        let pings = self.http2.ping_pong().expect("nothing else pings");
        let keepalive = *self.keepalive.lock();
        let (mut gone, mut yields) = (pin!(keepalive.run(&self.activity, pings, queue)), false);
        let end = poll_fn(|context| {
            // Other tasks may have requests to send as well. After one yield, all leave in one write.
            yields = !yields && self.activity.state.lock().unary_calls > 1;
            if yields {
                context.waker().wake_by_ref();
                return Poll::Pending;
            }
            // Read first, so that data that has already arrived is not mistaken for silence.
            match pin!(&mut self.http2).poll(context) {
                Poll::Ready(end) => Poll::Ready(Some(end)),
                Poll::Pending => gone.as_mut().poll(context).map(|()| None),
            }
        });

        match end.await {
            None => tracing::warn!("the server did not respond to a ping; closing the connection"),
            Some(Ok(())) => {}
            Some(Err(error)) => {
                tracing::debug!(%error, "a connection failed");
                // As in grpc-go, later connections ping half as often. h2 exposes the debug data of
                // a GOAWAY frame only in the error's text.
                if error.is_go_away() && error.to_string().contains("too_many_pings") {
                    let interval = &mut self.keepalive.lock().interval;
                    *interval = interval.saturating_mul(2);
                }
            }
        }
    }
}

/// The runtime may also drop the task before the connection ends.
impl Drop for ConnectionTask {
    fn drop(&mut self) {
        self.activity.end();
        telemetry::connection(&self.sink, &self.endpoint, ConnectionEvent::Down, "");
    }
}
