//! Members that find each other through the keys of another cluster (`--discovery-endpoints`), of
//! etcd or of Keystead.

use std::net::SocketAddr;

use keystead_proto::etcdserverpb::{
    AuthEnableRequest, AuthUserAddRequest, AuthUserGrantRoleRequest, DeleteRangeRequest, PutRequest,
};
use keystead_tests::{Kind, Server, Unary, both_kinds, eventually, free_address, free_addresses};

use super::{assert_refused, member_list};

/// Replaces all keys of the registry by these.
async fn write(registry: &Server, keys: &[(&str, &str)]) {
    let delete = DeleteRangeRequest {
        key: "/_etcd/registry/".into(),
        range_end: "/_etcd/registry0".into(),
        ..DeleteRangeRequest::default()
    };
    delete.send(registry.channel()).await.expect("deleted");
    for (key, value) in keys {
        let put = PutRequest {
            key: format!("/_etcd/registry/{key}").into(),
            value: (*value).to_owned().into(),
            ..PutRequest::default()
        };
        put.send(registry.channel()).await.expect("written");
    }
}

/// Prepares a member that finds the others through `registry`. `None` if `kind` is etcd and etcd is
/// not installed.
fn member(kind: Kind, name: &str, peer: SocketAddr, registry: &Server) -> Option<Server> {
    let endpoint = registry.address().to_string();
    let flags = ["--discovery-endpoints", &endpoint, "--discovery-token", "t"];
    let flags = flags.map(str::to_owned);
    Server::member(kind, name, peer, &format!("http://{peer}"), &flags)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_find_each_other_through_another_cluster() {
    let peers = free_addresses(4);
    let mut lists = Vec::new();
    for registry in both_kinds() {
        let Some(registry) = Server::start(registry, &[], &[]).await else {
            continue;
        };
        for kind in both_kinds() {
            write(&registry, &[("t/_config/size", "3")]).await;
            let members = (0..3).map(|it| member(kind, &format!("m{it}"), peers[it], &registry));
            let Some(mut members) = members.collect::<Option<Vec<_>>>() else {
                continue;
            };
            members.iter_mut().for_each(Server::launch);
            for member in &mut members {
                if let Err(ended) = member.response_or_end().await {
                    panic!("{kind:?} {ended}: {}", member.log());
                }
            }
            lists.push(eventually("all names", async || member_list(&members[1]).await).await);
            let late = member(kind, "late", peers[3], &registry).expect("as above");
            assert_refused(late, "discovery: cluster is full").await;
            // The data directories store the members.
            write(&registry, &[]).await;
            members[0].restart().await;
        }
    }
    assert!(lists.windows(2).all(|it| it[0] == it[1]), "{lists:#?}");
    let names: Vec<_> = lists[0].1.iter().map(|(name, ..)| name.as_str()).collect();
    assert_eq!(names, ["m0", "m1", "m2"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_without_a_place_are_refused_with_the_errors_of_etcd() {
    let registry = Server::keystead().await;
    let peer = free_address();
    let other = |url| ("t/members/1", url);
    for (keys, why) in [
        (&[][..], "discovery: size key not found"),
        (&[("t/_config/size", "0")], "discovery: size key is bad"),
        (&[("t/_config/size", "many")], "discovery: size key is bad"),
        (
            &[("t/_config/size", "1"), other("m1=http://a:1")],
            "discovery: cluster is full",
        ),
        (
            &[("t/_config/size", "2"), other("m1=ftp://a:1")],
            "discovery: invalid peer URL",
        ),
    ] {
        for kind in both_kinds() {
            write(&registry, keys).await;
            if let Some(member) = member(kind, "m0", peer, &registry) {
                println!("{keys:?} on {kind:?}");
                let sentence = format!("failed to join discovery cluster ({why}");
                assert_refused(member, &sentence).await;
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_log_in_to_a_cluster_with_users() {
    let registry = Server::keystead().await;
    write(&registry, &[("t/_config/size", "1")]).await;
    let add = AuthUserAddRequest {
        name: "root".into(),
        password: "secret".into(),
        ..AuthUserAddRequest::default()
    };
    add.send(registry.channel()).await.expect("added");
    let grant = AuthUserGrantRoleRequest {
        user: "root".into(),
        role: "root".into(),
    };
    grant.send(registry.channel()).await.expect("granted");
    let enable = AuthEnableRequest {};
    enable.send(registry.channel()).await.expect("enabled");
    let peer = free_address();
    for kind in both_kinds() {
        let member = |password| {
            let mut member = member(kind, "m0", peer, &registry)?;
            member.set_flag("--discovery-user", "root");
            member.set_flag("--discovery-password", password);
            // etcd limits the login by this flag, and the password's hash takes long on a busy
            // machine.
            member.set_flag("--discovery-dial-timeout", "30s");
            Some(member)
        };
        let Some(refused) = member("wrong") else {
            continue;
        };
        let wrong = "authentication failed, invalid user ID or password";
        assert_refused(refused, wrong).await;
        member("secret").expect("as above").restart().await;
    }
}
