//! Serves clients on the caller's runtime, in place of the acceptor's and the shards' threads. Built
//! only with the feature `simulation`.

use std::io;
use std::rc::Rc;

use keystead_tls::{AcceptedSocket, Socket};
use tokio::net::UnixListener;
use tokio::sync::watch;

use super::{ConnectionLimits, Handler, Traffic, connection};
use crate::threads::task::spawn_local;

/// Accepts connections until that fails. They end with the runtime.
pub(crate) async fn serve(
    listener: UnixListener,
    limits: ConnectionLimits,
    handler: impl Handler,
    stopping: watch::Receiver<bool>,
) -> io::Result<()> {
    let (limits, handler) = (Rc::new(limits), Rc::new(handler));
    loop {
        let (socket, _) = listener.accept().await?;
        let socket = AcceptedSocket::plain(Socket::Unix(socket.into_std()?));
        let (limits, handler, stopping) = (limits.clone(), handler.clone(), stopping.clone());
        spawn_local(async move {
            let served = connection::serve(socket, Traffic::All, limits, handler, stopping);
            served.await.expect("the runtime has accepted the socket");
        });
    }
}
