//! Which clients may connect: certificate checks, generated certificates, plain text and TLS on one
//! port, and silent connections.

use std::path::Path;
use std::time::{Duration, Instant, SystemTime};

use futures::future::join_all;
use keystead_client::{Client, ConnectOptions};
use keystead_tests::{Authority, Issued, Kind, Server, eventually, kinds};
use rcgen::{ExtendedKeyUsagePurpose, SerialNumber};
use tokio::net::TcpStream;

use super::{Secured, TIMEOUT, client, etcdctl, start};

#[tokio::test]
async fn client_certificates_are_checked_by_the_rules_of_etcd() {
    let secured = Secured::new();
    let authority = &secured.authority;
    let day = Duration::from_secs(24 * 60 * 60);
    let other_directory = tempfile::tempdir().expect("a directory");
    let other_authority = Authority::new(other_directory.path(), "other");
    let expired = authority.issue_with("expired", |it| {
        it.not_after = (SystemTime::now() - day).into();
    });
    let revoked = authority.issue_with("revoked", |it| {
        it.serial_number = Some(SerialNumber::from(0xc0ffee));
    });
    let other_host = authority.issue_with("other-host", |it| {
        it.subject_alt_names = vec![rcgen::SanType::DnsName(
            "other-host".try_into().expect("a name"),
        )];
    });
    let for_servers = authority.issue_with("for-servers", |it| {
        it.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    });
    let list = authority.revoke(0xc0ffee);
    let mut flags = secured.flags_with_client_auth();
    flags.extend(["--client-crl-file", &list]);
    flags.extend(["--client-cert-allowed-hostname", "localhost"]);
    let known = authority.issue("known");
    let cases = [
        ("known", Some(&known), true),
        ("without a certificate", None, false),
        (
            "from another authority",
            Some(&other_authority.issue("known")),
            false,
        ),
        ("expired", Some(&expired), false),
        ("revoked", Some(&revoked), false),
        ("for another host", Some(&other_host), false),
        ("for servers", Some(&for_servers), false),
    ];
    for kind in kinds() {
        let Some(server) = start(kind, &flags, &authority.ca, Some(&known)).await else {
            continue;
        };
        let attempts = cases.iter().map(async |(name, issued, expected)| {
            let mut certificates = vec!["--cacert", &authority.ca];
            if let Some(Issued { certificate, key }) = issued {
                certificates.extend(["--cert", certificate, "--key", key]);
            }
            let mut put = vec!["put", "a", "b"];
            if !expected {
                // etcdctl repeats a refused handshake until its time limit.
                put.extend(["--command-timeout=1s", "--dial-timeout=1s"]);
            }
            let response = etcdctl(&server, &certificates, &put).await;
            assert_eq!(response.is_some(), *expected, "{kind:?}: {name}");
        });
        join_all(attempts).await;
    }
}

#[tokio::test]
async fn clients_can_trust_the_file_of_a_generated_certificate() {
    for kind in kinds() {
        let Some(mut server) = Server::prepare(kind, &["--auto-tls"], &[]) else {
            continue;
        };
        server.listen_encrypted();
        server.launch();
        let data = Path::new(server.flag("--data-dir"));
        let certificate = data.join("fixtures/client/cert.pem");
        eventually("the certificate", async || {
            certificate.exists().then_some(())
        })
        .await;
        let ca = certificate.to_str().expect("a path of text");
        let client = client(&server, ca, None).with_deadline(TIMEOUT);
        client
            .put("a", "from Rust")
            .await
            .expect("the client trusts the certificate");
        let read = ["get", "a", "--print-value-only"];
        for trust in [&["--cacert", ca][..], &["--insecure-skip-tls-verify"]] {
            let response = etcdctl(&server, trust, &read).await;
            assert_eq!(
                response.as_deref(),
                Some("from Rust\n"),
                "{kind:?} {trust:?}"
            );
        }
    }
}

#[tokio::test]
async fn one_port_accepts_plain_text_and_tls_if_it_has_two_urls() {
    let secured = Secured::new();
    for kind in kinds() {
        let Some(mut server) = Server::prepare(kind, &secured.flags(), &[]) else {
            continue;
        };
        let address = server.address();
        let urls = format!("http://{address},https://{address}");
        server.set_flag("--listen-client-urls", &urls);
        server.restart().await;
        let encrypted = client(&server, &secured.authority.ca, None).with_deadline(TIMEOUT);
        encrypted.put("a", "b").await.expect("the port accepts TLS");
        let plain = Client::lazy(ConnectOptions::new([format!("http://{address}")]));
        let read = plain
            .expect("an endpoint")
            .with_deadline(TIMEOUT)
            .get("a")
            .await;
        let kv = read.expect("the port accepts plain text");
        assert_eq!(kv.expect("the key").value, "b");
    }
}

#[tokio::test]
async fn silent_connections_do_not_delay_other_clients() {
    let secured = Secured::new();
    let ca = &secured.authority.ca;
    let server = start(Kind::Keystead, &secured.flags(), ca, None).await;
    let server = server.expect("only etcd may be missing");
    let silent = (0..300).map(|_| TcpStream::connect(server.address()));
    let silent = join_all(silent).await;
    assert!(silent.iter().all(Result::is_ok));
    // Each client opens a new connection while the silent ones wait. A handshake may take ten
    // seconds, as in etcd, so all must be faster than one timed-out handshake.
    let begin = Instant::now();
    for number in 0..3 {
        let new = client(&server, ca, None).with_deadline(TIMEOUT);
        new.put("a", format!("{number}"))
            .await
            .expect("the put succeeds");
    }
    assert!(
        begin.elapsed() < Duration::from_secs(10),
        "{:?}",
        begin.elapsed()
    );
}
