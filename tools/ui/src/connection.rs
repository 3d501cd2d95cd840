//! Serves one connection of a browser, and passes it to [`watch`] if it becomes a WebSocket.

use std::cell::Cell;

use http_body_util::Full;
use keystead_listener::serve_http;
use tokio::net::TcpStream;

use crate::routes::{Routes, WatchAccepted};
use crate::watch;

/// Serves a connection until it ends.
pub(crate) async fn serve(socket: TcpStream, routes: &Routes) {
    let upgrade = &Cell::new(None);
    let respond = move |mut request| async move {
        let offered = hyper::upgrade::on(&mut request);
        let mut response = routes.respond(request).await;
        if let Some(WatchAccepted { token }) = response.extensions_mut().remove() {
            upgrade.set(Some((offered, token)));
        }
        response.map(Full::new)
    };
    serve_http(socket, respond).await;
    if let Some((offered, token)) = upgrade.take()
        && let Ok(upgraded) = offered.await
    {
        watch::serve(upgraded, &routes.client, token).await;
    }
}
