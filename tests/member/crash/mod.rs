//! A member is killed (kill -9) under load, repeatedly. After each restart, every acknowledged
//! write must be stored at its revision, every transaction must be stored completely or not at all,
//! and no two writes may have the same revision. `KEYSTEAD_CRASH_CYCLES` sets the number of kills.
//! With tiny limits, the long run continues until the log was purged, a segment recycled, and the
//! store flushed, compacted, defragmented and checkpointed; it fails if one of these never happens.
//! These tests prove recovery, not fsync, because the page cache survives a kill.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use keystead_proto::etcdserverpb::{
    CompactionRequest, DefragmentRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
    request_op::Request,
};
use keystead_tests::{
    FileActivity, Kind, Random, Server, TINY_LIMITS, Unary, eventually, is_long, seed, times,
};
use tonic::transport::Channel;

const CYCLES: u64 = 12;
const LONG_CYCLES: u64 = 1000;
const WRITERS: u64 = 8;
/// The highest number of writes before the kill of a cycle.
const MAX_WRITES: u64 = 400;
/// A long run ends after this many times its cycles, even if an event is still missing.
const MAX_EXTENSION: u64 = 5;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kill_9_under_load_loses_no_acknowledged_write() {
    kill_and_check(&[], |_| true).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kill_9_under_load_with_tiny_limits_loses_no_acknowledged_write() {
    let all_happened = |happened: &[Count]| happened.iter().all(|(_, count)| *count > 0);
    kill_and_check(&TINY_LIMITS, all_happened).await;
}

/// The name of an event and how often it was detected.
type Count = (&'static str, u64);

/// Runs the cycles. A long run continues until the counted events are `enough`.
async fn kill_and_check(limits: &[&str], enough: fn(&[Count]) -> bool) {
    let cycles = times("KEYSTEAD_CRASH_CYCLES", CYCLES, LONG_CYCLES);
    let mut random = Random::new(seed());
    let server = Server::start(Kind::Keystead, limits, &[]).await;
    let mut server = server.expect("only etcd may be missing");
    let mut ledger = Ledger::default();
    let mut slowest = Duration::ZERO;
    let mut activity = FileActivity::default();
    let compactions = Arc::new(AtomicU64::new(0));
    let happened = |activity: &FileActivity| {
        let mut counts = activity.counts().to_vec();
        counts.push(("physical compactions", compactions.load(Relaxed)));
        counts
    };
    let mut cycle = 0;
    let is_enough = |activity: &FileActivity| !is_long() || enough(&happened(activity));
    while cycle < cycles || (cycle < MAX_EXTENSION * cycles && !is_enough(&activity)) {
        let writes =
            load_and_kill(&mut server, cycle, ledger.newest, &compactions, &mut random).await;
        activity.look(&server.directory().join("data"));
        let begin = Instant::now();
        server.restart().await;
        slowest = slowest.max(begin.elapsed());
        ledger.add(cycle, writes);
        ledger.check(&server, &format!("c{cycle}/"), cycle).await;
        cycle += 1;
    }
    ledger.check(&server, "c", cycle).await;
    println!(
        "{} acknowledged writes survived {cycle} kills; slowest recovery {slowest:?}; {:?}",
        ledger.acknowledged.len(),
        happened(&activity)
    );
    assert!(
        is_enough(&activity),
        "an event never happened, so the run proves little"
    );
}

/// The keys of acknowledged writes, with their revisions.
type Writes = Vec<(String, i64)>;

/// All acknowledged writes so far.
#[derive(Default)]
struct Ledger {
    acknowledged: BTreeMap<String, i64>,
    /// The write that has each revision, identified by its first key.
    owners: HashMap<i64, String>,
    newest: i64,
}

impl Ledger {
    fn add(&mut self, cycle: u64, writes: Writes) {
        for (key, revision) in writes {
            let write = key.trim_end_matches("-twin").to_owned();
            let owner = self.owners.entry(revision).or_insert_with(|| write.clone());
            assert_eq!(
                *owner, write,
                "cycle {cycle}: two writes have revision {revision}"
            );
            self.newest = self.newest.max(revision);
            self.acknowledged.insert(key, revision);
        }
    }

    /// Reads all keys below a prefix and compares them with the ledger.
    async fn check(&mut self, server: &Server, prefix: &str, cycle: u64) {
        let (stored, revision) = read(server, prefix).await;
        assert!(
            revision >= self.newest,
            "cycle {cycle}: revision {revision} after {} was acknowledged",
            self.newest
        );
        for (key, revision) in self
            .acknowledged
            .range(prefix.to_owned()..)
            .take_while(|(key, _)| key.starts_with(prefix))
        {
            assert_eq!(
                stored.get(key),
                Some(revision),
                "cycle {cycle}: {key} was acknowledged at {revision}"
            );
        }
        for (key, revision) in &stored {
            let write = key.trim_end_matches("-twin").to_owned();
            let owner = self
                .owners
                .entry(*revision)
                .or_insert_with(|| write.clone());
            assert_eq!(
                *owner, write,
                "cycle {cycle}: two writes have revision {revision}"
            );
            if key.ends_with("-twin") {
                assert_eq!(
                    stored.get(&write),
                    Some(revision),
                    "cycle {cycle}: half of a transaction is stored"
                );
            }
        }
        self.newest = self.newest.max(revision);
    }
}

async fn read(server: &Server, prefix: &str) -> (HashMap<String, i64>, i64) {
    let mut end = prefix.as_bytes().to_vec();
    *end.last_mut().expect("a prefix is not empty") += 1;
    let all = RangeRequest {
        key: prefix.to_owned().into(),
        range_end: end.into(),
        keys_only: true,
        ..Default::default()
    };
    let response = all
        .send(server.channel())
        .await
        .expect("a restarted member responds");
    let key = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).expect("the keys are text");
    let stored = response
        .kvs
        .iter()
        .map(|kv| (key(&kv.key), kv.mod_revision))
        .collect();
    (stored, response.header.expect("a header").revision)
}

/// Runs writers and kills the member after a random number of writes. Returns the acknowledged
/// writes.
async fn load_and_kill(
    server: &mut Server,
    cycle: u64,
    newest_before: i64,
    compactions: &Arc<AtomicU64>,
    random: &mut Random,
) -> Writes {
    let stop = Arc::new(AtomicBool::new(false));
    let newest = Arc::new(AtomicU64::new(0));
    let channel = server.channel();
    let writers: Vec<_> = (0..WRITERS)
        .map(|writer| {
            tokio::spawn(write(
                channel.clone(),
                format!("c{cycle}/w{writer}/"),
                stop.clone(),
                newest.clone(),
            ))
        })
        .collect();
    let maintenance = tokio::spawn(maintenance(
        channel,
        cycle,
        newest.clone(),
        compactions.clone(),
    ));
    let enough = newest_before as u64 + 1 + random.below(MAX_WRITES);
    eventually("the writes before the kill", async || {
        (newest.load(Relaxed) >= enough).then_some(())
    })
    .await;
    tokio::time::sleep(Duration::from_micros(random.below(20_000))).await;
    server.kill();
    stop.store(true, Relaxed);
    maintenance.abort();
    let mut all = Vec::new();
    for writer in writers {
        all.extend(writer.await.expect("a writer does not panic"));
    }
    all
}

async fn write(
    channel: Channel,
    prefix: String,
    stop: Arc<AtomicBool>,
    newest: Arc<AtomicU64>,
) -> Writes {
    let mut acknowledged = Vec::new();
    for number in 0u64.. {
        if stop.load(Relaxed) {
            break;
        }
        let key = format!("{prefix}{number}");
        let put = |key: &str| PutRequest {
            key: key.to_owned().into(),
            value: vec![b'v'; 200].into(),
            ..Default::default()
        };
        let twin = format!("{key}-twin");
        let revision = if number.is_multiple_of(4) {
            let both = [put(&key), put(&twin)].map(|put| RequestOp {
                request: Some(Request::RequestPut(put)),
            });
            let txn = TxnRequest {
                success: both.into(),
                ..Default::default()
            };
            txn.send(channel.clone())
                .await
                .map(|response| response.header)
        } else {
            put(&key)
                .send(channel.clone())
                .await
                .map(|response| response.header)
        };
        // A failed write may have been applied or not, so it is not recorded. The next write uses
        // another key.
        let Ok(Some(header)) = revision else { continue };
        newest.fetch_max(header.revision as u64, Relaxed);
        acknowledged.push((key, header.revision));
        if number.is_multiple_of(4) {
            acknowledged.push((twin, header.revision));
        }
    }
    acknowledged
}

/// Compacts in every cycle and defragments in some, so that kills interrupt these, too.
async fn maintenance(
    channel: Channel,
    cycle: u64,
    newest: Arc<AtomicU64>,
    compactions: Arc<AtomicU64>,
) {
    loop {
        tokio::time::sleep(Duration::from_millis(30)).await;
        let revision = newest.load(Relaxed) as i64;
        if revision > 0 {
            let compaction = CompactionRequest {
                revision,
                physical: true,
            };
            let done = compaction.send(channel.clone()).await.is_ok();
            compactions.fetch_add(done.into(), Relaxed);
        }
        if cycle.is_multiple_of(3) {
            DefragmentRequest {}.send(channel.clone()).await.ok();
        }
    }
}
