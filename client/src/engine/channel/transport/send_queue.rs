//! Measures how much of what was written to a socket its peer has not acknowledged. The peer's kernel
//! acknowledges data even while its process is busy, so this tells a dead connection from a slow one.

#[cfg(all(test, unix))]
use std::sync::{Arc, atomic::AtomicU64, atomic::Ordering::Relaxed};

use crate::platform::{Descriptor, unacknowledged_bytes};

/// The send queue of a socket. It must not be measured after the socket was closed.
pub(crate) enum SendQueue {
    /// The socket does not use TCP.
    Unknown,
    Tcp(Descriptor),
    #[cfg(all(test, unix))]
    InMemory(Arc<AtomicU64>),
}

impl SendQueue {
    /// `None` if the system does not report it.
    pub(super) fn length_bytes(&self) -> Option<u64> {
        match self {
            SendQueue::Unknown => None,
            SendQueue::Tcp(socket) => unacknowledged_bytes(*socket),
            #[cfg(all(test, unix))]
            SendQueue::InMemory(bytes) => Some(bytes.load(Relaxed)),
        }
    }
}
