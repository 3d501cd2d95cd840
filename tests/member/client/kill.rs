//! A member is killed (kill -9) and restarted while a client writes. Afterwards every reported
//! outcome must be correct: an acknowledged write is stored at its revision, a `NotApplied` one is
//! not stored, an `Unknown` one may be, and none was applied twice.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use keystead_client::{Client, Compare, KeyRange, KeyValue, Op, Outcome, Put, Scan, Txn};
use keystead_tests::{Server, is_long};

use super::{client, on_each};

const KILLS: usize = 6;
const LONG_KILLS: usize = 60;
const WRITERS: usize = 8;
/// The number of acknowledged writes between two kills.
const WRITES: usize = 60;

/// What the client reported for a write: its revision, or the outcome of its error.
type Reported = Result<i64, Outcome>;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_outcome_is_correct_when_the_member_is_killed_under_load() {
    on_each(async |server| {
        let kills = if is_long() { LONG_KILLS } else { KILLS };
        let writes = write_and_kill(server, kills).await;
        let stored = read_all(&client(server)).await;
        let count =
            |of: fn(&Reported) -> bool| writes.values().filter(|reported| of(reported)).count();
        println!(
            "{:?}: {} answered, {} unknown, {} not applied",
            server.kind(),
            count(Result::is_ok),
            count(|reported| *reported == Err(Outcome::Unknown)),
            count(|reported| *reported == Err(Outcome::NotApplied)),
        );
        assert!(
            count(Result::is_ok) >= kills * WRITES,
            "too few writes were acknowledged"
        );
        for (key, reported) in &writes {
            check(key, reported, stored.get(key));
            let twin = stored.get(&format!("{key}-twin"));
            let revision = |kv: &KeyValue| kv.mod_revision;
            assert_eq!(
                twin.map(revision),
                stored.get(key).filter(|_| is_txn(key)).map(revision),
                "{key}: half of a transaction is stored"
            );
        }
    })
    .await;
}

fn check(key: &str, reported: &Reported, stored: Option<&KeyValue>) {
    let correct = match reported {
        Ok(revision) => stored.is_some_and(|kv| kv.mod_revision == *revision),
        Err(Outcome::NotApplied) => stored.is_none(),
        Err(Outcome::Unknown) => true,
        Err(Outcome::Applied) => false,
    };
    let once = stored.is_none_or(|kv| kv.version == 1);
    assert!(correct && once, "{key}: {reported:?}, stored {stored:?}");
}

fn is_txn(key: &str) -> bool {
    key.starts_with("txn/")
}

async fn write_and_kill(server: &mut Server, kills: usize) -> HashMap<String, Reported> {
    let client = client(server);
    let (stop, responded) = (AtomicBool::new(false), AtomicUsize::new(0));
    let writer = async |writer: usize| {
        let mut writes = Vec::new();
        while !stop.load(Relaxed) {
            let kind = if writer.is_multiple_of(2) {
                "put"
            } else {
                "txn"
            };
            let key = format!("{kind}/{writer}/{}", writes.len());
            let reported = write(&client, &key).await;
            responded.fetch_add(usize::from(reported.is_ok()), Relaxed);
            writes.push((key, reported));
        }
        writes
    };
    let killer = async {
        for kill in 1..=kills {
            while responded.load(Relaxed) < kill * WRITES {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
            server.kill();
            server.restart().await;
        }
        // Wait until the client has reconnected: it gets one more write acknowledged.
        let enough = responded.load(Relaxed) + 1;
        while responded.load(Relaxed) < enough {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        stop.store(true, Relaxed);
    };
    let writers = futures::future::join_all((0..WRITERS).map(writer));
    let (writes, ()) = tokio::join!(writers, killer);
    writes.into_iter().flatten().collect()
}

async fn write(client: &Client, key: &str) -> Reported {
    let response = if is_txn(key) {
        let put = |key: String| Op::Put(Put::new(key, "v"));
        let txn = Txn::when([Compare::missing(key.to_owned())])
            .then([put(key.to_owned()), put(format!("{key}-twin"))]);
        client.txn(txn).await.map(|done| {
            assert!(
                done.succeeded,
                "{key} already existed: the client sent the transaction twice"
            );
            done.header.revision
        })
    } else {
        client
            .put(key.to_owned(), "v")
            .await
            .map(|put| put.header.revision)
    };
    response.map_err(|error| error.outcome)
}

async fn read_all(client: &Client) -> HashMap<String, KeyValue> {
    let mut stored = HashMap::new();
    let mut scan = client.scan(Scan::new(KeyRange::all()));
    while let Some(kv) = scan.next().await.expect("the member runs") {
        stored.insert(String::from_utf8_lossy(&kv.key).into_owned(), kv);
    }
    stored
}
