//! Auth: users, roles and permissions, and how all other services enforce them.

use keystead_proto::authpb::UserAddOptions;
use keystead_proto::authpb::permission::Type;
use keystead_proto::etcdserverpb::alarm_request::AlarmAction;
use keystead_proto::etcdserverpb::compare::{CompareResult, TargetUnion};
use keystead_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use keystead_proto::etcdserverpb::*;
use keystead_proto::v3electionpb::LeaderRequest;
use keystead_proto::v3electionpb::{CampaignRequest, LeaderKey, ProclaimRequest, ResignRequest};
use keystead_proto::v3lockpb::{LockRequest, UnlockRequest};
use keystead_tests::{Session, Unary, keep_alive_as, on_both_with};
use tonic::Status;
use tonic::transport::Channel;

use super::requests::{
    FROM_KEY, compact, compare, delete, delete_range, everything, get, grant, op, put, range, txn,
    watch,
};
use super::users::{
    CHEAP, change_password, enable, forbid, log_in, login, note_code, permit, role_add,
    role_delete, role_get, user_add, user_delete, user_get, user_grant, user_revoke,
};

#[tokio::test]
async fn users_and_roles_can_be_added_changed_and_deleted() {
    on_both_with(&CHEAP, async |s| {
        s.call(AuthStatusRequest {}).await.ok();
        s.call(AuthEnableRequest {}).await.ok();
        s.call(login("alice", "x")).await.ok();
        let long = "x".repeat(73);
        for (name, password) in [
            ("", "x"),
            ("alice", "x"),
            ("alice", "y"),
            ("empty", ""),
            ("long", &long),
            ("most", &long[..72]),
        ] {
            s.call(user_add(name, password)).await.ok();
        }
        let without_password = AuthUserAddRequest {
            options: Some(UserAddOptions { no_password: true }),
            ..user_add("carol", "")
        };
        s.call(without_password).await.ok();
        s.call(AuthUserListRequest {}).await.ok();
        for name in ["", "clerk", "clerk", "root", "clerk2"] {
            s.call(role_add(name)).await.ok();
        }
        s.call(role_delete("root")).await.ok();
        s.call(AuthRoleListRequest {}).await.ok();
        for (user, role) in [
            ("alice", "clerk"),
            ("alice", "clerk"),
            ("alice", "nobody"),
            ("bob", "clerk"),
            ("alice", "root"),
            ("alice", "clerk2"),
        ] {
            s.call(user_grant(user, role)).await.ok();
        }
        for name in ["alice", "bob", ""] {
            s.call(user_get(name)).await.ok();
        }
        for (role, key, range_end) in [
            ("clerk", "", ""),
            ("clerk", "b", "a"),
            ("clerk", "b", "b"),
            ("nobody", "k", ""),
            ("clerk", "k", ""),
            ("clerk", "b", "c"),
            ("clerk", "\0", FROM_KEY),
            ("clerk", "a", FROM_KEY),
            ("clerk", "k", "l"),
        ] {
            s.call(permit(role, Type::Read, key, range_end)).await.ok();
        }
        s.call(permit("clerk", Type::Write, "k", "")).await.ok();
        let nothing = AuthRoleGrantPermissionRequest {
            name: "clerk".to_owned(),
            perm: None,
        };
        s.call(nothing).await.ok();
        for role in ["clerk", "nobody", "root", ""] {
            s.call(role_get(role)).await.ok();
        }
        for (role, key, range_end) in [
            ("clerk", "k", ""),
            ("clerk", "k", ""),
            ("clerk", "b", ""),
            ("nobody", "b", "c"),
        ] {
            s.call(forbid(role, key, range_end)).await.ok();
        }
        s.call(user_revoke("alice", "clerk2")).await.ok();
        s.call(user_revoke("alice", "clerk2")).await.ok();
        s.call(user_revoke("bob", "clerk2")).await.ok();
        s.call(role_delete("clerk2")).await.ok();
        s.call(role_delete("clerk2")).await.ok();
        s.call(role_delete("clerk")).await.ok();
        s.call(user_get("alice")).await.ok();
        s.call(user_delete("most")).await.ok();
        s.call(user_delete("most")).await.ok();
        s.call(change_password("bob", "x")).await.ok();
        s.call(change_password("alice", "")).await.ok();
        s.call(AuthStatusRequest {}).await.ok();
    })
    .await;
}

#[tokio::test]
async fn authentication_can_be_enabled_and_disabled() {
    on_both_with(&CHEAP, async |s| {
        s.call(AuthEnableRequest {}).await.ok();
        s.call(user_add("root", "rootpw")).await.ok();
        s.call(AuthEnableRequest {}).await.ok();
        s.call(AuthDisableRequest {}).await.ok();
        enable(s).await;
        s.call(put("k", "v")).await.ok();
        let without_password = AuthUserAddRequest {
            options: Some(UserAddOptions { no_password: true }),
            ..user_add("carol", "")
        };
        log_in(s, "root", "rootpw").await;
        s.call(without_password).await.ok();
        s.call(user_add("blank", "")).await.ok();
        s.call(change_password("alice", "")).await.ok();
        for (name, password) in [
            ("root", "wrong"),
            ("root", ""),
            ("", ""),
            ("nobody", "x"),
            ("carol", ""),
            ("carol", "x"),
            ("blank", ""),
            ("alice", "alicepw"),
            ("alice", ""),
            ("root", "rootpw"),
        ] {
            s.call(login(name, password)).await.ok();
        }
        s.call(AuthEnableRequest {}).await.ok();
        s.call(user_delete("root")).await.ok();
        s.call(role_delete("root")).await.ok();
        s.call(user_revoke("root", "root")).await.ok();
        s.call(user_grant("root", "clerk")).await.ok();
        s.call(user_revoke("root", "clerk")).await.ok();
        s.call(AuthStatusRequest {}).await.ok();
        // Changing the password makes earlier tokens invalid.
        s.call(change_password("root", "other")).await.ok();
        s.call(put("k", "v")).await.ok();
        log_in(s, "root", "other").await;
        s.server().terminate();
        s.server().restart().await;
        s.set_token(None);
        s.call(get("a/1")).await.ok();
        log_in(s, "root", "rootpw").await;
        log_in(s, "root", "other").await;
        s.call(get("a/1")).await.ok();
        s.call(AuthUserListRequest {}).await.ok();
        s.call(role_get("clerk")).await.ok();
        s.call(AuthStatusRequest {}).await.ok();
        s.call(AuthDisableRequest {}).await.ok();
        s.call(put("k", "v")).await.ok();
        s.set_token(None);
        s.call(AuthDisableRequest {}).await.ok();
        s.call(AuthStatusRequest {}).await.ok();
        s.call(login("root", "other")).await.ok();
        s.set_token(Some("nonsense".to_owned()));
        s.call(put("k", "v")).await.ok();
    })
    .await;
}

/// Calls every RPC that checks permissions, as the session's current user.
async fn call_all(s: &mut Session) {
    reads(s).await;
    writes(s).await;
    txns(s).await;
    leases(s).await;
    operations(s).await;
    management(s).await;
    locks(s).await;
}

/// Leaves out ranges that end before they begin: whether etcd allows those depends on the shape of
/// its permission tree.
async fn reads(s: &mut Session) {
    for (key, range_end) in [
        ("a/1", ""),
        ("q/1", ""),
        ("w/1", ""),
        ("z/1", ""),
        ("a/", "a0"),
        // Adjoining permissions count as one range.
        ("a/1", "b/5"),
        ("a/", "c"),
        ("a/", "c0"),
        ("a", "b"),
        ("x", FROM_KEY),
        ("y", "z0"),
        ("w", FROM_KEY),
        ("\0", FROM_KEY),
        ("r/", "r0"),
    ] {
        s.call(range(key, range_end)).await.ok();
        let stale = RangeRequest {
            serializable: true,
            ..range(key, range_end)
        };
        s.call(stale).await.ok();
    }
    let count = RangeRequest {
        count_only: true,
        ..everything()
    };
    s.call(count).await.ok();
    s.call(RangeRequest::default()).await.ok();
}

async fn writes(s: &mut Session) {
    for key in ["a/1", "b/1", "w/1", "r/1", "q/1", "c", "z/1"] {
        s.call(put(key, "v")).await.ok();
        let with_prev_kv = PutRequest {
            prev_kv: true,
            ..put(key, "w")
        };
        s.call(with_prev_kv).await.ok();
    }
    for (key, range_end) in [
        ("a/1", ""),
        ("w/", "w0"),
        ("r/1", ""),
        ("a/", "c"),
        ("a/", "d"),
        ("\0", FROM_KEY),
    ] {
        let none = |key: &str| format!("{key}none");
        let (key, end) = (
            none(key),
            if range_end.is_empty() {
                String::new()
            } else {
                none(range_end)
            },
        );
        s.call(delete_range(&key, &end)).await.ok();
        let with_prev_kv = DeleteRangeRequest {
            prev_kv: true,
            ..delete_range(&key, &end)
        };
        s.call(with_prev_kv).await.ok();
    }
    s.call(delete_range("x", FROM_KEY)).await.ok();
    s.call(put("z/1", "v")).await.ok();
    s.call(DeleteRangeRequest::default()).await.ok();
}

async fn txns(s: &mut Session) {
    let exists = |key: &str| compare(key, CompareResult::Greater, TargetUnion::Version(0));
    for (compares, success, failure) in [
        (vec![exists("a/1")], vec![op(get("a/1"))], vec![]),
        (vec![exists("q/1")], vec![op(get("a/1"))], vec![]),
        (vec![], vec![op(get("q/1"))], vec![]),
        (vec![], vec![op(get("a/1"))], vec![op(get("q/1"))]),
        (vec![], vec![op(put("a/1", "t"))], vec![op(put("q/1", "t"))]),
        (vec![], vec![op(put("a/1", "t"))], vec![op(get("w/1"))]),
        (vec![], vec![op(put("w/1", "t"))], vec![]),
        (
            vec![],
            vec![op(delete("a/none"))],
            vec![op(delete("q/none"))],
        ),
        (
            vec![],
            vec![op(DeleteRangeRequest {
                prev_kv: true,
                ..delete("w/none")
            })],
            vec![],
        ),
        (
            vec![],
            vec![op(PutRequest {
                prev_kv: true,
                ..put("w/1", "t")
            })],
            vec![],
        ),
        (
            vec![],
            vec![op(txn(
                vec![],
                vec![op(put("a/1", "n"))],
                vec![op(get("q/1"))],
            ))],
            vec![],
        ),
        (
            vec![],
            vec![op(txn(vec![exists("q/1")], vec![], vec![]))],
            vec![],
        ),
        (
            vec![],
            vec![op(txn(vec![], vec![op(get("a/1"))], vec![]))],
            vec![],
        ),
    ] {
        s.call(txn(compares, success, failure)).await.ok();
    }
    let mut wide = exists("a/");
    wide.range_end = "q".into();
    s.call(txn(vec![wide], vec![], vec![])).await.ok();
    let stale = RangeRequest {
        serializable: true,
        ..get("q/1")
    };
    s.call(txn(vec![], vec![op(stale)], vec![])).await.ok();
    s.call(txn(vec![], vec![], vec![])).await.ok();
}

/// Alice may read and write the key of lease 1, may do neither with that of lease 2, and may only
/// read that of lease 3.
async fn leases(s: &mut Session) {
    s.call(grant(77, 600)).await.ok();
    s.call(grant(78, 600)).await.ok();
    for id in [1, 2, 3, 77, 404] {
        for keys in [false, true] {
            s.call(LeaseTimeToLiveRequest { id, keys }).await.ok();
        }
        keep_alive(s, id).await;
        let attached = PutRequest {
            lease: id,
            ..put("a/attached", "v")
        };
        s.call(attached.clone()).await.ok();
        s.call(txn(vec![], vec![op(attached)], vec![])).await.ok();
        s.call(put("a/attached", "v")).await.ok();
    }
    s.call(LeaseLeasesRequest {}).await.ok();
    for id in [2, 3, 77, 78, 404] {
        s.call(LeaseRevokeRequest { id }).await.ok();
    }
}

async fn keep_alive(s: &mut Session, id: i64) {
    let call = format!("renew lease {id}");
    match keep_alive_as(s.channel(), s.token(), id).await {
        Ok(ttl) => s.note(format!("{call}\n    => {ttl}")),
        Err(status) => s.refusal(&call, &status),
    }
}

async fn operations(s: &mut Session) {
    s.call(compact(1)).await.ok();
    s.call(StatusRequest {}).await.ok();
    for linearizable in [false, true] {
        s.call(MemberListRequest { linearizable }).await.ok();
    }
    s.call(MemberAddRequest {
        peer_urls: vec!["nonsense".to_owned()],
        is_learner: true,
    })
    .await
    .ok();
    s.call(MemberAddRequest {
        peer_urls: vec![],
        is_learner: true,
    })
    .await
    .ok();
    s.call(MemberRemoveRequest { id: 5 }).await.ok();
    s.call(MemberPromoteRequest { id: 5 }).await.ok();
    s.call(MemberUpdateRequest {
        id: 5,
        peer_urls: vec!["http://127.0.0.1:1".to_owned()],
    })
    .await
    .ok();
    for action in [AlarmAction::Get, AlarmAction::Deactivate] {
        let alarm = AlarmRequest {
            action: action.into(),
            member_id: 0,
            alarm: AlarmType::Nospace.into(),
        };
        s.call(alarm).await.ok();
    }
    s.call(MoveLeaderRequest { target_id: 5 }).await.ok();
    let hash = HashKvRequest { revision: 0 }
        .send_as(s.channel(), s.token())
        .await;
    note_code(s, "hash of keys", hash);
    let hash = HashRequest {}.send_as(s.channel(), s.token()).await;
    note_code(s, "hash", hash);
    let defragmented = DefragmentRequest {}.send_as(s.channel(), s.token()).await;
    note_code(s, "defragment", defragmented);
    let snapshot = snapshot(s.channel(), s.token()).await;
    note_code(s, "snapshot", snapshot);
}

/// Reads the first message of a snapshot.
async fn snapshot(channel: Channel, token: Option<&str>) -> Result<(), Status> {
    let mut request = tonic::Request::new(SnapshotRequest {});
    if let Some(token) = token {
        let token = token.parse().expect("a token is visible ASCII");
        request.metadata_mut().insert("token", token);
    }
    let mut client = MaintenanceClient::new(channel);
    let mut messages = client.snapshot(request).await?.into_inner();
    messages.message().await.map(drop)
}

async fn management(s: &mut Session) {
    s.call(AuthStatusRequest {}).await.ok();
    s.call(AuthUserListRequest {}).await.ok();
    s.call(AuthRoleListRequest {}).await.ok();
    for name in ["alice", "root", "nobody", ""] {
        s.call(user_get(name)).await.ok();
    }
    for role in ["clerk", "root", "nobody"] {
        s.call(role_get(role)).await.ok();
    }
    s.call(user_add("new", "x")).await.ok();
    s.call(user_delete("new")).await.ok();
    s.call(user_delete("nobody")).await.ok();
    s.call(change_password("nobody", "x")).await.ok();
    s.call(user_grant("nobody", "clerk")).await.ok();
    s.call(user_revoke("alice", "nothing")).await.ok();
    s.call(role_add("clerk")).await.ok();
    s.call(role_delete("nothing")).await.ok();
    s.call(permit("nothing", Type::Read, "k", "")).await.ok();
    s.call(forbid("clerk", "nothing", "")).await.ok();
    s.call(AuthEnableRequest {}).await.ok();
}

/// Locks and elections, which use the other services with the caller's permissions.
async fn locks(s: &mut Session) {
    for name in ["a/lock", "q/lock", "w/lock"] {
        let lock = LockRequest {
            name: name.to_owned().into(),
            lease: 1,
        };
        s.call(lock).await.ok();
        let key = format!("{name}/1").into();
        s.call(UnlockRequest { key }).await.ok();
        let campaign = CampaignRequest {
            name: name.to_owned().into(),
            lease: 1,
            value: "v".into(),
        };
        let won = s.call(campaign).await.ok();
        s.call(LeaderRequest {
            name: name.to_owned().into(),
        })
        .await
        .ok();
        let leader = won.and_then(|won| won.leader).unwrap_or_else(|| LeaderKey {
            name: name.to_owned().into(),
            key: format!("{name}/1").into(),
            rev: 1,
            lease: 1,
        });
        let value = "w".into();
        s.call(ProclaimRequest {
            leader: Some(leader.clone()),
            value,
        })
        .await
        .ok();
        let leader = Some(leader);
        s.call(ResignRequest { leader }).await.ok();
    }
    let lock = LockRequest {
        name: "a/own".into(),
        lease: 0,
    };
    let locked = lock.send_as(s.channel(), s.token()).await;
    note_code(s, "lock with a lease of its own", locked);
    let own = range("a/own/", "a/own0");
    let held = own.send_as(s.channel(), s.token()).await;
    for kv in held.into_iter().flat_map(|response| response.kvs) {
        let unlocked = UnlockRequest { key: kv.key };
        let unlocked = unlocked.send_as(s.channel(), s.token()).await;
        note_code(s, "unlock", unlocked);
        let revoked = LeaseRevokeRequest { id: kv.lease };
        let revoked = revoked.send_as(s.channel(), s.token()).await;
        note_code(s, "revoke", revoked);
    }
}

/// Creates as root the leases that [`leases`] uses.
async fn attach(s: &mut Session) {
    for (id, key) in [(1, "a/leased"), (2, "q/leased"), (3, "r/leased")] {
        s.call(grant(id, 600)).await.ok();
        let attached = PutRequest {
            lease: id,
            ..put(key, "v")
        };
        s.call(attached).await.ok();
    }
}

#[tokio::test]
async fn users_can_do_only_what_their_roles_permit() {
    on_both_with(&CHEAP, async |s| {
        attach(s).await;
        enable(s).await;
        for token in [None, Some("nonsense"), Some("letters.0"), Some("")] {
            s.set_token(token.map(str::to_owned));
            call_all(s).await;
        }
        log_in(s, "alice", "alicepw").await;
        call_all(s).await;
        log_in(s, "root", "rootpw").await;
        attach(s).await;
        call_all(s).await;
        s.call(everything()).await.ok();
    })
    .await;
}

#[tokio::test]
async fn each_watcher_of_a_stream_needs_its_own_permission() {
    on_both_with(&CHEAP, async |s| {
        enable(s).await;
        for token in [None, Some("nonsense")] {
            s.set_token(token.map(str::to_owned));
            let mut stream = s.watch();
            for (key, start) in [("a/1", 0), ("a/1", -1), ("q/1", 0)] {
                stream.create(s, watch(key, "", start));
                stream.next(s).await;
            }
        }
        log_in(s, "alice", "alicepw").await;
        let mut stream = s.watch();
        for (key, range_end) in [
            ("a/1", ""),
            ("q/1", ""),
            ("", ""),
            ("", FROM_KEY),
            ("a/", "c"),
            ("a/", "d"),
            ("x", FROM_KEY),
            ("w", FROM_KEY),
            ("w/1", ""),
        ] {
            stream.create(s, watch(key, range_end, 0));
            stream.next(s).await;
        }
    })
    .await;
}
