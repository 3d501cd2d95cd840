//! etcd's TLS code and this crate judge the same generated chains and key files; see
//! tests/oracle/certificates.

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
#[ignore = "needs etcd"]
async fn certificates_and_keys_are_judged_as_by_etcd() {
    let cases = times("KEYSTEAD_CERTIFICATES", 800, 30_000);
    let Some(tally) = compare(cases, &[], &ON_PURPOSE).await else {
        return;
    };
    let is_named = |cause: &&str| tally.refusals.iter().any(|error| error.contains(cause));
    let unnamed: Vec<_> = CAUSES.iter().filter(|cause| !is_named(cause)).collect();
    assert!(unnamed.is_empty(), "no refusal said {unnamed:?}");
    assert!(tally.admitted > cases / 5 && tally.refusals.len() as u64 > cases / 5);
    assert!(tally.on_purpose < cases / 10);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_damaged_extension_that_etcd_refuses_is_refused() {
    let cases = times("KEYSTEAD_CERTIFICATES", 200, 30_000);
    let on_purpose = [&ON_PURPOSE[..], &["is malformed"]].concat();
    let Some(tally) = compare(cases, &["-damaging"], &on_purpose).await else {
        return;
    };
    let malformed = tally
        .refusals
        .iter()
        .filter(|it| it.contains("is malformed"));
    assert!(tally.admitted > cases / 10 && malformed.count() as u64 > cases / 5);
    assert!(tally.on_purpose < cases / 10);
}

/// The verdicts on all cases of a run.
#[derive(Default)]
struct Tally {
    admitted: u64,
    /// This crate's errors for the cases that both refuse.
    refusals: Vec<String>,
    /// The cases that only etcd admits.
    on_purpose: u64,
}

/// Fails if the verdicts differ, unless this crate refuses with words of `on_purpose`. Returns None
/// without the oracle.
async fn compare(cases: u64, flags: &[&str], on_purpose: &[&str]) -> Option<Tally> {
    let program = oracle("certificates")?;
    let directory = tempfile::tempdir().expect("a directory");
    let listener = UnixListener::bind(directory.path().join("socket")).expect("a socket");
    let mut generator = Command::new(program)
        .args([format!("-seed={}", seed()), format!("-cases={cases}")])
        .args(flags)
        .arg("-directory")
        .arg(directory.path())
        .stdout(Stdio::piped())
        .spawn()
        .expect("the generator starts");
    let (mut tally, mut different) = (Tally::default(), Vec::new());
    for line in BufReader::new(generator.stdout.take().expect("a pipe")).lines() {
        let case: Value = serde_json::from_str(&line.expect("a line")).expect("JSON");
        let (socket, _) = listener.accept().expect("the generator connects");
        let verdict = judge(&case, directory.path(), socket).await;
        match (
            case["refusal"] == "",
            verdict.map_err(|error| error.to_string()),
        ) {
            (true, Ok(user)) if user.as_ref().is_none_or(|user| case["user"] == **user) => {
                tally.admitted += 1
            }
            (false, Err(error)) => tally.refusals.push(error),
            (true, Err(error)) if on_purpose.iter().any(|words| error.contains(words)) => {
                tally.on_purpose += 1
            }
            (_, verdict) => different.push(format!("{verdict:?} for {case}")),
        }
    }
    assert!(generator.wait().expect("it ends").success());
    println!(
        "both admit {}, both refuse {}, {} are refused on purpose",
        tally.admitted,
        tally.refusals.len(),
        tally.on_purpose
    );
    assert!(
        different.is_empty(),
        "{} differ:\n{}",
        different.len(),
        different.join("\n")
    );
    Some(tally)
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
