//! Members of different releases: the log holds only what all of them understand, and a member that
//! is too old says so.

mod directories;
mod peer;
mod rolling;

use keystead_proto::etcdserverpb::cluster_client::ClusterClient;
use keystead_proto::etcdserverpb::downgrade_request::DowngradeAction;
use keystead_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use keystead_proto::etcdserverpb::{
    DowngradeRequest, MemberAddRequest, PutRequest, RangeRequest, StatusRequest,
};
use keystead_proto::internal::{Downgrade, Record, RecordKind};
use keystead_proto::peer::{
    Forward, Hello, MemberList, Reason, Welcome, peer_request, peer_response,
};
use keystead_proto::replication::DemoteRequest;
use keystead_proto::replication::replication_client::ReplicationClient;
use keystead_tests::{Cluster, Kind, Server, Unary, free_address};
use prost::Message as _;
use tokio::net::TcpListener;
use tonic::transport::Channel;
use tonic::{Code, Status};

use crate::history::{fails, history, ok};
use peer::Peer;

/// The format of a release that does not exist yet.
const FUTURE: u32 = 1000;
/// A field with the number 31, which no message has.
const UNKNOWN_FIELD: &[u8] = b"\xf8\x01\x01";

/// A leader and a learner that only the test plays.
struct WithLearner {
    leader: Server,
    hello: Hello,
    term: u64,
}

impl WithLearner {
    async fn start() -> Self {
        let leader = Server::keystead().await;
        let addition = MemberAddRequest {
            peer_urls: vec![format!("http://{}", free_address())],
            is_learner: true,
        };
        let mut cluster = ClusterClient::new(leader.channel());
        let added = cluster.member_add(addition).await.expect("a learner");
        let status = StatusRequest {}.send(leader.channel()).await;
        let header = status.expect("a status").header.expect("a header");
        let hello = Hello {
            cluster_id: header.cluster_id,
            from: added.into_inner().member.expect("a member").id,
            to: header.member_id,
            ..Hello::default()
        };
        let term = header.raft_term;
        Self {
            leader,
            hello,
            term,
        }
    }

    async fn dial_as(&self, newest_format: u32) -> (Peer, Welcome) {
        let hello = Hello {
            newest_format,
            ..self.hello.clone()
        };
        Peer::dial(self.leader.flag("--listen-peer-urls"), hello).await
    }

    /// Forwards one encoded record. Returns the text of its refusal.
    async fn forward_as(&self, newest_format: u32, record: Vec<u8>) -> Option<String> {
        let forward = Forward {
            term: self.term,
            records: vec![record.into()],
            ..Forward::default()
        };
        let (mut peer, _) = self.dial_as(newest_format).await;
        match peer.call(peer_request::Body::Forward(forward)).await {
            peer_response::Body::ForwardAccepted(_) => None,
            peer_response::Body::Refused(refused) if refused.reason() == Reason::NotUnderstood => {
                Some(refused.text)
            }
            other => panic!("{other:?}"),
        }
    }
}

fn record(kind: impl Into<i32>, payload: &[u8]) -> Vec<u8> {
    let record = Record {
        kind: kind.into(),
        payload: payload.to_vec().into(),
        ..Record::default()
    };
    record.encode_to_vec()
}

async fn enable_downgrade(channel: Channel) -> Result<(), Status> {
    let request = DowngradeRequest {
        action: DowngradeAction::Enable.into(),
        version: "3.5".into(),
    };
    MaintenanceClient::new(channel)
        .downgrade(request)
        .await
        .map(drop)
}

#[tokio::test]
async fn the_leader_refuses_forwarded_records_that_a_member_could_not_apply() {
    let mut cluster = WithLearner::start().await;
    let put = PutRequest {
        key: "k".into(),
        ..Default::default()
    };
    let put = put.encode_to_vec();
    let put_with_more = record(RecordKind::Put, &[&put, UNKNOWN_FIELD].concat());
    let record_with_more = [&record(RecordKind::Put, &put), UNKNOWN_FIELD].concat();
    let downgrade = record(RecordKind::Downgrade, &Downgrade::default().encode_to_vec());
    for (format, record, reason) in [
        (FUTURE, record(99, b""), "unknown kind 99"),
        (0, record(99, b""), "unknown kind 99"),
        (FUTURE, record(RecordKind::Put, b"\xff"), "can't be decoded"),
        (FUTURE, put_with_more.clone(), "a field that the leader"),
        (FUTURE, record_with_more, "a field that the leader"),
        (0, downgrade, "runs an older release"),
    ] {
        let refusal = cluster.forward_as(format, record).await.expect(reason);
        assert!(refusal.contains(reason), "{refusal}");
    }
    // A member of the first format passes on what its client sent.
    assert_eq!(cluster.forward_as(0, put_with_more).await, None);
    cluster.leader.kill();
    cluster.leader.restart().await;
    let read = RangeRequest {
        key: "k".into(),
        ..Default::default()
    };
    let read = read.send(cluster.leader.channel()).await.expect("a read");
    assert_eq!(read.kvs[0].version, 1);
}

#[tokio::test]
async fn a_newer_format_is_used_only_when_all_understand_it_and_then_keeps_older_members_out() {
    let mut cluster = WithLearner::start().await;
    let learner = format!("member {:x}", cluster.hello.from);
    for (format, lacks) in [
        (None, "has not been reached"),
        (Some(0), "runs an older release"),
    ] {
        if let Some(format) = format {
            assert_eq!(cluster.dial_as(format).await.1.refusal, "");
        }
        let refused = enable_downgrade(cluster.leader.channel()).await;
        let refused = refused.expect_err("the learner does not understand it");
        assert_eq!(refused.code(), Code::FailedPrecondition);
        assert!(
            refused.message().contains(&format!("{learner} {lacks}")),
            "{refused}"
        );
    }
    assert_eq!(cluster.dial_as(FUTURE).await.1.cluster_format, 1);
    let enabled = enable_downgrade(cluster.leader.channel()).await;
    enabled.expect("all members understand it");
    cluster.leader.kill();
    cluster.leader.restart().await;
    let (_, welcome) = cluster.dial_as(0).await;
    assert_eq!(welcome.cluster_format, 2);
    assert!(
        welcome.refusal.contains(&format!("{learner} is too old")),
        "{welcome:?}"
    );
}

#[tokio::test]
async fn a_cluster_that_has_had_an_older_member_stores_authors_only_when_told_to() {
    let cluster = WithLearner::start().await;
    let has_author = async || {
        ok(&cluster.leader, "put k v").await;
        history(&cluster.leader, "k").await[0]["time"].is_string()
    };
    cluster.dial_as(4).await;
    assert!(!has_author().await);
    fails(&cluster.leader, "history --enable", "runs an older release").await;
    cluster.dial_as(5).await;
    assert!(!has_author().await);
    assert_eq!(cluster.dial_as(5).await.1.cluster_format, 1);
    fails(&cluster.leader, "get k --rev now", "history --enable").await;
    ok(&cluster.leader, "history --enable; history --enable").await;
    assert!(has_author().await);
    assert!(cluster.dial_as(4).await.1.refusal.contains("is too old"));
}

#[tokio::test]
async fn an_upgraded_member_keeps_its_format_under_writes() {
    let mut cluster = WithLearner::start().await;
    // This gives the store a key and the first format, as a build of 0.1.0 before format 5 leaves
    // it.
    ok(&cluster.leader, "put k v").await;
    cluster.leader.kill();
    cluster.leader.restart().await;
    cluster.dial_as(5).await;
    ok(&cluster.leader, "put k v").await;
    assert_eq!(cluster.dial_as(5).await.1.cluster_format, 1);
}

#[tokio::test]
async fn a_cluster_changes_its_role_only_when_all_members_know_roles() {
    let cluster = WithLearner::start().await;
    let mut replication = ReplicationClient::new(cluster.leader.channel());
    let older = format!(
        "needs format 3 on every member, but member {:x} runs an older release",
        cluster.hello.from
    );
    for kind in [RecordKind::Follow, RecordKind::Copy, RecordKind::RoleChange] {
        let refusal = cluster
            .forward_as(2, record(kind, b""))
            .await
            .expect("a refusal");
        assert!(refusal.contains(&older), "{refusal}");
    }
    let refused = replication
        .demote(DemoteRequest {})
        .await
        .expect_err("a member is older");
    assert!(refused.message().contains(&older), "{refused}");
    cluster.dial_as(3).await;
    replication
        .demote(DemoteRequest {})
        .await
        .expect("all members know roles");
    assert!(cluster.dial_as(2).await.1.refusal.contains("is too old"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_is_too_old_for_its_cluster_exits_and_says_why() {
    // The second member is a founder and learns it when it dials. The third one joins and learns it
    // from the member list.
    let cluster = Cluster::prepare_with_spares(Kind::Keystead, 2, 1, &[]).await;
    let mut cluster = cluster.expect("only etcd may be missing");
    let url = cluster.member(0).flag("--listen-peer-urls");
    let listener = TcpListener::bind(url.trim_start_matches("http://")).await;
    let listener = listener.expect("the member does not run");
    let newer = tokio::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            let mut peer = Peer(socket);
            let is_inquiry = peer.receive::<Hello>().await.is_none_or(|it| it.to == 0);
            let member_list = MemberList {
                format: FUTURE,
                members: vec![Vec::new().into()],
                ..MemberList::default()
            };
            let welcome = Welcome {
                version: 1,
                member_list: is_inquiry.then_some(member_list),
                cluster_format: if is_inquiry { 0 } else { FUTURE },
                ..Welcome::default()
            };
            peer.send(&welcome).await;
        }
    });
    for member in [1, 2] {
        let member = cluster.member(member);
        let ended = member.try_restart().await.expect_err("it is too old");
        assert_eq!(ended.code(), Some(1));
        let log = member.log();
        assert!(
            log.contains("too old for the cluster: the cluster uses format 1000"),
            "{log}"
        );
    }
    newer.abort();
}
