//! The check of `--strict-reconfig-check`, on etcd and on Keystead.

use std::time::{Duration, Instant};

use keystead_proto::etcdserverpb::MemberAddRequest;
use keystead_tests::{Cluster, Kind, kinds};

use super::add_member;

/// How long the members must have been connected.
const HEALTH_INTERVAL: Duration = Duration::from_secs(5);

#[tokio::test]
async fn members_change_once_the_present_ones_have_been_connected_for_some_time() {
    futures::future::join_all(kinds().map(add_early)).await;
}

/// Adds a member to a new cluster as early as possible.
async fn add_early(kind: Kind) {
    let Some(mut cluster) = Cluster::prepare(kind, 3, &[]).await else {
        return;
    };
    let begin = Instant::now();
    for member in 0..3 {
        cluster.member(member).launch();
    }
    cluster.ready().await;
    let addition = MemberAddRequest {
        peer_urls: vec!["http://127.0.0.1:1".to_owned()],
        is_learner: true,
    };
    add_member(&cluster, 1, addition).await;
    assert!(begin.elapsed() >= HEALTH_INTERVAL, "{kind:?}");
}
