//! HTTP/2 pings that detect a frozen backend, and the calls that make a healthy backend tolerate
//! them.
//!
//! With default settings, gRPC servers in Go, Java and C++ close a connection that sends more than
//! two pings in a row too early, which would fail every long, quiet call. Any response resets their
//! count. So a connection with running calls also sends a health check now and then. Its result
//! does not matter, and the backend need not implement it.

use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use http::Request;
use http_body_util::Full;
use tokio::time::{sleep, timeout};
use tonic::body::Body;
use tonic::transport::{Channel, Endpoint};
use tower::ServiceExt;

/// The silence after which a connection with running calls sends a ping. It is the minimum of
/// gRPC's own clients.
const PING_INTERVAL: Duration = Duration::from_secs(10);
/// The connection fails if a ping has no response for this long.
const PING_TIMEOUT: Duration = Duration::from_secs(5);
/// Leaves room for two pings between responses.
const CHECK_INTERVAL: Duration = Duration::from_secs(20);
/// The gRPC frame of an empty message.
const EMPTY_MESSAGE: &[u8] = &[0; 5];

/// Keeps the health checks of a connection going. The pool of connections has one.
#[derive(Clone)]
pub(crate) struct Keepalive(Arc<Shared>);

struct Shared {
    channel: Channel,
    /// Each running call has a clone.
    calls: Arc<()>,
}

impl Keepalive {
    /// Creates a lazy channel with keepalives.
    pub(crate) fn connect(target: Endpoint) -> (Channel, Keepalive) {
        let channel = target
            .http2_keep_alive_interval(PING_INTERVAL)
            .keep_alive_timeout(PING_TIMEOUT)
            .keep_alive_while_idle(false)
            .connect_lazy();
        let shared = Arc::new(Shared {
            channel: channel.clone(),
            calls: Arc::default(),
        });
        tokio::spawn(check_until_dropped(Arc::downgrade(&shared)));
        (channel, Keepalive(shared))
    }

    /// A call counts as running until the result is dropped, even after its connection has left the
    /// pool.
    pub(crate) fn begin_call(self) -> impl Send + 'static {
        (self.0.calls.clone(), self)
    }
}

async fn check_until_dropped(shared: Weak<Shared>) {
    loop {
        sleep(CHECK_INTERVAL).await;
        let Some(shared) = shared.upgrade() else {
            return;
        };
        if Arc::strong_count(&shared.calls) > 1 {
            let check = shared.channel.clone().oneshot(health_check());
            drop(timeout(PING_TIMEOUT, check).await);
        }
    }
}

fn health_check() -> Request<Body> {
    Request::post("/grpc.health.v1.Health/Check")
        .header("content-type", "application/grpc")
        .header("te", "trailers")
        .body(Body::new(Full::new(Bytes::from_static(EMPTY_MESSAGE))))
        .expect("the path and the headers are valid")
}
