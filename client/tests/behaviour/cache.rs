//! Caches on watches that the test controls: whole revisions, gaps, restores, and linearizable
//! reads.

use std::time::Duration;

use futures::future::join_all;
use keystead_client::{
    Cache, CacheNotice, CacheOptions, Client, Event, EventKind, KeyRange, Kind, Subscription,
};
use keystead_proto::etcdserverpb::WatchResponse;
use keystead_proto::etcdserverpb::watch_request::RequestUnion;
use tokio::time::timeout;

use crate::member::eventually;
use crate::watch_server::{LIMIT, Stream, WatchServer, kv};

fn client(server: &WatchServer) -> Client {
    let client = Client::lazy(server.options()).expect("the URL is valid");
    client.with_deadline(LIMIT)
}

/// Creates a cache of all keys and responds to the creation of its watch.
async fn begin(server: &mut WatchServer) -> (Cache, Stream) {
    begin_with(server, CacheOptions::new(KeyRange::all())).await
}

async fn begin_with(server: &mut WatchServer, options: CacheOptions) -> (Cache, Stream) {
    let client = client(server);
    let (cache, stream) = tokio::join!(client.cache_with(options), async {
        let mut stream = server.stream().await;
        stream.create_one().await;
        stream
    });
    (cache.expect("the state was loaded"), stream)
}

/// The revision of the cache, and its keys with their revisions.
fn cached(cache: &Cache) -> String {
    let view = cache.range(KeyRange::all()).expect("it has not ended");
    let kvs = view.kvs.iter().map(|kv| {
        let key = String::from_utf8_lossy(&kv.key);
        format!("{key}@{}", kv.mod_revision)
    });
    let kvs = kvs.collect::<Vec<_>>().join(" ");
    format!("{}: {kvs}", view.revision)
}

async fn wait_for_keys(cache: &Cache, expected: &str) {
    eventually(expected, async || (cached(cache) == expected).then_some(())).await;
}

fn change(event: &Event) -> String {
    let key = String::from_utf8_lossy(&event.kv.key);
    let sign = match event.kind {
        EventKind::Put => "+",
        EventKind::Delete => "-",
    };
    let before = event.prev_kv.as_ref().map_or(0, |kv| kv.mod_revision);
    format!("{sign}{key}@{} was {before}", event.kv.mod_revision)
}

/// The next notice of a subscription as a short text.
async fn next_notice(subscription: &Subscription) -> String {
    let next = timeout(LIMIT, subscription.next()).await;
    let next = next
        .expect("a notice arrives")
        .expect("the cache has not ended");
    match next.expect("it was not cancelled") {
        CacheNotice::State(view) => format!("{}: {} keys", view.revision, view.kvs.len()),
        CacheNotice::Changes { revision, events } => {
            let events = events.iter().map(change).collect::<Vec<_>>().join(", ");
            format!("{revision}: {events}")
        }
        other => format!("{other:?}"),
    }
}

#[tokio::test]
async fn a_cache_has_the_current_keys_and_then_applies_whole_revisions() {
    let mut server = WatchServer::start().await;
    server.set(|store| store.kvs = vec![kv("a", 4), kv("b", 7)]);
    let (cache, stream) = begin(&mut server).await;
    assert_eq!(cached(&cache), "10: a@4 b@7");
    assert_eq!(cache.len().expect("it has not ended"), 2);
    assert_eq!(
        cache
            .get("a")
            .expect("the key is in the range of the cache"),
        Some(kv("a", 4))
    );
    assert_eq!(
        cache
            .get("c")
            .expect("the key is in the range of the cache"),
        None
    );

    // A revision in two messages becomes visible when it is complete.
    stream.fragment(1, &[("a", 11)]);
    stream.puts(1, &[("c", 11)]);
    wait_for_keys(&cache, "11: a@11 b@7 c@11").await;
    let within = cache
        .range(KeyRange::between("b", "c"))
        .expect("the key is in the range of the cache");
    assert_eq!(within.kvs, [kv("b", 7)]);
    let nothing = cache
        .range(KeyRange::between("c", "b"))
        .expect("the key is in the range of the cache");
    assert_eq!(nothing.kvs, []);
    assert!(cache.lag().connected && cache.lag().revision == 11);
}

#[tokio::test]
async fn reading_a_key_outside_the_cache_is_an_error() {
    let mut server = WatchServer::start().await;
    let options = CacheOptions::new(KeyRange::prefix("a/"));
    let (cache, _stream) = begin_with(&mut server, options).await;
    assert_eq!(
        cache
            .get("a/k")
            .expect("the key is in the range of the cache"),
        None
    );
    let error = cache
        .get("b/k")
        .expect_err("the key is outside the range of the cache");
    assert_eq!(error.kind, Kind::InvalidArgument);
    let error = cache
        .range(KeyRange::all())
        .expect_err("the key is outside the range of the cache");
    assert_eq!(error.kind, Kind::InvalidArgument);
}

#[tokio::test]
async fn a_linearizable_read_requests_progress_and_waits_for_it() {
    let mut server = WatchServer::start().await;
    let (cache, mut stream) = begin(&mut server).await;
    // Nothing has changed, so the read of the store's revision is enough.
    assert_eq!(cache.sync().await.expect("the cache is up to date"), 10);
    // Another client has written other keys.
    server.set(|store| store.revision = 15);
    let (synced, ()) = tokio::join!(cache.sync(), async {
        stream.progress_request().await;
        assert_eq!(cache.lag().revision, 10, "the cache has no progress yet");
        stream.progress();
    });
    assert_eq!(synced.expect("the cache caught up"), 15);
}

#[tokio::test]
async fn a_cache_on_an_old_etcd_reads_its_keys_again_instead_of_trusting_a_progress_response() {
    let mut server = WatchServer::start().await;
    server.set(|store| store.version = "3.5.7");
    let (cache, mut stream) = begin(&mut server).await;
    server.set(|store| {
        store.revision = 12;
        store.kvs = vec![kv("a", 12)];
    });
    let responded = async {
        // The server responds, but does not send the event. The cache cancels the watch and opens
        // another stream.
        loop {
            match stream.request().await {
                Some(RequestUnion::ProgressRequest(_)) => stream.progress(),
                _ => return server.stream().await.create_one().await,
            }
        }
    };
    let synced = async {
        assert_eq!(cache.sync().await.expect("the cache caught up"), 12);
        assert_eq!(cached(&cache), "12: a@12");
    };
    let ((), created) = tokio::join!(synced, responded);
    assert_eq!(created.start_revision, 13);
}

#[tokio::test]
async fn a_linearizable_read_waits_for_an_event_that_has_not_arrived() {
    let mut server = WatchServer::start().await;
    let (cache, stream) = begin(&mut server).await;
    server.set(|store| store.revision = 11);
    let mut sync = Box::pin(cache.sync());
    // It waits even though the cache requests progress repeatedly.
    let early = timeout(Duration::from_millis(500), &mut sync).await;
    assert!(early.is_err(), "{early:?}");
    stream.puts(1, &[("a", 11)]);
    assert_eq!(sync.await.expect("the cache caught up"), 11);
    assert_eq!(
        cache
            .get("a")
            .expect("the key is in the range of the cache"),
        Some(kv("a", 11))
    );
}

#[tokio::test]
async fn concurrent_linearizable_reads_share_one_call_to_the_store() {
    const READERS: usize = 50;
    let mut server = WatchServer::start().await;
    let (cache, _stream) = begin(&mut server).await;
    let before = server.reads();
    for done in join_all((0..READERS).map(|_| cache.sync())).await {
        assert_eq!(done.expect("the cache is up to date"), 10);
    }
    let reads = server.reads() - before;
    // The first caller's read starts before the others arrive.
    assert!((1..=2).contains(&reads), "{reads} reads");
    cache.sync().await.expect("the cache is up to date");
    assert_eq!(
        server.reads() - before,
        reads + 1,
        "a later call reads again"
    );
}

#[tokio::test]
async fn a_caller_that_arrives_during_a_read_waits_for_the_next_one() {
    let mut server = WatchServer::start().await;
    let (cache, mut stream) = begin(&mut server).await;
    let before = server.reads();
    server.set(|store| store.delay = Duration::from_millis(300));
    let early = cache.sync();
    let late = async {
        eventually("the first read", async || {
            (server.reads() > before).then_some(())
        })
        .await;
        // Another client has written in the meantime.
        server.set(|store| {
            store.revision = 11;
            store.delay = Duration::ZERO;
        });
        let received = async {
            stream.progress_request().await;
            stream.progress();
        };
        tokio::join!(cache.sync(), received).0
    };
    let (early, late) = tokio::join!(early, late);
    assert_eq!(early.expect("the cache is up to date"), 10);
    assert_eq!(late.expect("the cache caught up"), 11);
}

#[tokio::test]
async fn reach_waits_for_a_revision() {
    let mut server = WatchServer::start().await;
    let (cache, mut stream) = begin(&mut server).await;
    cache.reach(10).await.expect("the cache is up to date");
    let (reached, ()) = tokio::join!(cache.reach(12), async {
        stream.progress_request().await;
        stream.puts(1, &[("a", 11), ("b", 12)]);
    });
    reached.expect("the cache caught up");
    assert_eq!(cached(&cache), "12: a@11 b@12");
    let hurried = Client::lazy(server.options()).expect("the URL is valid");
    let hurried = hurried.with_deadline(Duration::from_secs(4));
    let (cache, _other) = tokio::join!(hurried.cache(KeyRange::all()), async {
        let mut stream = server.stream().await;
        stream.create_one().await;
        stream
    });
    let error = cache.expect("in time").reach(99).await.expect_err("late");
    assert_eq!(error.kind, Kind::DeadlineExceeded);
}

#[tokio::test]
async fn after_a_compaction_a_cache_reloads_the_keys_and_reports_the_differences() {
    let mut server = WatchServer::start().await;
    server.set(|store| store.kvs = vec![kv("a", 4), kv("b", 7), kv("c", 8)]);
    let (cache, stream) = begin(&mut server).await;
    let subscription = cache.subscribe();
    assert_eq!(next_notice(&subscription).await, "10: 3 keys");
    server.set(|store| {
        store.kvs = vec![kv("a", 4), kv("b", 20), kv("d", 21)];
        store.revision = 30;
        store.compacted = 25;
    });
    stream.compacted(1, 25);
    assert_eq!(
        next_notice(&subscription).await,
        "30: +b@20 was 7, -c@30 was 8, +d@21 was 0"
    );
    assert_eq!(cached(&cache), "30: a@4 b@20 d@21");
    // The watch continues from there on a new dedicated stream.
    let mut again = server.stream().await;
    assert_eq!(again.create_one().await.start_revision, 31);
    again.puts(1, &[("a", 31)]);
    assert_eq!(next_notice(&subscription).await, "31: +a@31 was 4");
}

#[tokio::test]
async fn after_a_restore_a_linearizable_read_waits_for_the_restored_keys() {
    let mut server = WatchServer::start().await;
    server.set(|store| store.kvs = vec![kv("a", 4), kv("b", 7)]);
    let (cache, stream) = begin(&mut server).await;
    stream.puts(1, &[("c", 11)]);
    wait_for_keys(&cache, "11: a@4 b@7 c@11").await;
    server.set(|store| {
        store.kvs = vec![kv("a", 4)];
        store.revision = 5;
    });
    // The store is behind the cache. The read must not return the cache's outdated keys.
    let mut sync = Box::pin(cache.sync());
    let early = timeout(Duration::from_millis(300), &mut sync).await;
    assert!(early.is_err(), "{early:?}");
    let (synced, ()) = tokio::join!(sync, async {
        stream.disconnect();
        // The member is behind the watch, and so is the whole cluster.
        let mut suspect = server.stream().await;
        suspect.create_one().await;
        let mut again = server.stream().await;
        assert_eq!(again.create_one().await.start_revision, 6);
    });
    assert_eq!(synced.expect("the state was loaded"), 5);
    assert_eq!(cached(&cache), "5: a@4");
}

#[tokio::test]
async fn a_disconnected_cache_serves_its_keys_and_reports_their_age() {
    let mut server = WatchServer::start().await;
    server.set(|store| store.kvs = vec![kv("a", 4)]);
    let (cache, stream) = begin(&mut server).await;
    stream.disconnect();
    eventually("the loss", async || (!cache.lag().connected).then_some(())).await;
    let before = cache.lag().staleness;
    assert_eq!(cached(&cache), "10: a@4");
    eventually("time to pass", async || {
        (cache.lag().staleness > before).then_some(())
    })
    .await;
    let mut again = server.stream().await;
    assert_eq!(again.create_one().await.start_revision, 11);
    eventually("the return", async || cache.lag().connected.then_some(())).await;
}

#[tokio::test]
async fn a_slow_subscriber_gets_the_current_keys_again_instead_of_a_growing_queue() {
    let mut server = WatchServer::start().await;
    let (cache, stream) = begin(&mut server).await;
    let (slow, quick) = (cache.subscribe(), cache.subscribe());
    assert_eq!(next_notice(&slow).await, "10: 0 keys");
    assert_eq!(next_notice(&quick).await, "10: 0 keys");
    let mut revision = 10;
    for _ in 0..11 {
        let puts: Vec<_> = (0..1_000).map(|put| ("a", revision + 1 + put)).collect();
        stream.puts(1, &puts);
        for put in &puts {
            let was = if put.1 == 11 { 0 } else { put.1 - 1 };
            assert_eq!(
                next_notice(&quick).await,
                format!("{}: +a@{} was {was}", put.1, put.1)
            );
        }
        revision += 1_000;
    }
    // More changes than a subscription's queue holds, so the subscriber gets all keys.
    assert_eq!(next_notice(&slow).await, "11010: 1 keys");
    stream.puts(1, &[("b", 11_011)]);
    assert_eq!(next_notice(&slow).await, "11011: +b@11011 was 0");
    stream.puts(1, &[("b", 11_012), ("b", 11_013)]);
    cache.reach(11_013).await.expect("it comes");
    let batch = slow.next_batch(10).await.expect("it has not ended");
    assert_eq!(batch.expect("it was not cancelled").len(), 2);
    let (ended, ()) = tokio::join!(slow.next(), async { slow.cancel() });
    assert_eq!(ended.expect("it has not ended"), None);
    stream.puts(1, &[("b", 11_014)]);
    cache.reach(11_014).await.expect("it comes");
    assert_eq!(slow.next().await.expect("it has not ended"), None);
}

#[tokio::test]
async fn a_cache_that_exceeds_its_size_limit_ends_with_an_error() {
    let mut server = WatchServer::start().await;
    server.set(|store| store.kvs = vec![kv("a", 4)]);
    let options = CacheOptions::new(KeyRange::all()).with_max_bytes(600);
    assert_eq!(options.most_bytes, 600);
    let (cache, stream) = begin_with(&mut server, options.clone()).await;
    let subscription = cache.subscribe();
    assert_eq!(next_notice(&subscription).await, "10: 1 keys");
    stream.puts(1, &[("b", 11), ("c", 12), ("d", 13), ("e", 14)]);
    eventually("the end", async || cache.len().is_err().then_some(())).await;
    for error in [
        cache.get("a").expect_err("it has ended"),
        cache.sync().await.expect_err("it has ended"),
        cache.reach(99).await.expect_err("it has ended"),
    ] {
        assert_eq!(error.kind, Kind::TooLarge, "{error}");
    }
    let ended = async {
        loop {
            if let Err(error) = subscription.next().await {
                return error;
            }
        }
    };
    let error = timeout(LIMIT, ended).await.expect("it ends");
    assert_eq!(error.kind, Kind::TooLarge);
    // The limit also applies while the first state is loaded.
    server.set(|store| store.kvs = vec![kv("a", 4), kv("b", 5), kv("c", 6), kv("d", 7)]);
    let error = client(&server).cache_with(options).await.err();
    assert_eq!(error.expect("too large").kind, Kind::TooLarge);
}

#[tokio::test]
async fn a_watch_of_a_future_revision_does_not_delay_progress_of_a_cache() {
    let mut server = WatchServer::start().await;
    let client = client(&server);
    let beside = keystead_client::Watch {
        start_revision: 1_000,
        ..keystead_client::Watch::new(KeyRange::all())
    };
    let (beside, mut first) = tokio::join!(client.watch(beside), async {
        let mut stream = server.stream().await;
        stream.create_one().await;
        stream
    });
    let _beside = beside.expect("it was created");
    let (cache, mut second) = tokio::join!(client.cache(KeyRange::all()), async {
        let mut stream = server.stream().await;
        stream.create_one().await;
        stream
    });
    let cache = cache.expect("the state was loaded");
    server.set(|store| store.revision = 12);
    let (synced, ()) = tokio::join!(cache.sync(), async {
        second.progress_request().await;
        second.progress();
    });
    assert_eq!(synced.expect("the cache caught up"), 12);
    drop(cache);
    second.closed().await;
    // The stream of the other watch is not affected.
    first.send(WatchResponse {
        watch_id: 1,
        ..Default::default()
    });
    assert!(!matches!(
        timeout(Duration::from_millis(50), first.request()).await,
        Ok(Some(RequestUnion::CancelRequest(_)))
    ));
}

#[tokio::test]
async fn closing_a_cache_ends_waiting_calls_and_its_watch() {
    let mut server = WatchServer::start().await;
    server.set(|store| store.kvs = vec![kv("a", 4)]);
    let (cache, mut stream) = begin(&mut server).await;
    let (clone, subscription) = (cache.clone(), cache.subscribe());
    assert_eq!(next_notice(&subscription).await, "10: 1 keys");
    let (waiting, next) = tokio::join!(clone.reach(99), async {
        let next = tokio::join!(subscription.next(), async { cache.close() }).0;
        cache.close();
        next
    });
    for error in [
        waiting.expect_err("closed"),
        next.expect_err("closed"),
        clone.get("a").expect_err("closed"),
        clone.sync().await.expect_err("closed"),
    ] {
        assert_eq!(error.kind, Kind::Closed, "{error}");
    }
    let cancelled = async {
        while !matches!(
            stream.request().await,
            Some(RequestUnion::CancelRequest(_)) | None
        ) {}
    };
    timeout(LIMIT, cancelled).await.expect("its watch ends");
}

#[tokio::test]
async fn closing_the_client_ends_its_caches() {
    let mut server = WatchServer::start().await;
    let client = client(&server);
    let (cache, _stream) = tokio::join!(client.cache(KeyRange::all()), async {
        let mut stream = server.stream().await;
        stream.create_one().await;
        stream
    });
    let cache = cache.expect("the state was loaded");
    client.close();
    eventually("the end", async || cache.len().is_err().then_some(())).await;
    assert_eq!(cache.get("a").expect_err("closed").kind, Kind::Closed);
}
