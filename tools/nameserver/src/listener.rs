//! Accepts TCP connections for DNS and for HTTP, and bounds their number.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::time::Duration;

use prometheus::IntCounter;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::sleep;

/// The pause after a failed accept. Without a free descriptor, the next one would fail at once.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Runs `serve` for each connection until this future is dropped, which closes them all. At `limit` connections the
/// oldest makes way for the new one, so that silent clients cannot keep others out.
pub(crate) async fn accept<F: Future<Output = ()> + Send + 'static>(
    listener: TcpListener,
    limit: usize,
    evictions: &IntCounter,
    serve: impl Fn(TcpStream, SocketAddr) -> F,
) -> Infallible {
    let mut tasks = JoinSet::new();
    let mut by_age = VecDeque::<AbortHandle>::new();
    loop {
        let (stream, client) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection");
                sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        while tasks.try_join_next().is_some() {}
        by_age.retain(|task| !task.is_finished());
        if by_age.len() >= limit
            && let Some(oldest) = by_age.pop_front()
        {
            oldest.abort();
            evictions.inc();
        }
        // This fails only on a broken connection, which its task then notices.
        let _ = stream.set_nodelay(true);
        by_age.push_back(tasks.spawn(serve(stream, client)));
    }
}
