//! Serves one connection of a browser with `hyper`, and passes it to [`watch`] if it becomes a WebSocket.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use http::Request;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::server::conn::http1::Builder;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use keystead_client::mutex::Mutex;
use tokio::net::TcpStream;

use crate::routes::{Routes, WatchAccepted};
use crate::watch;

/// How long a connection may be idle or take to send a request's headers.
const HEADERS_TIMEOUT: Duration = Duration::from_secs(120);

/// Serves a connection until it ends.
pub(crate) async fn serve(socket: TcpStream, routes: Arc<Routes>) {
    // Without it, answers are only slower.
    let _unset = socket.set_nodelay(true);
    let upgrade = Arc::new(Mutex::new(None));
    let service = service_fn({
        let (routes, upgrade) = (routes.clone(), upgrade.clone());
        move |mut request: Request<Incoming>| {
            let (routes, upgrade) = (routes.clone(), upgrade.clone());
            async move {
                let offered = hyper::upgrade::on(&mut request);
                let mut answer = routes.answer(request).await;
                if let Some(WatchAccepted { token }) = answer.extensions_mut().remove() {
                    *upgrade.lock() = Some((offered, token));
                }
                Ok::<_, Infallible>(answer.map(Full::new))
            }
        }
    });
    let connection = Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEADERS_TIMEOUT)
        .serve_connection(TokioIo::new(socket), service);
    if let Err(error) = connection.with_upgrades().await {
        tracing::debug!(%error, "a browser's connection broke");
    }
    let upgrade = upgrade.lock().take();
    if let Some((offered, token)) = upgrade
        && let Ok(upgraded) = offered.await
    {
        watch::serve(upgraded, &routes.client, token).await;
    }
}
