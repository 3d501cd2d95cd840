//! Keystead members that are told to form a cluster with members of etcd.

use keystead_tests::{Authority, Kind, Server, free_address};

use super::logs;

/// A member of each program, not started. Their flags describe one cluster. `None` if etcd is not
/// installed.
fn mixed_cluster(scheme: &str, flags: &[&str]) -> Option<[Server; 2]> {
    let peers = [free_address(), free_address()];
    let urls = peers.map(|peer| format!("{scheme}://{peer}"));
    let member = |kind, at: usize| {
        let flags = Vec::from_iter(flags.iter().map(|flag| (*flag).to_owned()));
        let mut server = Server::member(kind, &format!("m{at}"), peers[at], &urls[at], &flags)?;
        server.set_flag("--listen-peer-urls", &urls[at]);
        server.set_flag(
            "--initial-cluster",
            &format!("m0={},m1={}", urls[0], urls[1]),
        );
        Some(server)
    };
    Some([member(Kind::Etcd, 0)?, member(Kind::Keystead, 1)?])
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_new_member_says_that_the_other_side_is_etcd() {
    let dir = tempfile::tempdir().expect("a directory");
    let authority = Authority::new(dir.path(), "authority");
    let issued = authority.issue("peer");
    let tls = [
        "--peer-cert-file",
        &issued.certificate,
        "--peer-key-file",
        &issued.key,
        "--peer-trusted-ca-file",
        &authority.ca,
        "--peer-client-cert-auth",
    ];
    for (scheme, flags) in [("http", &[][..]), ("https", &tls)] {
        let Some([mut etcd, mut keystead]) = mixed_cluster(scheme, flags) else {
            return;
        };
        let url = etcd.flag("--listen-peer-urls").to_owned();
        etcd.set_flag("--initial-cluster", &format!("m0={url}"));
        etcd.restart().await;
        keystead.set_flag("--initial-cluster-state", "existing");
        let ended = keystead.try_restart().await.expect_err("it cannot join");
        let log = keystead.log();
        let explains = log.contains(&format!("the member at {url} is etcd"))
            && log.contains("keystead snapshot restore");
        assert!(ended.code() == Some(1) && explains, "{log}");
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_running_member_says_that_etcd_connects() {
    let Some([mut etcd, mut keystead]) = mixed_cluster("http", &[]) else {
        return;
    };
    keystead.launch();
    logs(&keystead, "no connection to a peer").await;
    etcd.launch();
    logs(&keystead, "an etcd member connects to the peer port").await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_member_that_cannot_join_logs_what_failed() {
    let Some([etcd, mut keystead]) = mixed_cluster("http", &[]) else {
        return;
    };
    keystead.set_flag("--initial-cluster-state", "existing");
    keystead.try_restart().await.expect_err("no member runs");
    let cause = format!("{}: Connection refused", etcd.flag("--listen-peer-urls"));
    assert!(keystead.log().contains(&cause), "{}", keystead.log());
}
