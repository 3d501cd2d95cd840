//! Memory and disk space stay bounded with badly behaved clients: a watcher that never reads, a
//! writer that never pauses, hundreds of idle connections.

mod budget;
mod bursts;
mod connections;
mod container;
mod deletions;
mod writers;

use std::fs;
use std::net::TcpStream;
use std::path::Path;

use futures::StreamExt;
use keystead_proto::etcdserverpb::watch_client::WatchClient;
use keystead_proto::etcdserverpb::watch_request::RequestUnion;
use keystead_proto::etcdserverpb::{CompactionRequest, WatchRequest};
use keystead_tests::{Kind, Server, Session, Unary, skip_unless_long};
use prost::Message;

use crate::conformance::requests::{put, watch};

const MB: u64 = 1 << 20;
const VALUE_BYTES: usize = 100_000;

/// The anonymous memory of a process.
fn anonymous_bytes(pid: u32) -> u64 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).expect("the server runs");
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("RssAnon:"))
        .expect("the kernel reports RssAnon");
    line.trim()
        .trim_end_matches(" kB")
        .parse::<u64>()
        .expect("a number")
        * 1024
}

/// The value of a series of `/metrics`.
async fn metric(server: &Server, series: &str) -> u64 {
    keystead_tests::metric(server.address(), series).await as u64
}

fn key(number: usize) -> String {
    format!("k{number:05}")
}

/// Writes `keys` keys with values of [`VALUE_BYTES`].
async fn fill(server: &Server, keys: usize) {
    let (channel, value) = (server.channel(), "v".repeat(VALUE_BYTES));
    let write = async |number| {
        let written = put(&key(number), &value).send(channel.clone()).await;
        written.expect("a put");
    };
    let numbers = futures::stream::iter(0..keys);
    numbers.for_each_concurrent(16, write).await;
}

/// The size of all files below a directory.
fn size_bytes(directory: &Path) -> u64 {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries
        .map(|entry| match entry.metadata() {
            Ok(facts) if facts.is_dir() => size_bytes(&entry.path()),
            Ok(facts) => facts.len(),
            Err(_) => 0,
        })
        .sum()
}

#[tokio::test]
#[ignore = "only in the long run"]
async fn watchers_that_never_read_do_not_increase_memory() {
    // Exceeds the default limits. `container` tests stalled watchers with smaller ones.
    if skip_unless_long() {
        return;
    }
    let mut s = Session::new(Server::keystead().await);
    let pid = s.server().pid();
    s.call(put("k", "first")).await.expect("a put");
    let before = anonymous_bytes(pid);
    let mut unread = Vec::new();
    for _ in 0..20 {
        // Each watcher has a connection of its own, whose flow-control window fills after a few
        // events.
        let create = WatchRequest {
            request_union: Some(RequestUnion::CreateRequest(watch("k", "", 1))),
        };
        let outgoing = futures::stream::iter([create]).chain(futures::stream::pending());
        let stream = WatchClient::new(s.server().channel())
            .watch(outgoing)
            .await
            .expect("the stream opens");
        unread.push(stream);
    }
    let value = "v".repeat(VALUE_BYTES);
    for _ in 0..3000 {
        put("k", &value)
            .send(s.channel())
            .await
            .expect("puts go on");
    }
    let grown = anonymous_bytes(pid).saturating_sub(before);
    assert!(
        grown < 150 * MB,
        "150 MB were written past 20 watchers and memory grew by {} MB",
        grown / MB
    );
}

#[tokio::test]
#[ignore = "only in the long run"]
async fn the_log_stays_bounded_while_a_client_writes_without_pause() {
    // Exceeds the default limits. `tools::feed::log` tests the size of the log with smaller ones.
    if skip_unless_long() {
        return;
    }
    let mut s = Session::new(Server::keystead().await);
    let value = "v".repeat(VALUE_BYTES);
    let mut written = 0;
    for number in 0..4000 {
        let request = put("same", &value);
        written += request.encoded_len() as u64;
        let header = request
            .send(s.channel())
            .await
            .expect("puts go on")
            .header
            .expect("a header");
        if number % 200 == 199 {
            let compaction = CompactionRequest {
                revision: header.revision,
                physical: true,
            };
            compaction.send(s.channel()).await.expect("a compaction");
        }
    }
    let log = size_bytes(&s.server().directory().join("data/member/wal"));
    assert!(log > 0, "the log must be in the data directory");
    assert!(
        written > 380 * MB && log < 300 * MB,
        "{} MB written, {} MB of log",
        written / MB,
        log / MB
    );
    let all = log + size_bytes(&s.server().directory().join("data/member/store"));
    assert!(
        all < 600 * MB,
        "{} MB written and compacted, {} MB stored",
        written / MB,
        all / MB
    );
}

#[tokio::test]
async fn idle_connections_leave_enough_file_descriptors_for_the_log_and_the_store() {
    let arguments = [
        "--shards=2",
        "--wal-segment-bytes=1048576",
        "--flush-interval=20ms",
    ];
    let mut server = Server::prepare(Kind::Keystead, &arguments, &[]).expect("it is not etcd");
    server.limit_open_files(200);
    server.restart().await;
    let mut s = Session::new(server);
    s.call(put("k", "first")).await.expect("a put");
    // More connections than the server may accept with its limit of open files. The kernel queues
    // the others.
    let idle: Vec<TcpStream> = (0..160)
        .map(|_| TcpStream::connect(s.server().address()).expect("the port listens"))
        .collect();
    let value = "v".repeat(VALUE_BYTES);
    for number in 0..300 {
        put(&format!("k{number}"), &value)
            .send(s.channel())
            .await
            .expect("an accepted client is served and the log starts new segments");
    }
    drop(idle);
    let newcomer = s.server().channel();
    put("k", "last").send(newcomer).await.expect("a put");
}
