//! Who may call what over the JSON gateway: every method of etcd's services, called without a user,
//! with an invalid token, and as a reader, a writer and root.

use std::collections::BTreeSet;

use keystead_tests::{Session, on_both_with};
use prost::Message as _;
use prost_types::FileDescriptorSet;

use super::http::call_as;
use super::users::CHEAP;

/// Method, path and request.
const CALLS: [(&str, &str, &str); 43] = [
    ("KV/Range", "kv/range", r#"{"key":"YQ=="}"#),
    ("KV/Put", "kv/put", r#"{"key":"YQ==","value":"Yg=="}"#),
    (
        "KV/Txn",
        "kv/txn",
        r#"{"success":[{"request_put":{"key":"YQ=="}}]}"#,
    ),
    ("KV/DeleteRange", "kv/deleterange", r#"{"key":"YQ=="}"#),
    ("KV/Compact", "kv/compaction", r#"{"revision":"1"}"#),
    (
        "Lease/LeaseGrant",
        "lease/grant",
        r#"{"ID":"9","TTL":"600"}"#,
    ),
    ("Lease/LeaseKeepAlive", "lease/keepalive", r#"{"ID":"9"}"#),
    (
        "Lease/LeaseTimeToLive",
        "lease/timetolive",
        r#"{"ID":"7","keys":true}"#,
    ),
    ("Lease/LeaseLeases", "lease/leases", ""),
    ("Lease/LeaseRevoke", "lease/revoke", r#"{"ID":"9"}"#),
    ("Lock/Lock", "lock/lock", r#"{"name":"YQ==","lease":"99"}"#),
    ("Lock/Unlock", "lock/unlock", r#"{"key":"YQ=="}"#),
    (
        "Election/Campaign",
        "election/campaign",
        r#"{"name":"YQ==","lease":"99"}"#,
    ),
    (
        "Election/Proclaim",
        "election/proclaim",
        r#"{"leader":{"name":"YQ==","key":"YQ==","rev":"1","lease":"99"}}"#,
    ),
    ("Election/Leader", "election/leader", r#"{"name":"YQ=="}"#),
    (
        "Election/Resign",
        "election/resign",
        r#"{"leader":{"name":"YQ==","key":"YQ==","rev":"1","lease":"99"}}"#,
    ),
    ("Cluster/MemberList", "cluster/member/list", ""),
    (
        "Cluster/MemberAdd",
        "cluster/member/add",
        r#"{"peerURLs":["nowhere"]}"#,
    ),
    (
        "Cluster/MemberRemove",
        "cluster/member/remove",
        r#"{"ID":"7"}"#,
    ),
    (
        "Cluster/MemberUpdate",
        "cluster/member/update",
        r#"{"ID":"7","peerURLs":["http://127.0.0.1:1"]}"#,
    ),
    (
        "Cluster/MemberPromote",
        "cluster/member/promote",
        r#"{"ID":"7"}"#,
    ),
    ("Maintenance/Alarm", "maintenance/alarm", ""),
    ("Maintenance/Status", "maintenance/status", ""),
    ("Maintenance/Defragment", "maintenance/defragment", ""),
    ("Maintenance/Hash", "maintenance/hash", ""),
    ("Maintenance/HashKV", "maintenance/hashkv", ""),
    ("Maintenance/Snapshot", "maintenance/snapshot", ""),
    (
        "Maintenance/MoveLeader",
        "maintenance/transfer-leadership",
        r#"{"targetID":"7"}"#,
    ),
    ("Auth/AuthStatus", "auth/status", ""),
    (
        "Auth/Authenticate",
        "auth/authenticate",
        r#"{"name":"reader","password":"wrong"}"#,
    ),
    (
        "Auth/UserAdd",
        "auth/user/add",
        r#"{"name":"other","password":"o"}"#,
    ),
    ("Auth/UserGet", "auth/user/get", r#"{"name":"reader"}"#),
    ("Auth/UserList", "auth/user/list", ""),
    (
        "Auth/UserChangePassword",
        "auth/user/changepw",
        r#"{"name":"other","password":"p"}"#,
    ),
    ("Auth/RoleAdd", "auth/role/add", r#"{"name":"clerk"}"#),
    (
        "Auth/RoleGrantPermission",
        "auth/role/grant",
        r#"{"name":"clerk","perm":{"key":"Yg=="}}"#,
    ),
    ("Auth/RoleGet", "auth/role/get", r#"{"role":"reader"}"#),
    ("Auth/RoleList", "auth/role/list", ""),
    (
        "Auth/UserGrantRole",
        "auth/user/grant",
        r#"{"user":"other","role":"clerk"}"#,
    ),
    (
        "Auth/UserRevokeRole",
        "auth/user/revoke",
        r#"{"name":"other","role":"clerk"}"#,
    ),
    (
        "Auth/RoleRevokePermission",
        "auth/role/revoke",
        r#"{"role":"clerk","key":"Yg=="}"#,
    ),
    ("Auth/RoleDelete", "auth/role/delete", r#"{"role":"clerk"}"#),
    ("Auth/UserDelete", "auth/user/delete", r#"{"name":"other"}"#),
];
/// Enabling and disabling would end the comparison, and these streams do not end by themselves.
const NOT_CALLED: [&str; 6] = [
    "Auth/AuthEnable",
    "Auth/AuthDisable",
    "Watch/Watch",
    "Election/Observe",
    // Keystead does not serve it.
    "Maintenance/Downgrade",
    // etcd has no path for it.
    "KV/RangeStream",
];

/// Creates the users `root`, `reader` and `writer`, whose password is their name, and enables
/// authentication.
async fn add_users(s: &mut Session) {
    for (name, permission) in [("root", ""), ("reader", "READ"), ("writer", "READWRITE")] {
        let user = format!(r#"{{"name":"{name}","password":"{name}"}}"#);
        call_as(s, &[], "auth/user/add", &user).await;
        call_as(s, &[], "auth/role/add", &format!(r#"{{"name":"{name}"}}"#)).await;
        if !permission.is_empty() {
            let granted =
                format!(r#"{{"name":"{name}","perm":{{"permType":"{permission}","key":"YQ=="}}}}"#);
            call_as(s, &[], "auth/role/grant", &granted).await;
        }
        let role = format!(r#"{{"user":"{name}","role":"{name}"}}"#);
        call_as(s, &[], "auth/user/grant", &role).await;
    }
    call_as(s, &[], "lease/grant", r#"{"ID":"7","TTL":"600"}"#).await;
    call_as(s, &[], "kv/put", r#"{"key":"Yg==","lease":"7"}"#).await;
    call_as(s, &[], "auth/enable", "").await;
}

async fn token(s: &mut Session, name: &str) -> String {
    let login = format!(r#"{{"name":"{name}","password":"{name}"}}"#);
    let response = call_as(s, &[], "auth/authenticate", &login).await;
    let response: serde_json::Value =
        serde_json::from_str(&response).expect("the response is JSON");
    response["token"].as_str().expect("a token").to_owned()
}

#[tokio::test]
async fn every_method_is_handled_alike_for_every_kind_of_user() {
    on_both_with(&CHEAP, async |s| {
        add_users(s).await;
        let mut callers = vec![None, Some("nonsense".to_owned())];
        for name in ["reader", "writer", "root"] {
            callers.push(Some(token(s, name).await));
        }
        for caller in &callers {
            let header = caller
                .as_ref()
                .map(|token| ("authorization", token.as_str()));
            for (_, path, body) in CALLS {
                call_as(s, header.as_slice(), path, body).await;
            }
        }
    })
    .await;
}

#[test]
fn every_method_of_etcd_is_called() {
    let files = FileDescriptorSet::decode(keystead_proto::DESCRIPTORS).expect("they are valid");
    let methods: BTreeSet<String> = files
        .file
        .iter()
        .filter(|file| file.name().starts_with("etcd/"))
        .flat_map(|file| &file.service)
        .filter(|service| service.name() != "Health")
        .flat_map(|service| {
            let methods = service.method.iter();
            methods.map(|method| format!("{}/{}", service.name(), method.name()))
        })
        .collect();
    let called = CALLS.iter().map(|(method, ..)| *method).chain(NOT_CALLED);
    let called: BTreeSet<String> = called.map(str::to_owned).collect();
    assert_eq!(methods, called);
}
