//! The writes with which an operator takes a lock away. The web UI runs the same cases.

use std::time::Duration;

use bytes::Bytes;
use keystead_client::{Client, LockClient};
use keystead_proto::etcdserverpb::compare::TargetUnion;
use keystead_proto::etcdserverpb::request_op::Request;
use keystead_proto::etcdserverpb::response_op::Response;
use keystead_proto::etcdserverpb::{
    LeaseGrantRequest, LeaseGrantResponse, LeaseKeepAliveRequest, LeaseKeepAliveResponse,
    LeaseTimeToLiveResponse, PutResponse, ResponseOp, TxnRequest, TxnResponse,
};

use crate::member::{Call, Member, Reply, say};

/// The holder has the key `x/2a`, the fencing token 5 and a TTL of 10 seconds.
#[derive(serde::Deserialize)]
struct Case {
    /// The grace period that the operator asks for.
    grace: Option<u64>,
    /// The TTL with which an earlier attempt has granted the handover's lease.
    earlier: Option<i64>,
    /// The holder has released the lock meanwhile.
    #[serde(default)]
    released: bool,
    /// The grace period that the holder gets.
    secs: Option<u64>,
    writes: Vec<String>,
}

fn reply(call: &Call, earlier: Option<i64>, released: bool) -> Reply {
    match (call.method.as_str(), earlier) {
        ("LeaseTimeToLive", _) => say(&LeaseTimeToLiveResponse {
            ttl: 7,
            granted_ttl: 10,
            ..Default::default()
        }),
        ("LeaseGrant", Some(_)) => Reply::Fail(9, "etcdserver: lease already exists"),
        ("LeaseGrant", None) => say(&LeaseGrantResponse {
            ttl: call.read::<LeaseGrantRequest>().ttl,
            ..Default::default()
        }),
        ("LeaseKeepAlive", Some(ttl)) => say(&LeaseKeepAliveResponse {
            ttl,
            ..Default::default()
        }),
        ("Txn", _) if released => say(&TxnResponse::default()),
        ("Txn", _) => say(&TxnResponse {
            header: None,
            succeeded: true,
            responses: vec![ResponseOp {
                response: Some(Response::ResponsePut(PutResponse::default())),
            }],
        }),
        _ => Reply::Silence,
    }
}

fn writes(member: &Member) -> Vec<String> {
    let mut writes = Vec::new();
    for call in member.calls("LeaseGrant") {
        let LeaseGrantRequest { id, ttl } = call.read();
        writes.push(format!("grant {id:x} {ttl}"));
    }
    for call in member.calls("LeaseKeepAlive") {
        let LeaseKeepAliveRequest { id } = call.read();
        writes.push(format!("renew {id:x}"));
    }
    for call in member.calls("Txn") {
        let txn: TxnRequest = call.read();
        let (Some(TargetUnion::CreateRevision(created)), Some(Request::RequestPut(put))) =
            (&txn.compare[0].target_union, &txn.success[0].request)
        else {
            panic!("unexpected transaction: {txn:?}");
        };
        assert!(put.ignore_value);
        let (key, lease) = (put.key.escape_ascii(), put.lease);
        writes.push(format!("move {key} to {lease:x} if created at {created}"));
    }
    writes
}

#[tokio::test]
async fn the_key_of_a_holder_moves_to_the_lease_of_its_handover() {
    let holder = LockClient {
        process: None,
        value: Bytes::new(),
        key: Bytes::from_static(b"x/2a"),
        lease: 0x2a,
        fencing_token: 5,
    };
    let table = include_str!("../handovers.json");
    for case in serde_json::from_str::<Vec<Case>>(table).expect("the table is valid") {
        let (earlier, released) = (case.earlier, case.released);
        let member = Member::start(move |call| reply(call, earlier, released)).await;
        let mut options = member.options();
        // No case may time out on a loaded machine.
        options.call.deadline = Duration::from_secs(60);
        let client = Client::lazy(options).expect("the URL is valid");
        let grace = case.grace.map(Duration::from_secs);
        let handover = client.take_away(&holder, grace).await;
        let handover = handover.expect("the member accepts the handover");
        assert_eq!(handover.map(|it| it.grace().as_secs()), case.secs);
        assert_eq!(writes(&member), case.writes);
    }
}
