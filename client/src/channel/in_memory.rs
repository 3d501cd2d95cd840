//! Lets a test replace the network of its thread with pipes in memory, so that the client runs in virtual time.

use std::cell::RefCell;
use std::io;

use tokio::io::DuplexStream;

type Connect = Box<dyn Fn(&str) -> io::Result<DuplexStream>>;

thread_local! {
    static CONNECT: RefCell<Option<Connect>> = const { RefCell::new(None) };
}

/// Makes the clients on this thread call `connect` with an endpoint instead of dialling it.
pub(crate) fn install(connect: impl Fn(&str) -> io::Result<DuplexStream> + 'static) {
    CONNECT.set(Some(Box::new(connect)));
}

/// `None` if this thread uses the real network.
pub(super) fn connect(endpoint: &str) -> Option<io::Result<DuplexStream>> {
    CONNECT.with_borrow(|connect| connect.as_ref().map(|connect| connect(endpoint)))
}
