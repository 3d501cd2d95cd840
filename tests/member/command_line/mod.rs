//! What the commands of `keystead` read from the standard input and from variables, in the forms
//! that people type.

use std::io::{BufRead, BufReader, Write};
use std::process::{Command, Output, Stdio};

use keystead_client::{Client, ConnectOptions};
use keystead_tests::{Server, keystead};

/// A command that finds its endpoints in `ETCDCTL_ENDPOINTS`.
fn command(endpoints: &str, words: &[&str]) -> Command {
    let mut command = Command::new(keystead());
    command
        .args(words)
        .env("ETCDCTL_ENDPOINTS", endpoints)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    command
}

fn run(endpoints: &str, words: &[&str], input: &[u8]) -> Output {
    let mut running = command(endpoints, words).spawn().expect("it starts");
    let mut stdin = running.stdin.take().expect("it is a pipe");
    stdin.write_all(input).expect("the input fits into a pipe");
    drop(stdin);
    running.wait_with_output().expect("its output is readable")
}

fn client(server: &Server) -> Client {
    let options = ConnectOptions::new([server.address().to_string()]);
    Client::lazy(options).expect("the address is valid")
}

#[tokio::test]
async fn endpoints_in_a_variable_are_read_as_people_write_them() {
    let server = Server::keystead().await;
    let (address, port) = (server.address(), server.address().port());
    for endpoints in [
        format!(":{port}"),
        format!("\"http://{address}\""),
        format!(" '{address}', \"http://{address}/\",, "),
        format!("\"{address},{address}\""),
        format!("HTTP://{address}/v3?x=1\r\n"),
        format!("{address}\n{address}\n"),
    ] {
        let output = run(&endpoints, &["put", "k", "v"], b"");
        assert!(output.status.success(), "{endpoints:?}: {output:?}");
    }
    let output = run(&format!("{address},ftp://a:1"), &["get", "k"], b"");
    let errors = String::from_utf8_lossy(&output.stderr);
    let named = "endpoint \"ftp://a:1\" in ETCDCTL_ENDPOINTS: the scheme must be";
    assert!(errors.contains(named), "{errors}");
}

#[tokio::test]
async fn a_transaction_from_standard_input_may_contain_any_bytes() {
    let server = Server::keystead().await;
    let input = b"ver(\"k\xff\") = \"0\"\r\n\r\nput k\xff \"v\xfe\"\n\n\n";
    let output = run(&server.address().to_string(), &["txn"], input);
    assert!(output.status.success(), "{output:?}");
    let read = client(&server).get(&b"k\xff"[..]).await;
    let kv = read.expect("a read").expect("the key exists");
    assert_eq!(*kv.value, b"v\xfe"[..]);
}

#[tokio::test]
async fn odd_lines_do_not_end_an_interactive_watch() {
    let server = Server::keystead().await;
    let written = client(&server).put(&b"k\xff"[..], "v").await;
    written.expect("a write");
    let running = command(&server.address().to_string(), &["watch", "-i"]).spawn();
    let mut running = running.expect("it starts");
    let mut stdin = running.stdin.take().expect("it is a pipe");
    for line in [
        &b""[..],
        b"watch",
        b"watch k --no-such-option",
        b"watch k --rev=many",
        b"watch \"\\q\"",
        b"'",
        b"\xff\xfe",
        b"progress now",
        b"watch k\xff --rev=1",
    ] {
        let written = stdin.write_all(&[line, b"\n"].concat());
        written.expect("the command reads on");
    }
    let mut printed = BufReader::new(running.stdout.take().expect("it is a pipe"));
    let mut event = Vec::new();
    for _ in 0..3 {
        let read = printed.read_until(b'\n', &mut event);
        read.expect("its output is readable");
    }
    drop(stdin);
    let output = running.wait_with_output().expect("its errors are readable");
    assert_eq!(event, b"PUT\nk\xff\nv\n", "{output:?}");
}
