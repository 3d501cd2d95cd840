//! Lets a test replace the network of its thread with pipes in memory, so that the client runs in
//! virtual time.

use std::cell::RefCell;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use tokio::io::DuplexStream;

pub(crate) use super::send_queue::SendQueue;
use crate::engine::channel::Boxed;

/// The client's end of a connection.
pub(crate) type Socket = (DuplexStream, SendQueue);

/// What a client uses instead of DNS and sockets.
pub(crate) trait Network: Send + Sync {
    fn look_up<'a>(&'a self, _host: &'a str) -> Boxed<'a, io::Result<Vec<SocketAddr>>> {
        Box::pin(async { Ok(vec![SocketAddr::from(([192, 0, 2, 1], 0))]) })
    }

    fn connect<'a>(
        &'a self,
        endpoint: &'a str,
        address: SocketAddr,
    ) -> Boxed<'a, io::Result<Socket>>;
}

/// A network that connects to an endpoint at once.
impl<F: Fn(&str) -> io::Result<DuplexStream> + Send + Sync> Network for F {
    fn connect<'a>(&'a self, endpoint: &'a str, _: SocketAddr) -> Boxed<'a, io::Result<Socket>> {
        Box::pin(async move { Ok((self(endpoint)?, SendQueue::Unknown)) })
    }
}

thread_local! {
    static NETWORK: RefCell<Option<Arc<dyn Network>>> = const { RefCell::new(None) };
}

/// Makes the clients on this thread use `network` for endpoints with a host name.
pub(crate) fn install(network: impl Network + 'static) {
    NETWORK.set(Some(Arc::new(network)));
}

/// `None` if this thread uses the real network.
pub(crate) fn network() -> Option<Arc<dyn Network>> {
    NETWORK.with_borrow(Clone::clone)
}
