//! Watches on streams that break, hang, fall silent or give wrong responses.

use std::time::Duration;

use keystead_client::{
    Client, ConnectOptions, EventKind, KeyRange, Kind, Notice, OnGap, Watch, Watcher,
};
use keystead_proto::etcdserverpb::watch_request::RequestUnion;
use keystead_proto::etcdserverpb::{WatchCreateRequest, WatchResponse};
use tokio::net::TcpSocket;
use tokio::time::{Instant, sleep, timeout};

use crate::watch_server::{LIMIT, Stream, WatchServer, begin, kv, opened};

/// A client that checks a silent stream after a fraction of a second.
fn client_of<const N: usize>(endpoints: [String; N]) -> Client {
    let mut options = ConnectOptions::new(endpoints);
    options.keepalive_interval = Duration::from_millis(100);
    options.keepalive_timeout = Duration::from_millis(100);
    options.call.deadline = Duration::from_secs(2);
    let client = Client::lazy(options).expect("the URLs are valid");
    client.with_deadline(LIMIT)
}

/// A client with the default timeouts.
fn default_client(server: &WatchServer) -> Client {
    Client::lazy(server.options()).expect("the URL is valid")
}

fn all() -> Watch {
    Watch::new(KeyRange::all())
}

fn state_first() -> Watch {
    Watch {
        state_first: true,
        ..all()
    }
}

async fn next(watcher: &Watcher) -> Notice {
    let next = timeout(LIMIT, watcher.next()).await;
    next.expect("the watch has something to tell")
        .expect("the watch has not failed")
        .expect("the watch has not ended")
}

/// A notice as a short text.
fn summary(notice: &Notice) -> String {
    let last = |last: &bool| if *last { "" } else { " ..." };
    match notice {
        Notice::Events {
            revision,
            events,
            last: end,
        } => {
            let events = events.iter().map(|event| change(event, *revision));
            let events = events.collect::<Vec<_>>().join(" ");
            format!("{revision}: {events}{}", last(end))
        }
        Notice::Progress { revision } => format!("progress {revision}"),
        Notice::Disconnected { .. } => "disconnected".to_owned(),
        Notice::Resumed { revision } => format!("resumed {revision}"),
        Notice::Reset {
            cause,
            revision,
            page,
            kvs,
            last: end,
        } => {
            let keys = kvs.iter().map(|kv| String::from_utf8_lossy(&kv.key));
            let keys = keys.collect::<Vec<_>>().join(" ");
            format!("{cause:?} {revision} page {page}: {keys}{}", last(end))
        }
        Notice::Diff {
            cause,
            revision,
            events,
            last: end,
        } => {
            let events = events.iter().map(|event| change(event, *revision));
            let events = events.collect::<Vec<_>>().join(" ");
            format!("{cause:?} {revision} diff: {events}{}", last(end))
        }
        other => format!("{other:?}"),
    }
}

fn change(event: &keystead_client::Event, revision: i64) -> String {
    let key = String::from_utf8_lossy(&event.kv.key);
    let sign = match event.kind {
        EventKind::Put => "+",
        EventKind::Delete => "-",
    };
    let at = if event.kv.mod_revision == revision {
        String::new()
    } else {
        format!("@{}", event.kv.mod_revision)
    };
    format!("{sign}{key}{at}")
}

/// Compares the next notices, as short texts.
async fn expect_notices<const N: usize>(watcher: &Watcher, expected: [&str; N]) {
    for expected in expected {
        assert_eq!(summary(&next(watcher).await), expected);
    }
}

/// Checks that no notice is buffered, and that none arrives for a moment.
async fn quiet(watcher: &Watcher) {
    let next = timeout(Duration::from_millis(200), watcher.next()).await;
    assert!(next.is_err(), "not quiet: {next:?}");
}

/// The next notice as a short text. It is asked for again and again with a short time limit, after
/// `meanwhile`.
async fn poll(watcher: &Watcher, meanwhile: impl AsyncFn()) -> String {
    let began = Instant::now();
    loop {
        assert!(began.elapsed() < LIMIT, "no notice came");
        meanwhile().await;
        if let Ok(notice) = timeout(Duration::from_millis(20), next(watcher)).await {
            return summary(&notice);
        }
    }
}

/// Waits until the watch is on a stream, without reading a notice.
async fn connected(watcher: &Watcher) {
    while !watcher.lag().connected {
        sleep(Duration::from_millis(1)).await;
    }
}

#[tokio::test]
async fn a_watch_reconnects_after_its_last_event_and_reports_the_interruption() {
    let mut server = WatchServer::start().await;
    let (watcher, stream) = begin(&default_client(&server), &mut server, all()).await;
    stream.puts(1, &[("a", 11), ("b", 12)]);
    expect_notices(&watcher, ["11: +a", "12: +b"]).await;
    stream.disconnect();
    expect_notices(&watcher, ["disconnected"]).await;
    let (stream, request) = opened(&mut server).await;
    assert_eq!(request.start_revision, 13);
    stream.puts(request.watch_id, &[("c", 13)]);
    expect_notices(&watcher, ["resumed 12", "13: +c"]).await;
    quiet(&watcher).await;
}

#[tokio::test]
async fn an_interruption_that_ended_before_it_was_read_is_not_reported() {
    let mut server = WatchServer::start().await;
    let (watcher, stream) = begin(&default_client(&server), &mut server, all()).await;
    stream.puts(1, &[("a", 11)]);
    while watcher.lag().buffered_bytes == 0 {
        sleep(Duration::from_millis(1)).await;
    }
    let one = watcher.lag().buffered_bytes;
    stream.disconnect();
    let (stream, request) = opened(&mut server).await;
    assert_eq!(request.start_revision, 12);
    stream.puts(request.watch_id, &[("b", 12)]);
    while watcher.lag().buffered_bytes < 2 * one {
        sleep(Duration::from_millis(1)).await;
    }
    expect_notices(&watcher, ["11: +a", "12: +b"]).await;
    quiet(&watcher).await;
}

#[tokio::test]
async fn an_interruption_that_was_read_is_ended_although_a_second_one_was_not() {
    let mut server = WatchServer::start().await;
    let (watcher, stream) = begin(&default_client(&server), &mut server, all()).await;
    stream.disconnect();
    expect_notices(&watcher, ["disconnected"]).await;
    let (stream, _) = opened(&mut server).await;
    connected(&watcher).await;
    stream.disconnect();
    let (stream, request) = opened(&mut server).await;
    connected(&watcher).await;
    stream.puts(request.watch_id, &[("a", 11)]);
    expect_notices(&watcher, ["resumed 10", "11: +a"]).await;
}

#[tokio::test]
async fn an_interruption_right_after_a_delayed_state_is_reported() {
    let mut server = WatchServer::start().await;
    server.set(|store| store.leaderless = true);
    let client = default_client(&server).with_deadline(Duration::from_millis(300));
    let watcher = client.watch(state_first()).await;
    let watcher = watcher.expect("it needs no stream yet");
    expect_notices(&watcher, ["disconnected"]).await;
    server.set(|store| store.leaderless = false);
    expect_notices(&watcher, ["Begun 10 page 0: "]).await;
    let mut stream = server.stream().await;
    stream.create().await;
    stream.disconnect();
    expect_notices(&watcher, ["disconnected"]).await;
}

#[tokio::test]
async fn a_failure_from_before_the_state_is_not_reported_after_it() {
    let mut server = WatchServer::start().await;
    let watcher = default_client(&server).watch(state_first()).await;
    let watcher = watcher.expect("it needs no stream yet");
    // After six failures, the next stream waits for about half a second. This error does not delay
    // reads.
    for _ in 0..6 {
        let mut stream = server.stream().await;
        stream.end(14, "etcdserver: leader changed");
        stream.closed().await;
    }
    expect_notices(&watcher, ["Begun 10 page 0: "]).await;
    let (first, _stream) = tokio::join!(next(&watcher), async {
        let (stream, request) = opened(&mut server).await;
        stream.puts(request.watch_id, &[("a", 11)]);
        stream
    });
    assert_eq!(summary(&first), "11: +a");
}

#[tokio::test]
async fn a_caller_that_gives_up_every_read_of_the_state_learns_of_an_outage() {
    let mut server = WatchServer::start().await;
    server.set(|store| store.delay = 2 * LIMIT);
    let client = default_client(&server).with_deadline(2 * LIMIT);
    let watcher = client
        .watch(state_first())
        .await
        .expect("it needs no stream yet");
    server.stream().await.end(14, "etcdserver: no leader");
    assert_eq!(poll(&watcher, async || {}).await, "disconnected");
}

#[tokio::test]
async fn other_watches_that_come_and_go_do_not_hide_an_outage() {
    // It does not listen, and keeps other tests from its port.
    let socket = TcpSocket::new_v4().expect("a socket");
    socket.bind(([127, 0, 0, 1], 0).into()).expect("a port");
    let address = socket.local_addr().expect("it is bound");
    let mut options = ConnectOptions::new([address.to_string()]);
    options.wait_for_server = true;
    options.call.deadline = Duration::from_secs(2);
    let client = Client::lazy(options).expect("the URL is valid");
    let client = client.with_deadline(2 * LIMIT);
    let watcher = client
        .watch(state_first())
        .await
        .expect("it needs no stream yet");
    let come_and_go = async || drop(client.watch(state_first()).await);
    assert_eq!(poll(&watcher, come_and_go).await, "disconnected");
}

#[tokio::test]
async fn the_created_revision_is_a_resume_point_only_for_a_watch_that_starts_now() {
    for (start, resumed) in [(0, 101), (5, 5)] {
        let mut server = WatchServer::start().await;
        server.set(|store| store.revision = 100);
        let watch = Watch {
            start_revision: start,
            ..all()
        };
        let (_watcher, stream) = begin(&default_client(&server), &mut server, watch).await;
        stream.disconnect();
        let (_stream, request) = opened(&mut server).await;
        assert_eq!(request.start_revision, resumed, "received for {start}");
    }
}

#[tokio::test]
async fn a_watch_with_too_large_keys_is_refused_before_it_can_break_the_shared_stream() {
    let mut server = WatchServer::start().await;
    let client = default_client(&server);
    let (_watcher, mut stream) = begin(&client, &mut server, all()).await;
    let large = Watch::new(KeyRange::prefix(vec![b'x'; 600 << 10]));
    let refused = client.watch(large).await.expect_err("it is refused");
    assert_eq!(refused.kind, Kind::TooLarge);
    let (next, request) = tokio::join!(
        client.watch(Watch::new(KeyRange::key("small"))),
        stream.create_one()
    );
    assert!(next.is_ok());
    assert_eq!(request.key, "small");
}

#[tokio::test]
async fn a_stream_that_breaks_between_fragments_delivers_no_partial_revision() {
    let mut server = WatchServer::start().await;
    let (watcher, stream) = begin(&default_client(&server), &mut server, all()).await;
    stream.fragment(1, &[("a", 11), ("b", 12)]);
    stream.fragment(1, &[("c", 12)]);
    expect_notices(&watcher, ["11: +a"]).await;
    quiet(&watcher).await;
    stream.disconnect();
    expect_notices(&watcher, ["disconnected"]).await;
    let (stream, request) = opened(&mut server).await;
    assert_eq!(request.start_revision, 12);
    stream.fragment(request.watch_id, &[("b", 12), ("c", 12)]);
    stream.puts(request.watch_id, &[("d", 12)]);
    expect_notices(&watcher, ["resumed 11", "12: +b +c +d"]).await;
}

#[tokio::test]
async fn a_revision_larger_than_the_buffer_is_delivered_in_parts_across_streams() {
    let mut server = WatchServer::start().await;
    let watch = Watch {
        buffer_bytes: 1,
        ..all()
    };
    let (watcher, stream) = begin(&default_client(&server), &mut server, watch).await;
    stream.fragment(1, &[("a", 11), ("b", 11)]);
    expect_notices(&watcher, ["11: +a +b ..."]).await;
    stream.disconnect();
    expect_notices(&watcher, ["disconnected"]).await;
    let (stream, request) = opened(&mut server).await;
    assert_eq!(request.start_revision, 11);
    expect_notices(&watcher, ["resumed 10"]).await;
    stream.fragment(request.watch_id, &[("a", 11)]);
    stream.fragment(request.watch_id, &[("b", 11), ("c", 11)]);
    expect_notices(&watcher, ["11: +c ..."]).await;
    stream.puts(request.watch_id, &[("d", 11)]);
    expect_notices(&watcher, ["11: +d"]).await;
}

#[tokio::test]
async fn an_unanswered_creation_is_repeated_on_another_stream() {
    let mut server = WatchServer::start().await;
    let client = client_of([server.url()]);
    let play = async {
        let mut silent = server.stream().await;
        silent.create().await;
        opened(&mut server).await
    };
    let (watcher, (stream, request)) = tokio::join!(client.watch(all()), play);
    let watcher = watcher.expect("the second stream responds");
    stream.puts(request.watch_id, &[("a", 11)]);
    expect_notices(&watcher, ["11: +a"]).await;
}

#[tokio::test]
async fn a_watch_that_missed_compacted_history_reports_the_current_state() {
    let mut server = WatchServer::start().await;
    let (watcher, stream) = begin(&default_client(&server), &mut server, all()).await;
    stream.puts(1, &[("a", 11)]);
    expect_notices(&watcher, ["11: +a"]).await;
    server.set(|store| {
        store.revision = 60;
        store.kvs = vec![kv("b", 40), kv("c", 60)];
    });
    stream.disconnect();
    expect_notices(&watcher, ["disconnected"]).await;
    let (mut stream, request) = opened(&mut server).await;
    stream.compacted(request.watch_id, 50);
    assert_eq!(stream.cancellation().await, request.watch_id);
    let reset = "Compacted { revision: 50 } 60 page 0: b c";
    expect_notices(&watcher, ["resumed 11", reset]).await;
    let request = stream.create_one().await;
    assert_eq!(request.start_revision, 61);
    stream.puts(request.watch_id, &[("d", 61)]);
    expect_notices(&watcher, ["61: +d"]).await;
}

#[tokio::test]
async fn reading_the_state_restarts_after_a_compaction_between_two_pages() {
    let mut server = WatchServer::start().await;
    let keys: Vec<String> = (0..501).map(|key| format!("k{key:03}")).collect();
    server.set(|store| {
        store.kvs = keys
            .iter()
            .map(|key| keystead_proto::mvccpb::KeyValue {
                key: key.clone().into(),
                ..Default::default()
            })
            .collect();
    });
    let client = default_client(&server);
    let watcher = client
        .watch(state_first())
        .await
        .expect("the state is read without a stream");
    let page = |notice: Notice| match notice {
        Notice::Reset {
            revision,
            page,
            kvs,
            last,
            ..
        } => (revision, page, kvs.len(), last),
        other => panic!("not a page: {other:?}"),
    };
    assert_eq!(page(next(&watcher).await), (10, 0, 500, false));
    server.set(|store| {
        store.revision = 20;
        store.compacted = 15;
    });
    assert_eq!(page(next(&watcher).await), (20, 0, 500, false));
    assert_eq!(page(next(&watcher).await), (20, 1, 1, true));
    let (_stream, request) = opened(&mut server).await;
    assert_eq!(request.start_revision, 21);
}

#[tokio::test]
async fn a_watch_with_on_gap_fail_ends_at_a_compaction() {
    let mut server = WatchServer::start().await;
    let watch = Watch {
        on_gap: OnGap::Fail,
        start_revision: 5,
        ..all()
    };
    let (watcher, mut stream) = begin(&default_client(&server), &mut server, watch).await;
    stream.puts(1, &[("a", 5)]);
    stream.compacted(1, 9);
    expect_notices(&watcher, ["5: +a"]).await;
    let ended = timeout(LIMIT, watcher.next()).await.expect("it ends");
    assert_eq!(
        ended.expect_err("it ends with an error").kind,
        Kind::Compacted
    );
    assert_eq!(watcher.next().await, Ok(None));
    stream.closed().await;
}

#[tokio::test]
async fn a_watch_with_on_gap_diff_reports_only_the_differences() {
    let mut server = WatchServer::start().await;
    server.set(|store| store.kvs = vec![kv("a", 2), kv("b", 3), kv("c", 4)]);
    let watch = Watch {
        state_first: true,
        on_gap: OnGap::diff(4),
        ..all()
    };
    let client = default_client(&server);
    let watcher = client
        .watch(watch)
        .await
        .expect("the state is read without a stream");
    expect_notices(&watcher, ["Begun 10 page 0: a b c"]).await;
    let (mut stream, request) = opened(&mut server).await;
    assert_eq!(request.start_revision, 11);
    stream.puts(request.watch_id, &[("d", 11)]);
    expect_notices(&watcher, ["11: +d"]).await;
    server.set(|store| {
        store.revision = 60;
        store.kvs = vec![kv("a", 2), kv("b", 50), kv("d", 11)];
    });
    stream.compacted(request.watch_id, 50);
    assert_eq!(stream.cancellation().await, request.watch_id);
    expect_notices(&watcher, ["Compacted { revision: 50 } 60 diff: +b@50 -c"]).await;
    // One key above the limit, so the watch reports the whole state.
    let request = stream.create_one().await;
    assert_eq!(request.start_revision, 61);
    stream.puts(request.watch_id, &[("e", 61), ("f", 62)]);
    expect_notices(&watcher, ["61: +e", "62: +f"]).await;
    stream.compacted(request.watch_id, 70);
    expect_notices(&watcher, ["Compacted { revision: 70 } 62 page 0: a b d"]).await;
}

#[tokio::test]
async fn a_cluster_at_an_older_revision_counts_as_restored() {
    let mut server = WatchServer::start().await;
    let (watcher, stream) = begin(&default_client(&server), &mut server, all()).await;
    stream.puts(1, &[("a", 100)]);
    expect_notices(&watcher, ["100: +a"]).await;
    server.set(|store| {
        store.revision = 40;
        store.kvs = vec![kv("old", 30)];
    });
    stream.disconnect();
    let (_old_stream, request) = opened(&mut server).await;
    assert_eq!(request.start_revision, 101);
    expect_notices(&watcher, ["disconnected", "Restored 40 page 0: old"]).await;
    let (stream, request) = opened(&mut server).await;
    assert_eq!(request.start_revision, 41);
    stream.puts(request.watch_id, &[("b", 41)]);
    expect_notices(&watcher, ["41: +b"]).await;
}

#[tokio::test]
async fn a_cluster_in_an_older_term_counts_as_restored_even_at_a_newer_revision() {
    let mut server = WatchServer::start().await;
    server.set(|store| store.raft_term = 7);
    let watch = Watch {
        on_gap: OnGap::Fail,
        ..all()
    };
    let (watcher, stream) = begin(&default_client(&server), &mut server, watch).await;
    stream.puts(1, &[("a", 100)]);
    expect_notices(&watcher, ["100: +a"]).await;
    server.set(|store| {
        store.revision = 140;
        store.raft_term = 3;
    });
    stream.disconnect();
    let _old_stream = opened(&mut server).await;
    expect_notices(&watcher, ["disconnected"]).await;
    let ended = timeout(LIMIT, watcher.next()).await.expect("it ends");
    assert_eq!(
        ended.expect_err("it ends with an error").kind,
        Kind::FutureRevision
    );
}

#[tokio::test]
async fn a_lagging_member_does_not_count_as_a_restore() {
    let mut server = WatchServer::start().await;
    let (watcher, stream) = begin(&default_client(&server), &mut server, all()).await;
    stream.puts(1, &[("a", 100)]);
    expect_notices(&watcher, ["100: +a"]).await;
    server.set(|store| store.revision = 120);
    stream.disconnect();
    expect_notices(&watcher, ["disconnected"]).await;
    let lagging = |request: &WatchCreateRequest| WatchResponse {
        header: Some(keystead_proto::etcdserverpb::ResponseHeader {
            cluster_id: 1,
            revision: 90,
            raft_term: 2,
            ..Default::default()
        }),
        watch_id: request.watch_id,
        created: true,
        ..Default::default()
    };
    // After the first attempt the client checks the cluster's revision, and accepts the lagging
    // member the second time.
    for _ in 0..2 {
        let mut stream = server.stream().await;
        let request = stream.create().await;
        assert_eq!(request.start_revision, 101);
        stream.send(lagging(&request));
        if server.reads() > 0 {
            stream.puts(request.watch_id, &[("b", 101)]);
            expect_notices(&watcher, ["resumed 100", "101: +b"]).await;
            return;
        }
        stream.closed().await;
    }
    panic!("the client did not read the cluster's revision");
}

#[tokio::test]
async fn a_watch_moves_from_a_member_of_another_cluster_to_one_of_its_own() {
    let (mut first, mut second) = (WatchServer::start().await, WatchServer::start().await);
    let client = client_of([first.url(), second.url()]);
    let (watcher, on_first, stream) = {
        let watching = client.watch(all());
        tokio::pin!(watching);
        let (on_first, stream) = tokio::select! {
            (stream, _) = opened(&mut first) => (true, stream),
            (stream, _) = opened(&mut second) => (false, stream),
            _ = &mut watching => panic!("the server has not created the watch"),
        };
        (watching.await.expect("it was created"), on_first, stream)
    };
    let (taken_over, ours) = match on_first {
        true => (&mut first, &mut second),
        false => (&mut second, &mut first),
    };
    stream.puts(1, &[("a", 11)]);
    expect_notices(&watcher, ["11: +a"]).await;
    taken_over.set(|store| store.cluster_id = 99);
    ours.set(|store| store.revision = 11);
    stream.puts(1, &[("not ours", 12)]);
    expect_notices(&watcher, ["disconnected"]).await;
    let (stream, request) = opened(ours).await;
    assert_eq!(request.start_revision, 12);
    stream.puts(request.watch_id, &[("b", 12)]);
    expect_notices(&watcher, ["resumed 11", "12: +b"]).await;
}

#[tokio::test]
async fn a_new_cluster_id_on_every_endpoint_counts_as_a_restore() {
    let mut server = WatchServer::start().await;
    let (watcher, stream) = begin(&default_client(&server), &mut server, all()).await;
    stream.puts(1, &[("a", 11)]);
    expect_notices(&watcher, ["11: +a"]).await;
    server.set(|store| {
        store.cluster_id = 99;
        store.raft_term = 1;
        store.revision = 20;
        store.kvs = vec![kv("new", 5)];
    });
    stream.disconnect();
    let _old_stream = opened(&mut server).await;
    expect_notices(&watcher, ["disconnected", "Restored 20 page 0: new"]).await;
    let (_stream, request) = opened(&mut server).await;
    assert_eq!(request.start_revision, 21);
}

#[tokio::test]
async fn a_demoted_cluster_does_not_keep_a_watch_from_its_restored_successor() {
    const DEMOTED: &str = "this cluster was demoted; use the endpoints of the cluster that took over \
                           (etcdserver: rpc not supported for learner)";
    let (mut demoted, mut server) = (WatchServer::start().await, WatchServer::start().await);
    let options = ConnectOptions::new([demoted.url(), server.url()]);
    let client = Client::lazy(options).expect("the URLs are valid");
    tokio::spawn(async move {
        loop {
            demoted.stream().await.end(9, DEMOTED);
        }
    });
    let (watcher, stream) = begin(&client.with_deadline(LIMIT), &mut server, all()).await;
    server.set(|store| {
        store.cluster_id = 99;
        store.kvs = vec![kv("new", 5)];
    });
    stream.disconnect();
    tokio::spawn(async move {
        let mut streams = Vec::new();
        loop {
            streams.push(opened(&mut server).await);
        }
    });
    expect_notices(&watcher, ["disconnected", "Restored 10 page 0: new"]).await;
}

#[tokio::test]
async fn a_slow_watcher_leaves_the_stream_and_does_not_delay_others() {
    let mut server = WatchServer::start().await;
    let client = default_client(&server);
    let (fast, mut stream) = begin(&client, &mut server, all()).await;
    let watch = Watch {
        buffer_bytes: 1000,
        ..all()
    };
    let (slow, request) = tokio::join!(client.watch(watch), stream.create_one());
    let (slow, slow_id) = (slow.expect("it was created"), request.watch_id);
    for revision in 11..=100 {
        stream.puts(slow_id, &[("k", revision)]);
        stream.puts(1, &[("k", revision)]);
    }
    assert_eq!(stream.cancellation().await, slow_id);
    stream.cancelled(slow_id);
    for revision in 11..=100 {
        expect_notices(&fast, [format!("{revision}: +k").as_str()]).await;
    }
    assert!(slow.lag().buffered_bytes <= 1000 && !slow.lag().connected);
    let mut resumed = 0;
    for revision in 11..=100 {
        if slow.lag().buffered_bytes == 0 {
            let request = next_creation(&mut stream).await;
            assert_eq!(request.start_revision, revision, "just after what it has");
            let rest: Vec<_> = (revision..=100).map(|revision| ("k", revision)).collect();
            stream.puts(request.watch_id, &rest);
            resumed += 1;
        }
        expect_notices(&slow, [format!("{revision}: +k").as_str()]).await;
    }
    assert!(resumed > 5, "a buffer of 1000 bytes holds no {resumed}th");
    quiet(&slow).await;
}

#[tokio::test]
async fn a_watch_is_created_again_only_after_its_cancellation_was_confirmed() {
    let mut server = WatchServer::start().await;
    let watch = Watch {
        buffer_bytes: 100,
        ..all()
    };
    let (watcher, mut stream) = begin(&default_client(&server), &mut server, watch).await;
    stream.puts(1, &[("k", 11)]);
    stream.puts(1, &[("k", 12)]);
    assert_eq!(stream.cancellation().await, 1);
    expect_notices(&watcher, ["11: +k"]).await;
    let nothing = timeout(Duration::from_millis(100), stream.request()).await;
    assert!(nothing.is_err(), "{nothing:?}");
    // An event that was sent before the cancellation.
    stream.puts(1, &[("k", 13)]);
    stream.cancelled(1);
    let request = next_creation(&mut stream).await;
    assert_eq!((request.watch_id, request.start_revision), (2, 12));
    stream.puts(2, &[("k", 12)]);
    expect_notices(&watcher, ["12: +k"]).await;
}

#[tokio::test]
async fn a_stream_with_an_unconfirmed_cancellation_is_replaced() {
    let mut server = WatchServer::start().await;
    let client = client_of([server.url()]);
    let watch = Watch {
        buffer_bytes: 100,
        ..all()
    };
    let (watcher, stream) = begin(&client, &mut server, watch).await;
    stream.puts(1, &[("k", 11)]);
    stream.puts(1, &[("k", 12)]);
    expect_notices(&watcher, ["11: +k", "disconnected"]).await;
    let (_stream, request) = opened(&mut server).await;
    assert_eq!(request.start_revision, 12);
}

/// Confirms the next creation, and cancellations before it. The first watch must not be cancelled.
async fn next_creation(stream: &mut Stream) -> WatchCreateRequest {
    loop {
        match stream.request().await {
            Some(RequestUnion::CreateRequest(request)) => {
                stream.send(WatchResponse {
                    watch_id: request.watch_id,
                    created: true,
                    ..Default::default()
                });
                return request;
            }
            Some(RequestUnion::CancelRequest(request)) => {
                assert_ne!(request.watch_id, 1);
                stream.cancelled(request.watch_id);
            }
            Some(RequestUnion::ProgressRequest(_)) => {}
            None => panic!("the stream was left"),
        }
    }
}

#[tokio::test]
async fn dropping_a_watch_cancels_it_and_dropping_the_last_one_closes_the_stream() {
    let mut server = WatchServer::start().await;
    let client = default_client(&server);
    let (first, mut stream) = begin(&client, &mut server, all()).await;
    let (second, _) = tokio::join!(client.watch(all()), stream.create_one());
    drop(second.expect("it was created"));
    assert_eq!(stream.cancellation().await, 2);
    stream.puts(2, &[("late", 11)]);
    stream.puts(1, &[("a", 11)]);
    expect_notices(&first, ["11: +a"]).await;
    drop(first);
    stream.closed().await;
    let (third, mut stream) = begin(&client, &mut server, all()).await;
    let waiting = tokio::spawn(async move { (third.next().await, third) });
    client.close();
    let (ended, third) = waiting.await.expect("no panic");
    assert_eq!(ended.expect_err("the client was closed").kind, Kind::Closed);
    assert_eq!(third.next().await, Ok(None));
    assert!(client.watch(all()).await.is_err());
    stream.closed().await;
}

#[tokio::test]
async fn cancelling_a_watch_ends_a_waiting_call() {
    let mut server = WatchServer::start().await;
    let (watcher, mut stream) = begin(&default_client(&server), &mut server, all()).await;
    let watcher = std::sync::Arc::new(watcher);
    let waiting = tokio::spawn({
        let watcher = watcher.clone();
        async move { watcher.next().await }
    });
    stream.puts(1, &[("a", 11)]);
    watcher.cancel();
    // The waiting call returns either the event or the end of the watch.
    let first = timeout(LIMIT, waiting)
        .await
        .expect("it ends")
        .expect("no panic");
    assert!(first.is_ok());
    assert_eq!(watcher.next().await, Ok(None));
    stream.closed().await;
}

#[tokio::test]
async fn a_watch_dropped_before_its_creation_is_not_created() {
    let mut server = WatchServer::start().await;
    let client = default_client(&server);
    let mut stream = {
        let watching = client.watch(all());
        tokio::pin!(watching);
        tokio::select! {
            stream = server.stream() => stream,
            _ = &mut watching => panic!("the server has not created the watch"),
        }
    };
    stream.closed().await;
    let (watcher, stream) = begin(&client, &mut server, all()).await;
    stream.puts(1, &[("a", 11)]);
    expect_notices(&watcher, ["11: +a"]).await;
}

#[tokio::test]
async fn a_stream_that_is_silent_although_the_store_has_changed_is_replaced() {
    let mut server = WatchServer::start().await;
    let client = client_of([server.url()]);
    let (watcher, mut stream) = begin(&client, &mut server, all()).await;
    stream.progress_request().await;
    server.set(|store| store.revision = 50);
    stream.closed().await;
    expect_notices(&watcher, ["disconnected"]).await;
    let (stream, request) = opened(&mut server).await;
    assert_eq!(request.start_revision, 11);
    stream.puts(request.watch_id, &[("a", 50)]);
    expect_notices(&watcher, ["resumed 10", "50: +a"]).await;
}

#[tokio::test]
async fn a_silent_stream_is_replaced_if_reads_hang_or_fail_too() {
    for (delay, leaderless) in [(2 * LIMIT, false), (Duration::ZERO, true)] {
        let mut server = WatchServer::start().await;
        server.set(|store| (store.delay, store.leaderless) = (delay, leaderless));
        let (watcher, _stream) = begin(&client_of([server.url()]), &mut server, all()).await;
        expect_notices(&watcher, ["disconnected"]).await;
    }
}

#[tokio::test]
async fn a_stream_that_is_silent_because_nothing_changes_is_kept_and_current() {
    let mut server = WatchServer::start().await;
    let client = client_of([server.url()]);
    let (watcher, mut stream) = begin(&client, &mut server, all()).await;
    let started = Instant::now();
    while server.reads() < 3 {
        stream.progress_request().await;
    }
    assert!(!server.has_stream(), "another stream was opened");
    assert!(watcher.lag().connected);
    assert!(watcher.lag().staleness < started.elapsed());
    stream.puts(1, &[("a", 11)]);
    expect_notices(&watcher, ["11: +a"]).await;
}

#[tokio::test]
async fn a_progress_response_of_an_old_etcd_does_not_skip_events_that_are_still_to_come() {
    let mut server = WatchServer::start().await;
    server.set(|store| store.version = "3.5.7");
    let client = client_of([server.url()]);
    let (watcher, mut stream) = begin(&client, &mut server, all()).await;
    stream.progress_request().await;
    server.set(|store| store.revision = 12);
    stream.progress();
    // The next request shows that the client has read the response.
    stream.progress_request().await;
    stream.disconnect();
    let (stream, request) = opened(&mut server).await;
    assert_eq!(request.start_revision, 11);
    stream.puts(request.watch_id, &[("a", 12)]);
    expect_notices(&watcher, ["disconnected", "resumed 10", "12: +a"]).await;
}

#[tokio::test]
async fn a_progress_response_applies_only_to_watches_older_than_its_request() {
    let mut server = WatchServer::start().await;
    let client = client_of([server.url()]);
    let watch = Watch {
        progress: true,
        ..all()
    };
    let (idle, mut stream) = begin(&client, &mut server, watch).await;
    stream.progress_request().await;
    // This watch begins in the past, and the progress request is older than it.
    let watch = Watch {
        start_revision: 5,
        ..all()
    };
    let (behind, _) = tokio::join!(client.watch(watch), stream.create_one());
    let _behind = behind.expect("it was created");
    server.set(|store| store.revision = 80);
    stream.progress();
    expect_notices(&idle, ["progress 80"]).await;
    assert_eq!(idle.lag().revision, 80);
    stream.disconnect();
    let mut stream = server.stream().await;
    let mut starts = [
        stream.create_one().await.start_revision,
        stream.create_one().await.start_revision,
    ];
    starts.sort_unstable();
    assert_eq!(starts, [5, 81]);
}

#[tokio::test]
async fn requested_progress_outlasts_ignored_requests_and_a_reconnect() {
    let mut server = WatchServer::start().await;
    let (watcher, mut stream) = begin(&default_client(&server), &mut server, all()).await;
    server.set(|store| store.revision = 20);
    assert_eq!(watcher.request_progress().await, Ok(20));
    for _ in 0..3 {
        stream.progress_request().await;
    }
    stream.disconnect();
    expect_notices(&watcher, ["disconnected"]).await;
    // The next member is behind at first.
    server.set(|store| store.revision = 12);
    let (mut stream, request) = opened(&mut server).await;
    stream.progress_request().await;
    stream.progress();
    stream.puts(request.watch_id, &[("a", 15)]);
    server.set(|store| store.revision = 20);
    let expected = ["resumed 10", "15: +a", "progress 20"];
    expect_with_progress(&mut stream, &watcher, expected).await;
}

/// Like `expect_notices`, while the server responds to every progress request.
async fn expect_with_progress<const N: usize>(
    stream: &mut Stream,
    watcher: &Watcher,
    expected: [&str; N],
) {
    let respond = async {
        loop {
            stream.progress_request().await;
            stream.progress();
        }
    };
    tokio::select! {
        () = expect_notices(watcher, expected) => {}
        () = respond => {}
    }
}

#[tokio::test]
async fn late_responses_to_repeated_progress_requests_do_not_skip_the_history_of_a_new_watch() {
    let mut server = WatchServer::start().await;
    let client = default_client(&server);
    let (first, mut stream) = begin(&client, &mut server, all()).await;
    server.set(|store| store.revision = 20);
    assert_eq!(first.request_progress().await, Ok(20));
    for _ in 0..3 {
        stream.progress_request().await;
    }
    stream.progress();
    expect_notices(&first, ["progress 20"]).await;
    let watch = Watch {
        start_revision: 5,
        ..all()
    };
    let (behind, request) = tokio::join!(client.watch(watch), stream.create_one());
    let behind = behind.expect("it was created");
    assert_eq!(behind.request_progress().await, Ok(20));
    stream.progress_request().await;
    // This responds to the second request. The third was ignored.
    stream.progress();
    stream.puts(request.watch_id, &[("a", 7)]);
    expect_with_progress(&mut stream, &behind, ["7: +a", "progress 20"]).await;
}

#[tokio::test]
async fn requested_progress_follows_the_state_of_a_restored_cluster() {
    let mut server = WatchServer::start().await;
    let (watcher, stream) = begin(&default_client(&server), &mut server, all()).await;
    server.set(|store| store.revision = 20);
    assert_eq!(watcher.request_progress().await, Ok(20));
    server.set(|store| store.revision = 5);
    stream.disconnect();
    let _behind = opened(&mut server).await;
    expect_notices(&watcher, ["disconnected", "Restored 5 page 0: "]).await;
    let _stream = opened(&mut server).await;
    expect_notices(&watcher, ["progress 5"]).await;
}

#[tokio::test]
async fn a_progress_request_fails_on_an_old_etcd_and_after_the_watch_has_ended() {
    let mut server = WatchServer::start().await;
    server.set(|store| store.version = "3.5.7");
    let (watcher, _stream) = begin(&default_client(&server), &mut server, all()).await;
    let request = async || watcher.request_progress().await.map_err(|error| error.kind);
    assert_eq!(request().await, Err(Kind::Unimplemented));
    watcher.cancel();
    assert_eq!(request().await, Err(Kind::Closed));
}

#[tokio::test]
async fn a_refused_watch_returns_the_reason_and_does_not_affect_others() {
    let mut server = WatchServer::start().await;
    let client = default_client(&server);
    let (watcher, mut stream) = begin(&client, &mut server, all()).await;
    let refusals = [
        (
            "rpc error: code = PermissionDenied desc = etcdserver: permission denied",
            Kind::PermissionDenied,
        ),
        ("mvcc: watcher range is empty", Kind::InvalidArgument),
    ];
    for (text, kind) in refusals {
        let refuse = async {
            stream.create().await;
            stream.send(WatchResponse {
                watch_id: -1,
                created: true,
                canceled: true,
                cancel_reason: text.to_owned(),
                ..Default::default()
            });
        };
        let (refused, ()) = tokio::join!(client.watch(all()), refuse);
        let error = refused.expect_err("it was refused");
        assert_eq!(error.kind, kind);
        assert!(text.ends_with(error.server_message()), "{error}");
    }
    stream.puts(1, &[("a", 11)]);
    expect_notices(&watcher, ["11: +a"]).await;
}

#[tokio::test]
async fn a_watch_reconnects_after_every_way_in_which_a_server_ends_its_stream() {
    let mut server = WatchServer::start().await;
    let (watcher, mut stream) = begin(&default_client(&server), &mut server, all()).await;
    for round in 0..3 {
        match round {
            0 => stream.end(14, "etcdserver: no leader"),
            1 => stream.reset(),
            _ => stream.end(0, ""),
        }
        expect_notices(&watcher, ["disconnected"]).await;
        let request;
        (stream, request) = opened(&mut server).await;
        assert_eq!(request.start_revision, 11);
        expect_notices(&watcher, ["resumed 10"]).await;
    }
}

#[tokio::test]
async fn creating_a_watch_without_a_reachable_server_fails_at_the_deadline() {
    let options = ConnectOptions::new(["http://127.0.0.1:1"]);
    let client = Client::lazy(options).expect("the URL is valid");
    let client = client.with_deadline(Duration::from_millis(300));
    let error = client.watch(all()).await.expect_err("the port is closed");
    assert!(
        matches!(error.kind, Kind::Unavailable | Kind::DeadlineExceeded),
        "{error:?}"
    );
}

#[tokio::test]
async fn the_namespace_is_removed_from_watched_keys() {
    let mut server = WatchServer::start().await;
    server.set(|store| store.kvs = vec![kv("app/a", 2), kv("other", 3)]);
    let client = default_client(&server).namespace("app/");
    let watch = Watch {
        state_first: true,
        ..all()
    };
    let watcher = client
        .watch(watch)
        .await
        .expect("the state is read without a stream");
    expect_notices(&watcher, ["Begun 10 page 0: a"]).await;
    let (stream, request) = opened(&mut server).await;
    assert_eq!(request.key, "app/\0");
    stream.puts(request.watch_id, &[("app/b", 11)]);
    expect_notices(&watcher, ["11: +b"]).await;
}

#[tokio::test]
async fn a_batch_contains_buffered_notices_up_to_the_limit() {
    let mut server = WatchServer::start().await;
    let (watcher, stream) = begin(&default_client(&server), &mut server, all()).await;
    stream.puts(1, &[("a", 11), ("b", 12), ("c", 12), ("d", 13)]);
    let mut sizes = Vec::new();
    for _ in 0..2 {
        let batch = timeout(LIMIT, watcher.next_batch(3))
            .await
            .expect("it came");
        let batch = batch
            .expect("the watch has not failed")
            .expect("it has not ended");
        sizes.push(batch.len());
    }
    assert_eq!(sizes, [2, 1]);
}

#[tokio::test]
async fn contradicting_watch_options_are_refused_without_a_request() {
    let mut server = WatchServer::start().await;
    let client = default_client(&server);
    let diff = OnGap::Diff { most_keys: 10 };
    let wrong = [
        Watch {
            start_revision: -1,
            ..all()
        },
        Watch {
            start_revision: 5,
            state_first: true,
            ..all()
        },
        Watch {
            on_gap: diff,
            ..all()
        },
        Watch {
            on_gap: diff,
            state_first: true,
            no_delete: true,
            ..all()
        },
    ];
    for watch in wrong {
        let error = client.watch(watch).await.expect_err("it is refused");
        assert_eq!(error.kind, Kind::InvalidArgument);
    }
    assert!(!server.has_stream());
}
