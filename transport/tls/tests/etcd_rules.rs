//! etcd's TLS code and this crate judge the same generated chains and key files; see tests/oracle/certificates.

use std::io::{self, BufRead as _, BufReader};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::process::{Command, Stdio};

use keystead_harness::{oracle, seed, times};
use keystead_tls::{Acceptor, Allowed, Connector, Handshakes, KeyPair, Settings, Socket};
use serde_json::Value;

/// Words of the refusals that docs/differences.md lists.
const ON_PURPOSE: [&str; 4] = [
    "RSA key of 1024 bits",
    "key of an unsupported type",
    "no common unmapped policy",
    "is cut off",
];

/// Causes that every run must meet and name.
const CAUSES: [&str; 10] = [
    "has expired",
    "not valid before",
    "CA:TRUE",
    "keyCertSign",
    "pathlen",
    "clientAuth",
    "name constraints",
    "SHA-1",
    "unknown authority",
    "signed the handshake",
];

#[tokio::test]
async fn certificates_and_keys_are_judged_as_by_etcd() {
    let Some(program) = oracle("certificates") else {
        return;
    };
    let directory = tempfile::tempdir().expect("a directory");
    let listener = UnixListener::bind(directory.path().join("socket")).expect("a socket");
    let cases = times("KEYSTEAD_CERTIFICATES", 800, 30_000);
    let mut generator = Command::new(program)
        .args([format!("-seed={}", seed()), format!("-cases={cases}")])
        .arg("-directory")
        .arg(directory.path())
        .stdout(Stdio::piped())
        .spawn()
        .expect("the generator starts");
    let (mut admitted, mut refused, mut on_purpose, mut different) = (0, 0, 0, Vec::new());
    let mut unnamed = CAUSES.to_vec();
    for line in BufReader::new(generator.stdout.take().expect("a pipe")).lines() {
        let case: Value = serde_json::from_str(&line.expect("a line")).expect("JSON");
        let (socket, _) = listener.accept().expect("the generator connects");
        let verdict = judge(&case, directory.path(), socket).await;
        match (
            case["refusal"] == "",
            verdict.map_err(|error| error.to_string()),
        ) {
            (true, Ok(user)) if user.as_ref().is_none_or(|user| case["user"] == **user) => {
                admitted += 1
            }
            (false, Err(error)) => {
                unnamed.retain(|cause| !error.contains(cause));
                refused += 1;
            }
            (true, Err(error)) if ON_PURPOSE.iter().any(|words| error.contains(words)) => {
                on_purpose += 1
            }
            (_, verdict) => different.push(format!("{verdict:?} for {case}")),
        }
    }
    assert!(generator.wait().expect("it ends").success());
    println!("both admit {admitted}, both refuse {refused}, {on_purpose} are refused on purpose");
    assert!(
        different.is_empty(),
        "{} differ:\n{}",
        different.len(),
        different.join("\n")
    );
    assert!(unnamed.is_empty(), "no refusal said {unnamed:?}");
    assert!(admitted > cases / 5 && refused > cases / 5 && on_purpose < cases / 10);
}

/// Returns the user of an admitted client.
async fn judge(case: &Value, directory: &Path, socket: UnixStream) -> io::Result<Option<String>> {
    let of_files = |name: &str| {
        Settings::new(KeyPair {
            certificate: directory.join(format!("{name}.crt")),
            key: directory.join(format!("{name}.key")),
        })
    };
    if case["shown"] == "files" {
        return Acceptor::new(of_files("case"), &[]).map(|_| None);
    }
    let hosts: Option<_> = serde_json::from_value(case["allowed"].clone())?;
    let settings = Settings {
        trusted_ca: Some(directory.join("ca.crt")),
        allowed: hosts.map_or(Allowed::All, Allowed::Hosts),
        ..of_files("own")
    };
    socket.set_nonblocking(true)?;
    let socket = Socket::Unix(socket);
    if case["shown"] == "server" {
        let host = case["host"].as_str().expect("a host");
        Connector::new(settings)?
            .connect(host, socket.register()?)
            .await?;
        return Ok(None);
    }
    let handshakes = Handshakes::start(Acceptor::new(settings, &[])?, "handshakes", 1)?;
    let session = handshakes.accept(socket, false).await?.session;
    let user = session.expect("TLS").client().common_name.clone();
    Ok(Some(user.expect("a certificate").to_string()))
}
