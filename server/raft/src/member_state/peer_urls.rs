//! The peer URLs at which the members are dialled. They come from the latest membership, and are
//! looked up for every dial.

use std::collections::BTreeMap;

use parking_lot::Mutex;

use crate::types::member_info::Membership;

/// The members' peer URLs, by member id.
#[derive(Default)]
pub(crate) struct PeerUrls(Mutex<BTreeMap<u64, Vec<String>>>);

impl PeerUrls {
    /// Adds the addresses in a membership. Members that it lacks keep theirs, because the
    /// membership may be rolled back.
    pub(crate) fn learn(&self, membership: &Membership) {
        let nodes = membership.nodes();
        self.0
            .lock()
            .extend(nodes.map(|(id, node)| (*id, node.peer_urls.to_vec())));
    }

    /// The peer URLs of a member; empty if the member is unknown.
    pub(crate) fn of(&self, id: u64) -> Vec<String> {
        self.0.lock().get(&id).cloned().unwrap_or_default()
    }
}
