//! Revocations take effect whatever else is in their file, and whatever happens to the other files.

use std::fs;
use std::os::unix::net::UnixStream;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use keystead_tls::{Acceptor, Connector, Handshakes, KeyPair, Settings, Socket};
use rcgen::{
    CertificateParams, CertificateRevocationListParams, Issuer, KeyIdMethod, RevokedCertParams,
    date_time_ymd,
};
use tokio::io::AsyncReadExt as _;

/// Writes a self-signed certificate.
fn certificate(directory: &Path, serial: u64) -> KeyPair {
    let key = rcgen::KeyPair::generate().expect("a key");
    let mut params = CertificateParams::new(["host".to_owned()]).expect("a name");
    params.serial_number = Some(serial.into());
    let file = |ending| directory.join(format!("{serial}.{ending}"));
    fs::write(file("crt"), params.self_signed(&key).expect("signed").pem()).expect("written");
    fs::write(file("key"), key.serialize_pem()).expect("written");
    KeyPair {
        certificate: file("crt"),
        key: file("key"),
    }
}

fn der(serial: u64) -> Vec<u8> {
    let time = date_time_ymd(2020, 1, 1);
    let revoked = RevokedCertParams {
        serial_number: serial.into(),
        revocation_time: time,
        reason_code: None,
        invalidity_date: None,
    };
    let list = CertificateRevocationListParams {
        this_update: time,
        next_update: date_time_ymd(2021, 1, 1),
        crl_number: 1.into(),
        issuing_distribution_point: None,
        revoked_certs: vec![revoked],
        key_identifier_method: KeyIdMethod::Sha256,
    };
    let issuer = Issuer::new(
        CertificateParams::default(),
        rcgen::KeyPair::generate().expect("a key"),
    );
    list.signed_by(&issuer).expect("signed").der().to_vec()
}

fn pem(serial: u64) -> Vec<u8> {
    format!(
        "-----BEGIN X509 CRL-----\n{}\n-----END X509 CRL-----\n",
        STANDARD.encode(der(serial))
    )
    .into()
}

/// Returns the settings of a server and of a client with the serial number 200, who trust each
/// other.
fn settings(directory: &Path, list: &[u8]) -> (Settings, Settings) {
    fs::write(directory.join("crl"), list).expect("written");
    let (server, client) = (certificate(directory, 1), certificate(directory, 200));
    let of = |own: &KeyPair, other: &KeyPair| Settings {
        trusted_ca: Some(other.certificate.clone()),
        revocation_list: Some(directory.join("crl")),
        ..Settings::new(own.clone())
    };
    (of(&server, &client), of(&client, &server))
}

fn start(server: &Settings) -> Handshakes {
    let acceptor = Acceptor::new(server.clone(), &[]).expect("usable files");
    Handshakes::start(acceptor, "handshakes", 1).expect("a thread")
}

fn sockets() -> [Socket; 2] {
    let (near, far) = UnixStream::pair().expect("sockets");
    [near, far].map(|socket| {
        socket.set_nonblocking(true).expect("a socket");
        Socket::Unix(socket)
    })
}

async fn is_revoked(server: &Handshakes, client: &Settings) -> bool {
    let [near, far] = sockets();
    let connector = Connector::new(client.clone()).expect("usable files");
    let near = near.register().expect("registered");
    let (accepted, stream) =
        tokio::join!(server.accept(far, false), connector.connect("host", near));
    let Err(error) = accepted else { return false };
    assert!(error.to_string().ends_with("is revoked"), "{error}");
    let heard = stream
        .expect("connected")
        .read_u8()
        .await
        .expect_err("refused");
    assert!(heard.to_string().ends_with("as revoked"), "{heard}");
    true
}

#[tokio::test]
async fn every_list_in_a_file_counts() {
    for list in [pem, der] {
        for (serials, expected) in [([200, 7], true), ([7, 200], true), ([7, 8], false)] {
            let directory = tempfile::tempdir().expect("a directory");
            let (server, client) = settings(directory.path(), &serials.map(list).concat());
            assert_eq!(
                is_revoked(&start(&server), &client).await,
                expected,
                "{serials:?}"
            );
        }
    }
}

#[test]
fn a_file_with_an_unreadable_list_is_refused() {
    for parts in [
        [&pem(7)[..], &pem(8)[..60]],
        [&der(7), &der(8)[..60]],
        [&pem(7), &[b" ", &pem(8)[..]].concat()],
    ] {
        let directory = tempfile::tempdir().expect("a directory");
        let (server, _) = settings(directory.path(), &parts.concat());
        assert!(Acceptor::new(server, &[]).is_err());
    }
}

#[tokio::test]
async fn a_new_list_counts_while_certificate_and_key_do_not_match() {
    let directory = tempfile::tempdir().expect("a directory");
    let (server, client) = settings(directory.path(), &pem(7));
    let running = start(&server);
    assert!(!is_revoked(&running, &client).await);
    fs::copy(&client.identity.key, &server.identity.key).expect("copied");
    fs::write(directory.path().join("crl"), [pem(200), pem(7)].concat()).expect("written");
    assert!(is_revoked(&running, &client).await);
}

#[tokio::test]
async fn a_member_does_not_dial_a_revoked_one() {
    let directory = tempfile::tempdir().expect("a directory");
    let (server, client) = settings(directory.path(), &pem(1));
    let (server, [near, far]) = (start(&server), sockets());
    let connector = Connector::new(client).expect("usable files");
    let near = near.register().expect("registered");
    let (_, stream) = tokio::join!(server.accept(far, false), connector.connect("host", near));
    let error = stream.expect_err("refused");
    assert!(error.to_string().ends_with("is revoked"), "{error}");
}
