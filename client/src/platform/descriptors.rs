//! The file descriptors of the client's connections and of servers that a language binding started.
//! A forked child process inherits copies of them, which would keep the connections open after the
//! parent has exited. Language bindings close the copies in the child with [`forget_descriptors`];
//! this file never closes any.

use std::os::fd::{AsRawFd, RawFd};
use std::sync::atomic::{AtomicI32, Ordering};

/// The most descriptors to remember. A process has few connections; copies beyond this limit stay
/// open in a child.
const MAX_DESCRIPTORS: usize = 1024;
const UNUSED: RawFd = -1;

/// Without a lock, because the thread that held it would not exist in a child.
static OPEN: [AtomicI32; MAX_DESCRIPTORS] = [const { AtomicI32::new(UNUSED) }; MAX_DESCRIPTORS];

/// Registers a descriptor until it is dropped, which must happen before the descriptor is closed.
#[derive(Debug)]
pub struct RegisteredDescriptor(Option<&'static AtomicI32>);

impl RegisteredDescriptor {
    /// Registers the descriptor of `socket`.
    pub fn new(socket: &impl AsRawFd) -> RegisteredDescriptor {
        let descriptor = socket.as_raw_fd();
        let claim = |slot: &&AtomicI32| {
            let claimed =
                slot.compare_exchange(UNUSED, descriptor, Ordering::Relaxed, Ordering::Relaxed);
            claimed.is_ok()
        };
        RegisteredDescriptor(OPEN.iter().find(claim))
    }
}

impl Drop for RegisteredDescriptor {
    fn drop(&mut self) {
        if let Some(slot) = self.0 {
            slot.store(UNUSED, Ordering::Relaxed);
        }
    }
}

/// Clears the list of the client's socket descriptors and passes each one to `report`. Call it
/// first in a forked child, where they are copies of the parent's. It neither allocates nor blocks.
pub fn forget_descriptors(report: impl FnMut(RawFd)) {
    let listed = OPEN.iter().map(|slot| slot.swap(UNUSED, Ordering::Relaxed));
    listed
        .filter(|&descriptor| descriptor != UNUSED)
        .for_each(report);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_descriptor_is_registered_until_its_guard_is_dropped() {
        let socket = std::net::UdpSocket::bind("127.0.0.1:0").expect("a port");
        let descriptor = socket.as_raw_fd();
        let listed = || {
            let mut slots = OPEN.iter();
            slots.any(|slot| slot.load(Ordering::Relaxed) == descriptor)
        };
        let in_list = RegisteredDescriptor::new(&socket);
        assert!(listed());
        drop(in_list);
        assert!(!listed());
    }
}
