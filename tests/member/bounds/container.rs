//! A member in a container that is smaller than its store, under all greedy clients at once.

use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::StreamExt as _;
use futures::future::join_all;
use h2::client::SendRequest;
use keystead_proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use keystead_proto::etcdserverpb::watch_client::WatchClient;
use keystead_proto::etcdserverpb::watch_request::RequestUnion;
use keystead_proto::etcdserverpb::{RangeRequest, WatchCreateRequest, WatchRequest, WatchResponse};
use keystead_proto::v3lockpb::LockRequest;
use keystead_tests::{Kind, MemoryCgroup, Server, Unary, is_long, keep_alive};
use tokio::time::{sleep, timeout};
use tonic::{Code, Streaming};

use super::connections::{connect, framed, open};
use super::{MB, anonymous_bytes, fill, key, metric};
use crate::conformance::requests::{delete_range, everything, get, grant, put, range, watch};

const LEASE: i64 = 7;
const TTL: Duration = Duration::from_secs(10);
const TIMEOUT: Duration = Duration::from_secs(600);
/// No write times out on a busy machine.
const FLAGS: [&str; 2] = [
    "--quota-backend-bytes=8000000000",
    "--election-timeout=6000",
];

struct Size {
    memory_bytes: u64,
    /// Each has a value of 100 KB.
    keys: usize,
    /// The keys of a list that fits, and of the deletion.
    page_keys: usize,
    /// Puts of 1 MB that are sent at once.
    puts: usize,
}

const FULL: Size = Size {
    memory_bytes: 384 * MB,
    keys: 20_000,
    page_keys: 100,
    puts: 1000,
};

const SMALL: Size = Size {
    memory_bytes: 192 * MB,
    keys: 2000,
    page_keys: 40,
    puts: 200,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs root"]
async fn a_member_in_a_small_container_outlives_greedy_clients_and_a_lock_stays_held() {
    let size = if is_long() { FULL } else { SMALL };
    let Some(cgroup) = MemoryCgroup::create(size.memory_bytes) else {
        return;
    };
    let mut server = Server::prepare(Kind::Keystead, &FLAGS, &[]).expect("it is not etcd");
    server.run_in(&cgroup);
    server.restart().await;
    let responses = metric(&server, r#"keystead_memory_budget_bytes{part="answers"}"#).await;
    assert!(responses < size.memory_bytes / 4, "the limit was not found");
    fill(&server, size.keys).await;
    let lock = lock(&server).await;
    let (began, mut peak_bytes) = (Instant::now(), 0);
    let _stalled = (
        stall_watchers(&server).await,
        stall_lists(&server, &size).await,
    );
    let greedy = async {
        tokio::join!(
            write(&server, &size),
            delete_and_watch(&server, &size),
            join_all((0..4).map(|_| list(&server, &size))),
            // The lock must outlast its TTL.
            sleep(TTL + Duration::from_secs(1)),
        )
    };
    let measuring = async {
        loop {
            peak_bytes = peak_bytes.max(anonymous_bytes(server.pid()));
            sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::select! {
        ended = timeout(TIMEOUT, greedy) => drop(ended.expect("in time")),
        () = renew(&server) => {}
        () = measuring => {}
    }
    println!(
        "{} MB of anonymous memory at most in {:?}",
        peak_bytes / MB,
        began.elapsed()
    );
    let held = get(&lock).send(server.channel()).await;
    assert_eq!(held.expect("the member lives").count, 1);
}

/// Takes the lock and returns its key.
async fn lock(server: &Server) -> String {
    let granted = grant(LEASE, TTL.as_secs() as i64).send(server.channel());
    granted.await.expect("a lease");
    let request = LockRequest {
        name: "lock".into(),
        lease: LEASE,
    };
    let lock = request.send(server.channel()).await.expect("a free lock");
    String::from_utf8_lossy(&lock.key).into()
}

async fn renew(server: &Server) {
    let channel = server.channel();
    loop {
        let ttl = keep_alive(channel.clone(), LEASE).await.expect("renewed");
        assert!(ttl > 0, "the lease has expired");
        sleep(TTL / 10).await;
    }
}

async fn watch_values(server: &Server, end: &str, from: i64) -> Streaming<WatchResponse> {
    let create = WatchCreateRequest {
        prev_kv: true,
        ..watch("k", end, from)
    };
    let request = WatchRequest {
        request_union: Some(RequestUnion::CreateRequest(create)),
    };
    let requests = futures::stream::iter([request]).chain(futures::stream::pending());
    let mut client = WatchClient::new(server.channel()).max_decoding_message_size(usize::MAX);
    let mut stream = client.watch(requests).await.expect("opened").into_inner();
    let created = stream.message().await.expect("no error");
    assert!(created.is_some_and(|it| it.created));
    stream
}

/// Every tenth watcher reads the whole history.
async fn stall_watchers(server: &Server) -> Vec<Streaming<WatchResponse>> {
    let stalled = (0..100).map(|number| watch_values(server, "\0", i64::from(number % 10 == 0)));
    join_all(stalled).await
}

async fn stall_lists(server: &Server, size: &Size) -> impl Sized + use<> {
    let mut unread = Vec::new();
    for _ in 0..8 {
        let mut requests = connect(server).await;
        let (response, mut stream) = open(&mut requests, "/etcdserverpb.KV/Range").await;
        let page = range(&key(size.page_keys), &key(2 * size.page_keys));
        stream.send_data(framed(&page), true).expect("sent");
        unread.push((requests, response));
    }
    unread
}

/// All puts share one buffer. With tonic, encoding them would block this process for seconds, and
/// delay the renewals.
async fn write(server: &Server, size: &Size) {
    let request = framed(&put("written", &"v".repeat(MB as usize)));
    let connections = join_all((0..20).map(|_| connect(server))).await;
    let connections = connections.into_iter().cycle().take(size.puts);
    join_all(connections.map(|requests| send_put(requests, request.clone()))).await;
}

async fn send_put(mut requests: SendRequest<Bytes>, request: Bytes) {
    let (response, mut stream) = open(&mut requests, "/etcdserverpb.KV/Put").await;
    stream.send_data(request, true).expect("sent");
    let (head, mut body) = response.await.expect("a response").into_parts();
    while body.data().await.transpose().expect("no reset").is_some() {}
    let trailers = body.trailers().await.expect("no reset");
    let status = trailers.unwrap_or(head.headers);
    assert_eq!(status["grpc-status"], "0", "{status:?}");
}

/// A watcher that reads gets the deletion that the stalled ones do not take.
async fn delete_and_watch(server: &Server, size: &Size) {
    let mut events = watch_values(server, "l", 0).await;
    let deletion = delete_range(&key(0), &key(size.page_keys));
    deletion.send(server.channel()).await.expect("deleted");
    let message = events.message().await.expect("no error").expect("no end");
    let previous = message.events.iter().flat_map(|event| &event.prev_kv);
    assert_eq!(
        previous.count(),
        size.page_keys,
        "{}",
        message.cancel_reason
    );
}

async fn list(server: &Server, size: &Size) {
    let kept = range(&key(size.page_keys), "l");
    let keys = RangeRequest {
        keys_only: true,
        ..kept.clone()
    };
    let newest = RangeRequest {
        sort_target: SortTarget::Mod.into(),
        sort_order: SortOrder::Descend.into(),
        limit: 1,
        ..kept.clone()
    };
    let page = RangeRequest {
        limit: size.page_keys as i64,
        ..kept
    };
    for _ in 0..3 {
        let all = everything().send(server.channel()).await.map(drop);
        assert_eq!(all.map_err(|it| it.code()), Err(Code::ResourceExhausted));
        let all_keys = size.keys - size.page_keys;
        for (request, rows) in [(&keys, all_keys), (&newest, 1), (&page, size.page_keys)] {
            let response = request.clone().send(server.channel()).await;
            assert_eq!(response.expect("the list fits").kvs.len(), rows);
        }
    }
}
