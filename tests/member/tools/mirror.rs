//! `keystead make-mirror`: the destination gets the source's keys, or the command fails.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use keystead_client::{Client, KeyRange, Put, Range};
use keystead_tests::{Kind, Process, Server, both_kinds, eventually, keystead};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::nameserver::client;

fn mirror_as(program: &Path, source: &Server, to: SocketAddr, flags: &[&str]) -> Process {
    let (source, to) = (format!("--endpoints={}", source.address()), to.to_string());
    let start = [&source, "make-mirror", "--prefix=a/", &to];
    Process::start(program, &[&start, flags].concat())
}

fn mirror(source: &Server, to: SocketAddr, flags: &[&str]) -> Process {
    mirror_as(&keystead(), source, to, flags)
}

/// Applies changes that are separated by spaces: `KEY=VALUE`, or `KEY` for a deletion.
async fn change(server: &Server, changes: &str) {
    let client = client(server);
    for change in changes.split(' ').map(str::to_owned) {
        match change.split_once('=') {
            Some((key, value)) => client.put(key.to_owned(), value.to_owned()).await.map(drop),
            None => client.delete(change).await.map(drop),
        }
        .expect("a write");
    }
}

async fn put_leased(client: &Client, key: &'static str) {
    let lease = client.grant(std::time::Duration::from_secs(600)).await;
    let put = Put {
        lease: lease.expect("a lease").lease,
        ..Put::new(key, "leased")
    };
    client.put_with(put).await.expect("a write");
}

async fn contents(server: &Server) -> String {
    let found = client(server).range(Range::new(KeyRange::all())).await;
    let kvs = found.expect("a read").kvs;
    let pairs = kvs.iter().map(|it| [&it.key[..], &it.value].join(&b'='));
    String::from_utf8(Vec::from_iter(pairs).join(&b' ')).expect("text")
}

async fn shows(server: &Server, expected: &str) {
    let is_equal = async || (contents(server).await == expected).then_some(());
    eventually(expected, is_equal).await;
}

#[tokio::test]
async fn a_key_that_the_destination_refuses_ends_the_mirror_wherever_it_is() {
    let flags = ["--max-request-bytes=1000"];
    let to = Server::start(Kind::Keystead, &flags, &[]).await;
    let (source, to) = (Server::keystead().await, to.expect("it is built"));
    let small = Vec::from_iter((100..300).map(|it| format!("a/{it}=v"))).join(" ");
    change(&source, &small).await;
    let large = "x".repeat(2000);
    for key in ["a/0", "a/200x", "a/9"] {
        change(&source, &format!("{key}={large}")).await;
        let mut command = mirror(&source, to.address(), &[]);
        assert_eq!(command.ended().await.code(), Some(1), "{key}");
        assert!(command.log().contains("at the destination"), "{key}");
        change(&source, key).await;
    }

    change(&source, "a/last=v").await;
    let mut command = mirror(&source, to.address(), &[]);
    shows(&to, &format!("{small} a/last=v")).await;
    let refused = client(&source).put("a/9", large).await.expect("a write");
    assert_eq!(command.ended().await.code(), Some(1));
    let advice = command.log();
    let (_, revision) = advice.rsplit_once("--rev ").expect(&advice);
    let revision: i64 = revision.trim().parse().expect("a revision");
    assert!(revision <= refused.header.revision, "{advice}");
}

#[tokio::test]
async fn keys_with_leases_stay_with_their_own_cluster() {
    let (source, to) = (Server::keystead().await, Server::keystead().await);
    change(&source, "a/plain=1 a/taken=1").await;
    put_leased(&client(&source), "a/early").await;
    put_leased(&client(&to), "a/both").await;
    let _command = mirror(&source, to.address(), &[]);
    shows(&to, "a/both=leased a/plain=1 a/taken=1").await;

    for key in ["a/late", "a/taken", "a/both", "a/both"] {
        put_leased(&client(&source), key).await;
    }
    change(&source, "a/both a/early=2").await;
    shows(&to, "a/both=leased a/early=2 a/plain=1").await;
}

#[tokio::test]
async fn keys_that_the_source_lacks_are_deleted_or_kept_only_on_request() {
    let (source, to) = (Server::keystead().await, Server::keystead().await);
    change(&source, "a/1=new a/3=new").await;
    change(&to, "b/0=old b/1=old b/2=old b/4=old b0=own").await;
    let flags = |more: &[&'static str]| [&["--dest-prefix=b/", "--max-txn-ops=2"], more].concat();

    let mut refused = mirror(&source, to.address(), &flags(&[]));
    assert_eq!(refused.ended().await.code(), Some(1));
    refused.logs("such as \"b/0\"").await;
    shows(&to, "b/0=old b/1=old b/2=old b/4=old b0=own").await;
    let merging = mirror(&source, to.address(), &flags(&["--merge"]));
    shows(&to, "b/0=old b/1=new b/2=old b/3=new b/4=old b0=own").await;
    drop(merging);
    let pruning = mirror(&source, to.address(), &flags(&["--prune"]));
    shows(&to, "b/1=new b/3=new b0=own").await;
    drop(pruning);

    change(&source, "a/2=later").await;
    let _restarted = mirror(&source, to.address(), &flags(&[]));
    shows(&to, "b/1=new b/2=later b/3=new b0=own").await;
}

#[tokio::test]
async fn a_mirror_neither_prunes_by_mistake_nor_copies_its_own_writes() {
    let (source, to) = (Server::keystead().await, Server::keystead().await);
    let refuses = async |destination: &Server, flags: &[&str], cause| {
        let mut refused = mirror(&source, destination.address(), flags);
        assert!(!refused.ended().await.success());
        refused.logs(cause).await;
    };
    change(&to, "a/1=old b=own").await;
    refuses(&to, &["--prune"], "the source has no key").await;

    change(&source, "a/1=new").await;
    let whole_store = ["--no-dest-prefix", "--prune", "--raw-prefix"];
    refuses(&to, &whole_store[..2], "an empty prefix").await;
    refuses(&source, &whole_store, "the destination is the source").await;
    refuses(
        &source,
        &["--dest-prefix=a/b/"],
        "the destination is the source",
    )
    .await;
    shows(&source, "a/1=new").await;
    shows(&to, "a/1=old b=own").await;
}

#[tokio::test]
async fn as_etcdctl_it_copies_keys_with_leases_and_keeps_the_destinations_own() {
    let (source, to) = (Server::keystead().await, Server::keystead().await);
    put_leased(&client(&source), "a/lock").await;
    change(&to, "a/own=1").await;
    let etcdctl = source.directory().join("etcdctl");
    std::os::unix::fs::symlink(keystead(), &etcdctl).expect("a link");
    let _command = mirror_as(&etcdctl, &source, to.address(), &[]);
    shows(&to, "a/lock=leased a/own=1").await;
}

#[tokio::test]
async fn the_mirror_waits_for_a_destination_that_is_frozen_or_down() {
    let (source, mut to) = (Server::keystead().await, Server::keystead().await);
    change(&source, "a/k=1").await;
    let command = mirror(&source, to.address(), &["--command-timeout=2s"]);
    shows(&to, "a/k=1").await;
    let waits = async |before| {
        let has_waited = async || (waitings(&command) > before).then_some(());
        eventually("an outage", has_waited).await;
    };

    let before = waitings(&command);
    to.pause();
    change(&source, "a/k=2 a/gone=1").await;
    waits(before).await;
    to.resume();
    shows(&to, "a/gone=1 a/k=2").await;

    let before = waitings(&command);
    to.kill();
    change(&source, "a/gone a/k=3").await;
    waits(before).await;
    to.restart().await;
    shows(&to, "a/k=3").await;
}

fn waitings(mirror: &Process) -> usize {
    mirror.log().matches("waiting for the destination").count()
}

/// The value of the write that [`delay`] holds back.
const LATE: &str = "a-late-value";

#[derive(Clone, Copy, PartialEq)]
enum Late {
    Expected,
    Held,
    Released,
    Answered,
}

/// Relays a connection. At the first request with [`LATE`], it disconnects the client, and delivers
/// that request only when it is released.
async fn delay(
    mut near: TcpStream,
    to: SocketAddr,
    late: Arc<watch::Sender<Late>>,
) -> anyhow::Result<()> {
    let mut far = TcpStream::connect(to).await?;
    let (mut request, mut response) = (vec![0; 1 << 16], vec![0; 1 << 16]);
    let held = loop {
        tokio::select! {
            read = near.read(&mut request) => {
                let bytes = &request[..read?];
                anyhow::ensure!(!bytes.is_empty(), "the client has left");
                let is_late = bytes.windows(LATE.len()).any(|it| it == LATE.as_bytes());
                if is_late && *late.borrow() == Late::Expected {
                    break bytes;
                }
                far.write_all(bytes).await?;
            }
            read = far.read(&mut response) => {
                let bytes = &response[..read?];
                anyhow::ensure!(!bytes.is_empty(), "the server has left");
                near.write_all(bytes).await?;
            }
        }
    };
    late.send_replace(Late::Held);
    drop(near);
    late.subscribe()
        .wait_for(|it| *it == Late::Released)
        .await?;
    far.write_all(held).await?;
    // An HTTP/2 frame begins with three bytes of length and its type. HEADERS is type 1.
    let mut header = [0; 9];
    while header[3] != 1 {
        far.read_exact(&mut header).await?;
        let length = u32::from_be_bytes([0, header[0], header[1], header[2]]);
        far.read_exact(&mut response[..length as usize]).await?;
    }
    late.send_replace(Late::Answered);
    Ok(())
}

#[tokio::test]
async fn a_first_attempt_that_arrives_late_changes_nothing() {
    #[rustfmt::skip]
    let table = [
        ("a/k=1", "a/k=newer a/z=1", "a/k=newer a/z=1"),
        ("a/k=1", "a/z=1 a/k", "a/z=1"),
        // Only a write to the fence makes the first attempt fail here.
        ("a/other=1", "a/k a/z=1", "a/other=1 a/z=1"),
    ];
    for kind in both_kinds() {
        for (first, later, expected) in table {
            let Some(to) = Server::start(kind, &[], &[]).await else {
                continue;
            };
            let source = Server::keystead().await;
            let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
            let (relay, target) = (listener.local_addr().expect("an address"), to.address());
            let late = Arc::new(watch::Sender::new(Late::Expected));
            let relaying = async {
                let mut connections = JoinSet::new();
                while let Ok((near, _)) = listener.accept().await {
                    connections.spawn(delay(near, target, late.clone()));
                }
            };
            let reaches = async |state| {
                let is_reached = async || (*late.borrow() == state).then_some(());
                eventually("the late write", is_reached).await;
            };
            let scenario = async {
                change(&source, first).await;
                let _command = mirror(&source, relay, &[]);
                shows(&to, first).await;
                change(&source, &format!("a/k={LATE} {later}")).await;
                reaches(Late::Held).await;
                shows(&to, expected).await;
                late.send_replace(Late::Released);
                reaches(Late::Answered).await;
                assert_eq!(contents(&to).await, expected);
            };
            tokio::select! {
                () = relaying => panic!("the relay has failed"),
                () = scenario => {}
            }
        }
    }
}
