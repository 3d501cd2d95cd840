//! TLS between members.

use std::time::Duration;

use keystead_client::{Client, ConnectOptions};
use keystead_tests::{Issued, Kind, Server, eventually, free_address};

use super::{Secured, TIMEOUT};

/// Starts members whose peer ports use TLS. `flags` returns the additional flags of each member.
fn cluster(size: usize, flags: impl Fn(usize) -> Vec<String>) -> Vec<Server> {
    let name = |index| format!("m{index}");
    let peers: Vec<_> = (0..size).map(|_| free_address()).collect();
    let listed = peers.iter().enumerate();
    let listed: Vec<_> = listed
        .map(|(index, peer)| format!("{}=https://{peer}", name(index)))
        .collect();
    let start = |index: usize| {
        let url = format!("https://{}", peers[index]);
        let mut all = vec!["--initial-cluster".to_owned(), listed.join(",")];
        all.extend(flags(index));
        let server = Server::member(Kind::Keystead, &name(index), peers[index], &url, &all);
        let mut server = server.expect("only etcd may be missing");
        server.set_flag("--listen-peer-urls", &url);
        server.launch();
        server
    };
    (0..size).map(start).collect()
}

/// The flags for a member with this certificate that accepts only peers with one of the common
/// names `names`.
fn peer_flags(secured: &Secured, issued: &Issued, names: &str) -> Vec<String> {
    let Issued { certificate, key } = issued;
    let flags = [
        ["--peer-cert-file", certificate],
        ["--peer-key-file", key],
        ["--peer-trusted-ca-file", &secured.authority.ca],
        ["--peer-cert-allowed-cn", names],
    ];
    let flags = flags.into_iter().flatten();
    flags
        .map(str::to_owned)
        .chain(["--peer-client-cert-auth".to_owned()])
        .collect()
}

fn client(server: &Server) -> Client {
    let options = ConnectOptions::new([format!("http://{}", server.address())]);
    Client::lazy(options).expect("an address is an endpoint")
}

#[tokio::test]
async fn a_cluster_forms_over_tls_and_forwards_calls_to_the_leader() {
    let secured = Secured::new();
    let issued = ["m0", "m1", "m2"].map(|name| secured.authority.issue(name));
    let mut servers = cluster(3, |index| peer_flags(&secured, &issued[index], "m0,m1,m2"));
    for server in &mut servers {
        server.response_or_end().await.expect("the member responds");
    }
    // Two of the three members forward these calls to the leader.
    for (number, server) in servers.iter().enumerate() {
        let client = client(server).with_deadline(TIMEOUT);
        client.put("a", format!("{number}")).await.expect("written");
        let ttl = Duration::from_secs(60);
        client.grant(ttl).await.expect("a lease");
    }
    let read = client(&servers[0]).get("a").await.expect("read");
    assert_eq!(read.map(|it| it.version), Some(3));
}

#[tokio::test]
async fn a_member_without_an_allowed_certificate_cannot_join() {
    let secured = Secured::new();
    let issued = ["m0", "m1", "stranger"].map(|name| secured.authority.issue(name));
    let mut servers = cluster(3, |index| peer_flags(&secured, &issued[index], "m0,m1"));
    for server in &mut servers[..2] {
        server.response_or_end().await.expect("two are a majority");
    }
    eventually("the member to be rejected", async || {
        let log = servers[0].log() + &servers[1].log();
        log.contains("rejected connection on peer endpoint")
            .then_some(())
    })
    .await;
    let short = client(&servers[2]).with_deadline(Duration::from_secs(1));
    short.get("a").await.expect_err("the member has no leader");
}

#[tokio::test]
async fn members_can_use_generated_certificates() {
    let mut servers = cluster(2, |_| vec!["--peer-auto-tls".to_owned()]);
    for server in &mut servers {
        server.response_or_end().await.expect("the member responds");
    }
}
