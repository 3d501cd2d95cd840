//! A member's certificate may match any name of the address from which the member connects.

use std::process::Command;
use std::{env, fs};

use keystead_tls::{Acceptor, Connector, Handshakes, KeyPair, Settings, Socket};
use tokio::net::{TcpListener, TcpStream};

#[test]
#[ignore = "needs root"]
fn a_pattern_matches_any_name_of_the_address() {
    let hosts = tempfile::NamedTempFile::new().expect("a file");
    fs::write(&hosts, "127.0.0.1 localhost m0.members.test\n").expect("written");
    let with_hosts = |script: &str| {
        let script = format!("mount --bind \"$0\" /etc/hosts && {script}");
        let mut command = Command::new("unshare");
        command
            .args(["--mount", "sh", "-c", &script])
            .arg(hosts.path());
        command
            .arg(env::current_exe().expect("the test has a path"))
            .output()
    };
    if !with_hosts("true").is_ok_and(|output| output.status.success()) {
        return keystead_harness::skip("cannot mount a file over /etc/hosts");
    }
    let output = with_hosts("\"$1\" --ignored subprocess_").expect("it runs");
    assert!(output.status.success(), "{output:?}");
}

#[tokio::test]
#[ignore = "the test above runs it with its own hosts file"]
async fn subprocess_accepts_only_the_pattern_of_the_second_name() {
    for (domain, expected) in [("members.test", true), ("others.test", false)] {
        let directory = tempfile::tempdir().expect("a directory");
        let file = directory.path().join("both.pem");
        let made = rcgen::generate_simple_self_signed([format!("*.{domain}")]).expect("made");
        fs::write(&file, made.cert.pem() + &made.signing_key.serialize_pem()).expect("written");
        let settings = Settings {
            trusted_ca: Some(file.clone()),
            checks_address: true,
            ..Settings::new(KeyPair {
                certificate: file.clone(),
                key: file,
            })
        };
        let connector = Connector::new(settings.clone()).expect("usable files");
        let acceptor = Acceptor::new(settings, &[]).expect("usable files");
        let handshakes = Handshakes::start(acceptor, "handshakes", 1).expect("a thread");
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let near = TcpStream::connect(listener.local_addr().expect("bound")).await;
        let (far, _) = listener.accept().await.expect("accepted");
        let (far, host) = (
            Socket::Tcp(far.into_std().expect("a socket")),
            format!("m1.{domain}"),
        );
        let (accepted, _stream) = tokio::join!(
            handshakes.accept(far, false),
            connector.connect(&host, near.expect("connected"))
        );
        assert_eq!(accepted.is_ok(), expected, "{domain}");
    }
}
