//! Stops a member that runs on a clone of the data of another running process.
//!
//! The cluster reaches the original at the member's peer URLs. So a member asks these URLs once
//! after its start, and finds either itself or that other process.

use keystead_storage::halt::halt;

use super::member_list::fetch_member_lists;
use super::{DIAL_TIMEOUT, Peers};
use crate::advice::ADD_MEMBER;

/// Exits the process if another one responds as this member.
pub(crate) async fn run(peers: Peers) {
    let shared = &peers.shared;
    // A copy of the only voter is a cluster of its own, and disturbs no other member.
    if shared.member_state.is_lone_voter() {
        return;
    }
    let me = shared.me.member_id;
    let urls = shared.member_state.addresses.of(me);
    let member_lists = fetch_member_lists(&urls, shared.tls.as_ref(), None, DIAL_TIMEOUT).await;
    for (url, member_list) in urls.iter().zip(member_lists) {
        if member_list.is_ok_and(|it| {
            (it.cluster_id, it.member_id) == (shared.me.cluster_id, me)
                && it.process != shared.process
        }) {
            halt(&format!(
                "member {me:x} already runs at {url}, so this process has a clone of its data directory. To add a member, \
                 {ADD_MEMBER}"
            ));
        }
    }
}
