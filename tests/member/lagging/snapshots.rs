//! A running follower misses one kind of log record after the other, and gets a snapshot instead
//! each time. It must then behave as the follower that has applied the log, also in what it keeps
//! outside the store: tokens, leases, open streams and the cluster's role.

use keystead_proto::etcdserverpb::DeleteRangeRequest;
use keystead_proto::internal::{LaterRecordKind, RecordKind};
use keystead_tests::{Link, TINY_LIMITS, Unary, eventually};

use super::exchange::{Exchange, Outcome, Transport};
use super::{ADD_ROOT, Call, SNAPSHOT_BEGINS, Site, until_purged};

/// The size of a log segment with `TINY_LIMITS`.
const SEGMENT_BYTES: usize = 64 << 10;
const DENIED: &str = "permission denied";
const INVALID: &str = "invalid auth token";

/// What one snapshot replaces, and how it shows.
struct Step {
    /// The kind of log record. Changes of the membership have none.
    kind: &'static str,
    changes: &'static [Call],
    /// Calls, and a text that their outcome has after the changes, but not before.
    probes: &'static [(Call, &'static str)],
    /// A stream that is opened before the changes, and a text in its next message or its status.
    stream: Option<(Call, &'static str)>,
}

#[rustfmt::skip]
const FIRST_STATE: &[Call] = &[
    ("root", "KV/Put", r#"{"key": <seat/1>, "value": <first>}"#),
    ("root", "KV/Put", r#"{"key": <seat/2>, "value": <second>}"#),
    ("root", "Lease/LeaseGrant", r#"{"ID": 7, "TTL": 3600}"#),
    ("root", "KV/Put", r#"{"key": <leased>, "lease": 7}"#),
    ("root", "Auth/UserAdd", r#"{"name": "alice", "password": "old"}"#),
    ("root", "Auth/UserAdd", r#"{"name": "bob", "password": "old"}"#),
    ("root", "Auth/RoleAdd", r#"{"name": "reader"}"#),
    ("root", "Auth/RoleGrantPermission", r#"{"name": "reader", "perm": {"key": <key>}}"#),
    ("root", "Auth/UserGrantRole", r#"{"user": "bob", "role": "reader"}"#),
];

const fn read_by(user: &'static str) -> Call {
    (user, "KV/Range", r#"{"key": <key>}"#)
}

const fn watch_by(user: &'static str) -> Call {
    (user, "Watch/Watch", r#"{"create_request": {"key": <key>}}"#)
}

const LEASES: Call = ("root", "Lease/LeaseLeases", "{}");
const RENEWAL: Call = ("root", "Lease/LeaseKeepAlive", r#"{"ID": 8}"#);
const SEAT: Call = ("alice", "KV/Range", r#"{"key": <seat/2>}"#);
const WRITE: Call = ("root", "KV/Put", r#"{"key": <other>}"#);

/// Each step continues from the state after the one before.
#[rustfmt::skip]
const STEPS: &[Step] = &[
    Step {
        kind: "PUT",
        changes: &[("root", "KV/Put", r#"{"key": <key>, "value": <one>}"#)],
        probes: &[(read_by("root"), "<one>")],
        stream: Some((watch_by("root"), "<one>")),
    },
    Step {
        kind: "DELETE_RANGE",
        changes: &[("root", "KV/DeleteRange", r#"{"key": <seat/1>}"#)],
        probes: &[(("root", "Election/Leader", r#"{"name": <seat>}"#), "<second>")],
        stream: Some((("root", "Election/Observe", r#"{"name": <seat>}"#), "<second>")),
    },
    Step {
        kind: "TXN",
        changes: &[("root", "KV/Txn", r#"{"success": [{"request_put": {"key": <key>, "value": <two>, "lease": 7}}, {"request_put": {"key": <key2>}}]}"#)],
        probes: &[(("root", "Lease/LeaseTimeToLive", r#"{"ID": 7, "keys": true}"#), "<key>")],
        stream: Some((watch_by("root"), "<two>")),
    },
    Step {
        kind: "COMPACTION",
        changes: &[("root", "KV/Put", r#"{"key": <key>, "value": <two>}"#), ("root", "KV/Compact", r#"{"revision": 4}"#)],
        probes: &[(("root", "KV/Range", r#"{"key": <key>, "revision": 3}"#), "compacted")],
        stream: None,
    },
    Step {
        kind: "LEASE_GRANT",
        changes: &[("root", "Lease/LeaseGrant", r#"{"ID": 8, "TTL": 3600}"#)],
        probes: &[(LEASES, r#"{"ID":"8"}"#), (RENEWAL, r#""TTL":"3600""#)],
        stream: None,
    },
    Step {
        kind: "LEASE_REVOKE",
        changes: &[("root", "Lease/LeaseRevoke", r#"{"ID": 7}"#)],
        probes: &[(LEASES, r#"[{"ID":"8"}]"#), (("root", "Lease/LeaseTimeToLive", r#"{"ID": 7}"#), r#""TTL":"-1""#)],
        stream: Some((("root", "Watch/Watch", r#"{"create_request": {"key": <leased>}}"#), "DELETE")),
    },
    Step {
        kind: "ALARM",
        changes: &[("root", "Maintenance/Alarm", r#"{"action": "ACTIVATE", "memberID": 1, "alarm": "NOSPACE"}"#)],
        probes: &[(("root", "Maintenance/Status", "{}"), "NOSPACE"), (WRITE, "space exceeded")],
        stream: None,
    },
    Step {
        kind: "ALARM",
        changes: &[("root", "Maintenance/Alarm", r#"{"action": "DEACTIVATE", "memberID": 1, "alarm": "NOSPACE"}"#)],
        probes: &[(WRITE, "revision")],
        stream: None,
    },
    Step {
        kind: "AUTH_ENABLE",
        changes: &[("root", "Auth/AuthEnable", "{}"), ("root", "Auth/Authenticate", r#"{"name": "root", "password": "old"}"#)],
        probes: &[(read_by("nobody"), "user name is empty")],
        stream: None,
    },
    Step {
        kind: "AUTHENTICATE",
        changes: &[
            ("alice", "Auth/Authenticate", r#"{"name": "alice", "password": "old"}"#),
            ("bob", "Auth/Authenticate", r#"{"name": "bob", "password": "old"}"#),
        ],
        probes: &[(read_by("alice"), DENIED), (read_by("bob"), "<two>")],
        stream: None,
    },
    Step {
        kind: "ROLE_ADD",
        changes: &[("root", "Auth/RoleAdd", r#"{"name": "added"}"#), ("root", "Auth/RoleGrantPermission", r#"{"name": "added", "perm": {"key": <key>}}"#)],
        probes: &[(("root", "Auth/RoleList", "{}"), "added")],
        stream: None,
    },
    Step {
        kind: "USER_GRANT_ROLE",
        changes: &[("root", "Auth/UserGrantRole", r#"{"user": "alice", "role": "added"}"#)],
        probes: &[(read_by("alice"), "<two>")],
        stream: None,
    },
    Step {
        kind: "ROLE_GRANT_PERMISSION",
        changes: &[("root", "Auth/RoleGrantPermission", r#"{"name": "added", "perm": {"key": <seat/2>}}"#)],
        probes: &[(SEAT, "<second>")],
        stream: None,
    },
    Step {
        kind: "ROLE_REVOKE_PERMISSION",
        changes: &[("root", "Auth/RoleRevokePermission", r#"{"role": "added", "key": <seat/2>}"#)],
        probes: &[(SEAT, DENIED)],
        stream: None,
    },
    Step {
        kind: "ROLE_DELETE",
        changes: &[("root", "Auth/RoleDelete", r#"{"role": "added"}"#)],
        probes: &[(read_by("alice"), DENIED)],
        stream: None,
    },
    Step {
        kind: "USER_CHANGE_PASSWORD",
        changes: &[("root", "Auth/UserChangePassword", r#"{"name": "alice", "password": "new"}"#)],
        probes: &[
            (read_by("alice"), INVALID),
            (("nobody", "Auth/Authenticate", r#"{"name": "alice", "password": "old"}"#), "authentication failed"),
        ],
        stream: None,
    },
    Step {
        kind: "USER_ADD",
        changes: &[
            ("root", "Auth/UserAdd", r#"{"name": "carol", "password": "old"}"#),
            ("root", "Auth/UserGrantRole", r#"{"user": "carol", "role": "reader"}"#),
            ("carol", "Auth/Authenticate", r#"{"name": "carol", "password": "old"}"#),
        ],
        probes: &[(read_by("carol"), "<two>")],
        stream: None,
    },
    Step {
        kind: "USER_REVOKE_ROLE",
        changes: &[("root", "Auth/UserRevokeRole", r#"{"name": "carol", "role": "reader"}"#)],
        probes: &[(read_by("carol"), DENIED)],
        stream: None,
    },
    Step {
        kind: "USER_DELETE",
        changes: &[("root", "Auth/UserDelete", r#"{"name": "bob"}"#)],
        probes: &[(read_by("bob"), INVALID)],
        stream: Some((watch_by("bob"), INVALID)),
    },
    Step {
        kind: "AUTH_DISABLE",
        changes: &[("root", "Auth/AuthDisable", "{}")],
        probes: &[(read_by("nobody"), "<two>")],
        stream: None,
    },
    Step {
        kind: "DOWNGRADE",
        changes: &[("root", "Maintenance/Downgrade", r#"{"action": "ENABLE", "version": "3.5"}"#)],
        probes: &[(("root", "Maintenance/Status", "{}"), "3.5.0")],
        stream: None,
    },
    Step {
        kind: "",
        changes: &[("root", "Cluster/MemberAdd", r#"{"peerURLs": [PEER], "isLearner": true}"#)],
        probes: &[(("root", "Cluster/MemberList", "{}"), "isLearner")],
        stream: None,
    },
    // This is the last step, because a demoted cluster accepts no filler for its log.
    Step {
        kind: "ROLE_CHANGE",
        changes: &[("root", "Replication/Demote", "{}")],
        probes: &[(("root", "Maintenance/Status", "{}"), "role:DEMOTED")],
        stream: Some((watch_by("root"), "learner")),
    },
];

/// Records that no client can request of a running primary: members write them at their start, as
/// the leader, as a standby, or in a recovery.
const INTERNAL: &str = "MEMBER_ATTRIBUTES CLUSTER_VERSION LEASE_CHECKPOINT FOLLOW COPY TIMELINE \
    ROLE_STEP RECORD_AUTHORS RECOVERY SOURCE_FACTS";

#[test]
fn every_kind_of_record_has_a_step_or_is_internal() {
    let name = |number: i32| match RecordKind::try_from(number) {
        Ok(kind) => Some(kind.as_str_name()),
        Err(_) => Some(LaterRecordKind::try_from(number).ok()?.as_str_name()),
    };
    for kind in (1..1000).filter_map(name) {
        let has_step = STEPS.iter().any(|step| step.kind == kind);
        let is_internal = INTERNAL.split(' ').any(|it| it == kind);
        assert_ne!(has_step, is_internal, "{kind}");
    }
}

#[tokio::test]
async fn after_a_snapshot_a_member_behaves_as_one_that_applied_the_log() {
    let mut site = Site::start(&TINY_LIMITS).await;
    let (lagging, other) = (site.lagging, (site.leader + 2) % 3);
    site.change(&[&ADD_ROOT[..], FIRST_STATE].concat()).await;
    for step in STEPS {
        println!("{:?}", step.changes);
        site.until_current(lagging).await;
        for &(call, new) in step.probes {
            let outcome = site.ask(lagging, call, Transport::Grpc).await;
            assert!(!outcome.shows(new), "{call:?} is no test: {outcome:?}");
        }
        let mut streams = Vec::new();
        for member in [other, lagging] {
            if let Some((call, new)) = step.stream {
                streams.push((member, open_stream(&site, member, call).await, new));
            }
        }

        miss(&mut site, step.changes).await;

        // The streams come first, because the log entry of a probe could wake them.
        for (member, mut stream, new) in streams {
            let outcome = stream.next().await;
            assert!(outcome.shows(new), "m{member} lacks {new}: {outcome:?}");
        }
        for member in [lagging, other] {
            site.until_current(member).await;
            for &(call, new) in step.probes {
                let outcome = site.ask(member, call, Transport::Grpc).await;
                assert!(outcome.shows(new), "m{member}, {call:?}: {outcome:?}");
            }
        }
    }
}

/// Returns a stream whose first response has arrived.
async fn open_stream(site: &Site, member: usize, call: Call) -> Exchange {
    site.until_current(member).await;
    eventually("a stream", async || {
        let mut stream = site.open(member, call, Transport::Grpc);
        matches!(stream.next().await, Outcome::Response(_)).then_some(stream)
    })
    .await
}

/// Makes the changes without the lagging member, and returns when it has begun to take a snapshot.
async fn miss(site: &mut Site, changes: &[Call]) {
    let (senders, lagging) = ([site.leader, (site.leader + 2) % 3], site.lagging);
    let snapshots = |site: &Site| {
        let log = site.cluster.members()[lagging].log();
        log.matches(SNAPSHOT_BEGINS).count()
    };
    let before = snapshots(site);
    site.cluster.network().isolate(lagging, Link::Refuse);

    // A demoted cluster accepts no filler, so the purge comes first.
    purge_logs(site, senders).await;
    site.change(changes).await;
    // A member sends its store as of the last flush, and this call flushes it.
    for member in senders {
        site.until_current(member).await;
        let flush = ("root", "Maintenance/Snapshot", "{}");
        let flushed = site.ask(member, flush, Transport::Grpc).await;
        assert!(matches!(flushed, Outcome::Response(_)), "{flushed:?}");
    }

    site.cluster.network().heal();
    eventually("a snapshot", async || {
        (snapshots(site) > before).then_some(())
    })
    .await;
}

/// Fills the log with deletions that change nothing.
async fn purge_logs(site: &Site, members: [usize; 2]) {
    let token = site.tokens.get("root").map(String::as_str);
    let filler = DeleteRangeRequest {
        key: vec![b'x'; SEGMENT_BYTES].into(),
        ..Default::default()
    };
    let channel = site.cluster.channel(site.leader);
    let data = members.map(|it| site.cluster.members()[it].directory().join("data"));
    until_purged(data, async || {
        filler.clone().send_as(channel.clone(), token).await.ok();
    })
    .await;
}
