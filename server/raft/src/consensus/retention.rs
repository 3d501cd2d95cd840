//! Lets members learn how much history the others keep. The server compacts; consensus only carries
//! the figure.

use std::time::Duration;

use futures::future::join_all;
use keystead_proto::peer::Ping;
use tokio::time::timeout;

use super::Consensus;

impl Consensus {
    /// Reports this member's periodic compaction to the others. Later calls do nothing.
    pub fn announce_retention(&self, retention: Duration) {
        self.0.member_state.retention.get_or_init(|| retention);
    }

    /// The retention that this member has announced.
    pub fn retention(&self) -> Option<Duration> {
        self.0.member_state.retention.get().copied()
    }

    /// The shortest retention among the other members that respond within `limit`.
    pub async fn shortest_retention_of_others(&self, limit: Duration) -> Option<Duration> {
        let peers = &self.0.peers;
        let ping = |id| timeout(limit, peers.ping(id, Ping::default()));
        let pongs = join_all(Vec::from_iter(peers.connected().into_iter().map(ping))).await;

        let announced = pongs
            .into_iter()
            .flatten()
            .flatten()
            .map(|it| it.retention_ms);
        announced
            .filter(|it| *it > 0)
            .min()
            .map(Duration::from_millis)
    }
}
