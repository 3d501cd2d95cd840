//! The address at which each member's connection for calls was last dialled, so that members can elect a leader while
//! DNS fails.
//!
//! A restarted member may have a new address under the same name. So a name is always looked up first, and an address is
//! used for new connections only while the connection to it is still open.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use parking_lot::Mutex;

/// The addresses, by member.
#[derive(Default)]
pub(super) struct LastAddresses(Mutex<BTreeMap<u64, Dialled>>);

struct Dialled {
    url: String,
    address: SocketAddr,
    is_open: bool,
}

impl LastAddresses {
    pub(super) fn connected(&self, member: u64, url: String, address: SocketAddr) {
        let dialled = Dialled {
            url,
            address,
            is_open: true,
        };
        self.0.lock().insert(member, dialled);
    }

    pub(super) fn disconnected(&self, member: u64) {
        if let Some(dialled) = self.0.lock().get_mut(&member) {
            dialled.is_open = false;
        }
    }

    /// The address of the open connection to `url`.
    pub(super) fn open(&self, member: u64, url: &str) -> Option<SocketAddr> {
        let all = self.0.lock();
        let dialled = all.get(&member).filter(|it| it.is_open && it.url == url);
        dialled.map(|it| it.address)
    }

    /// The address of the last connection to `url`, even if it is closed.
    pub(super) fn last(&self, member: u64, url: &str) -> Option<SocketAddr> {
        let all = self.0.lock();
        let dialled = all.get(&member).filter(|it| it.url == url);
        dialled.map(|it| it.address)
    }
}
