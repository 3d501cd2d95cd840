//! Finds out to which members this one could send log entries in time, for `leading/handover.rs`.
//!
//! The probe is a series of padded pings. It uses the connections for the log, which a follower
//! does not need, so a link that drops the padding blocks no vote.

use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use keystead_proto::peer::{LinkProbe, Ping, peer_request};
use tokio::time::timeout;

use super::Peers;

/// The padding of one ping, and so the most that a failed probe leaves on a slow link. It fills
/// several packets of any size.
static PADDING: [u8; 32 << 10] = [0; _];

/// Sends the bytes to all members at once, and returns those that received them in time.
pub(crate) async fn run(peers: &Peers, probe: &LinkProbe) -> Vec<u64> {
    let limit = Duration::from_millis(probe.limit_ms);
    let members = probe.members.iter();
    let sending =
        Vec::from_iter(members.map(|member| timeout(limit, send(peers, *member, probe.bytes))));
    join_all(sending)
        .await
        .into_iter()
        .flatten()
        .flatten()
        .collect()
}

async fn send(peers: &Peers, member: u64, bytes: u64) -> Option<u64> {
    let connections = peers.connections(member);
    for _ in 0..=bytes / PADDING.len() as u64 {
        let padding = Bytes::from_static(&PADDING);
        let ping = peer_request::Body::Ping(Ping {
            padding,
            ..Ping::default()
        });
        connections.log.call(ping).await.ok()?;
    }
    Some(member)
}
