//! The flags of docs/tls.md with the certificates of `keystead init`, and the warning for setups in
//! which users can reach the peer port.

use keystead_client::{Client, ConnectOptions, Identity, Tls};
use keystead_tests::{Issued, Kind, Server, eventually, free_address};
use tokio::process::Command;

use super::{Secured, TIMEOUT, client};

const PAGE: &str = include_str!("../../../docs/tls.md");
const WARNING: &str = "the peer port accepts every client that the client port accepts";

/// A single member whose peer port uses TLS.
fn member(flags: &[String]) -> Server {
    let peer = free_address();
    let url = format!("https://{peer}");
    let flags = [flags, &[format!("--initial-cluster=m1={url}")]].concat();
    let mut server =
        Server::member(Kind::Keystead, "m1", peer, &url, &flags).expect("only etcd may be missing");
    server.set_flag("--listen-peer-urls", &url);
    server.listen_encrypted();
    server.launch();
    server
}

#[tokio::test]
async fn the_recipe_admits_users_on_the_client_port_only() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut init = Command::new(keystead_tests::keystead());
    init.args(["init", ".", "127.0.0.1"])
        .current_dir(directory.path());
    let made = init.output().await.expect("it runs");
    assert!(made.status.success(), "{made:?}");
    let file = |name: &str| directory.path().join(name).display().to_string();
    let command = PAGE
        .split("```")
        .nth(1)
        .expect("a block")
        .replace('\\', " ");
    let words = command
        .split_whitespace()
        .skip_while(|word| *word != "--cert-file");
    let flags = words.map(|word| match word.contains('.') {
        true => file(&format!("m1/{word}")),
        false => word.to_owned(),
    });
    let server = member(&flags.collect::<Vec<_>>());
    let (certificate, key) = (file("admin/client.crt"), file("admin/client.key"));
    let admin = Issued { certificate, key };
    let user = client(&server, &file("admin/ca.crt"), Some(&admin)).with_deadline(TIMEOUT);
    user.put("a", "b")
        .await
        .expect("the client port admits a user");
    assert!(!server.log().contains(WARNING));

    let identity = Identity {
        certificate: admin.certificate.into(),
        key: admin.key.into(),
    };
    let at_peer_port = Client::lazy(ConnectOptions {
        tls: Tls {
            identity: Some(identity),
            dangerously_skip_verify: true,
            ..Tls::default()
        },
        ..ConnectOptions::new([server.flag("--listen-peer-urls")])
    });
    let at_peer_port = at_peer_port.expect("an endpoint").with_deadline(TIMEOUT);
    let call = tokio::spawn(async move { at_peer_port.get("a").await });
    eventually("the peer port to refuse the user", async || {
        let refuses = |line: &str| {
            ["on peer endpoint", "root", "unknown authority"]
                .iter()
                .all(|it| line.contains(it))
        };
        server.log().lines().any(refuses).then_some(())
    })
    .await;
    call.abort();
}

#[tokio::test]
async fn a_member_warns_if_its_peer_port_admits_the_certificates_of_users() {
    let (secured, other) = (Secured::new(), Secured::new());
    let trusting = |it: &Secured| format!("--peer-trusted-ca-file={}", it.authority.ca);
    for (more, warns) in [
        (vec![], true),
        (vec![trusting(&secured)], true),
        (
            vec![trusting(&secured), "--peer-cert-allowed-cn=server".into()],
            false,
        ),
        (vec![trusting(&other)], false),
    ] {
        let Issued { certificate, key } = &secured.server;
        let mut flags = secured.flags_with_client_auth();
        flags.extend(["--peer-cert-file", certificate, "--peer-key-file", key]);
        let flags: Vec<_> = flags.into_iter().map(str::to_owned).chain(more).collect();
        let server = member(&flags);
        let user = client(&server, &secured.authority.ca, Some(&secured.server));
        user.with_deadline(TIMEOUT)
            .get("a")
            .await
            .expect("it serves");
        assert_eq!(server.log().contains(WARNING), warns, "{flags:?}");
    }
}

#[tokio::test]
async fn a_member_with_a_plain_peer_port_warns_once_authentication_is_enabled() {
    let mut server = Server::keystead().await;
    assert!(!server.log().contains(WARNING));
    for words in [
        "user add root:pw",
        "user grant-role root root",
        "auth enable",
    ] {
        let mut command = Command::new(keystead_tests::keystead());
        command.args(words.split(' ')).args([
            "--command-timeout=60s",
            "--endpoints",
            &server.address().to_string(),
        ]);
        let output = command.output().await.expect("it runs");
        assert!(output.status.success(), "{output:?}");
    }
    assert_eq!(server.log().matches(WARNING).count(), 1);
    server.kill();
    server.launch();
    eventually("a warning at the start", async || {
        (server.log().matches(WARNING).count() == 2).then_some(())
    })
    .await;
}
