//! Which requests of a follower a leader responds to.

use bytes::Bytes;
use keystead_proto::peer::{LeaderRequest, MemberChange, leader_request::Body};
use keystead_state::Refusal;
use prost::Message as _;

use super::cluster::Cluster;
use super::{TIMEOUT, eventually};
use crate::Urgency;

#[test]
fn a_leader_without_recent_acknowledgements_accepts_a_change_but_no_renewal() {
    // Two of four members are no quorum. The leader steps down only after a second election
    // timeout, in which the test must end.
    let mut cluster = Cluster::started_with(4, |config| config.election_timeout *= 4);
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    let leader = cluster.leader();
    let follower = (leader + 1) % 4;
    eventually("an acknowledgement", || cluster.member(leader).leads());
    cluster.kill((leader + 2) % 4);
    cluster.kill((leader + 3) % 4);
    eventually("the last acknowledgement to be too old", || {
        !cluster.member(leader).leads()
    });
    let call = |body| {
        let request = Bytes::from(LeaderRequest { body: Some(body) }.encode_to_vec());
        let response = cluster
            .member(follower)
            .call_leader(request, Urgency::Immediate, TIMEOUT);
        runtime.block_on(response).map(drop)
    };
    assert_eq!(call(Body::Renew(7)), Err(Refusal::NoLeader));
    assert_eq!(call(Body::Change(MemberChange::default())), Ok(()));
}
