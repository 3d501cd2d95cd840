//! A cache has the same keys as the store, also after restarts and compactions. After `sync` it has
//! every earlier write.

use std::collections::BTreeMap;

use futures::future::join_all;
use keystead_client::{
    Cache, CacheNotice, Client, Compact, EventKind, KeyRange, Op, Put, Range, Txn,
};
use keystead_tests::Server;
use tokio::time::timeout;

use super::{TIMEOUT, eventually, on_each};

fn connect(server: &Server) -> Client {
    super::client(server).with_deadline(TIMEOUT)
}

/// Syncs the cache and compares it with the store at the same revision.
async fn assert_equals_store(cache: &Cache, client: &Client) {
    cache.sync().await.expect("the cache catches up");
    let view = cache
        .range(cache.keys().clone())
        .expect("the cache is open");
    let at_its_revision = Range {
        revision: view.revision,
        ..Range::new(cache.keys().clone())
    };
    let read = client.range(at_its_revision).await.expect("a read");
    assert_eq!(view.kvs, read.kvs, "at {}", view.revision);
}

#[tokio::test]
async fn after_a_sync_the_cache_has_every_earlier_write() {
    const ROUNDS: usize = 30;
    on_each(async |server| {
        let (client, other) = (connect(server), connect(server));
        client.put("config/before", "there").await.expect("written");
        let cache = client.cache(KeyRange::prefix("config/")).await;
        let cache = cache.expect("the cache loads the keys");
        assert!(
            cache
                .get("config/before")
                .expect("the cache is open")
                .is_some()
        );
        for round in 0..ROUNDS {
            let value = round.to_string();
            other.put("config/a", value.clone()).await.expect("written");
            cache.sync().await.expect("the cache catches up");
            let read = cache
                .get("config/a")
                .expect("the cache is open")
                .expect("written");
            assert_eq!(read.value, value);
            // Writes to other keys advance the revision of the cache, too.
            let done = other.put("elsewhere", value).await.expect("written");
            let revision = done.header.revision;
            assert!(cache.sync().await.expect("the cache catches up") >= revision);
            assert!(cache.lag().revision >= revision);
        }
        other.delete("config/a").await.expect("deleted");
        cache.sync().await.expect("the cache catches up");
        assert_eq!(cache.get("config/a").expect("the cache is open"), None);
        assert_eq!(cache.len().expect("the cache is open"), 1);
        assert_equals_store(&cache, &other).await;
    })
    .await;
}

#[tokio::test]
async fn readers_see_whole_transactions_and_never_go_back_in_time() {
    const ROUNDS: usize = 100;
    on_each(async |server| {
        let (client, other) = (connect(server), connect(server));
        let cache = client.cache(KeyRange::prefix("pair/")).await;
        let cache = cache.expect("the cache loads the keys");
        let write = async {
            for round in 0..ROUNDS {
                let put = |key: &'static str| Op::Put(Put::new(key, round.to_string()));
                let both = Txn::when([]).then([put("pair/a"), put("pair/b")]);
                other.txn(both).await.expect("written");
            }
        };
        let readers = join_all((0..4).map(async |_| {
            let mut newest = 0;
            loop {
                let revision = cache.sync().await.expect("the cache catches up");
                assert!(revision >= newest);
                newest = revision;
                let view = cache
                    .range(cache.keys().clone())
                    .expect("the cache is open");
                assert!(view.revision >= revision);
                let values: Vec<_> = view.kvs.iter().map(|kv| kv.value.clone()).collect();
                match &values[..] {
                    [] => {}
                    [one, other] => {
                        assert_eq!(one, other);
                        if *one == (ROUNDS - 1).to_string() {
                            return;
                        }
                    }
                    half => panic!("half a transaction: {half:?}"),
                }
            }
        }));
        let (_, ()) = tokio::join!(readers, write);
    })
    .await;
}

#[tokio::test]
async fn a_cache_and_its_subscribers_survive_a_kill_and_the_compaction_of_missed_events() {
    on_each(async |server| {
        let (client, other) = (connect(server), connect(server));
        for key in ["a", "b", "c"] {
            client.put(format!("k/{key}"), "1").await.expect("written");
        }
        let cache = client.cache(KeyRange::prefix("k/")).await;
        let cache = cache.expect("the cache loads the keys");
        let subscription = cache.subscribe();
        let mut copy = BTreeMap::new();
        let mut follow = async || {
            let next = timeout(TIMEOUT, subscription.next()).await;
            let next = next
                .expect("the cache reports in time")
                .expect("the cache has not failed");
            match next.expect("the subscription is open") {
                CacheNotice::State(view) => {
                    copy = view.kvs.into_iter().map(|kv| (kv.key, kv.value)).collect();
                }
                CacheNotice::Changes { events, .. } => {
                    for event in events {
                        match event.kind {
                            EventKind::Put => {
                                copy.insert(event.kv.key, event.kv.value);
                            }
                            EventKind::Delete => {
                                copy.remove(&event.kv.key);
                            }
                        }
                    }
                }
                other => panic!("{other:?}"),
            }
            copy.clone()
        };
        assert_eq!(follow().await.len(), 3);
        server.kill();
        eventually("the cache to notice the lost connection", async || {
            (!cache.lag().connected).then_some(())
        })
        .await;
        assert_eq!(
            cache.len().expect("a disconnected cache serves its keys"),
            3
        );
        server.restart().await;
        other.delete("k/b").await.expect("deleted");
        let newest = other.put("k/c", "2").await.expect("written");
        let compact = Compact {
            revision: newest.header.revision,
            physical: true,
        };
        other.compact(compact).await.expect("compacted");
        assert_equals_store(&cache, &other).await;
        // The subscriber gets either the missed events or the whole state after the compaction.
        loop {
            let copy = follow().await;
            if copy.len() == 2 && copy.get(&b"k/c"[..]).is_some_and(|value| value == "2") {
                break;
            }
        }
    })
    .await;
}
