//! The clients of a member. Some write and sometimes compact. Others read, and check that a
//! linearizable read is never stale.

use std::time::Duration;

use bytes::Bytes;
use keystead_proto::etcdserverpb::{CompactionRequest, DeleteRangeRequest, PutRequest};
use keystead_proto::internal::{Record, RecordKind};
use keystead_raft::Consensus;
use keystead_state::{Reader, Refusal, Reply};
use tokio::time::error::Elapsed;
use tokio::time::timeout;

use crate::world::World;

/// The number of recent revisions that a compaction keeps.
const KEPT_REVISIONS: i64 = 40;

/// Writes with random pauses until the load stops. Some of the writes are abandoned if they take long.
pub async fn write(world: World, at: usize, nth: u64, consensus: Consensus) {
    let (plan, starts) = {
        let facts = world.lock();
        (facts.plan.clone(), facts.hosts[at].starts)
    };
    let mut random =
        fastrand::Rng::with_seed(plan.seed ^ ((at as u64) << 40) ^ (nth << 32) ^ starts);
    let mut impatience = fastrand::Rng::with_seed(!random.get_seed());
    loop {
        tokio::time::sleep(Duration::from_millis(random.u64(1..=plan.pause_ms))).await;
        if world.lock().load_stopped {
            return;
        }
        if random.u8(..) < 4 {
            let revision = world.lock().acked_revision - KEPT_REVISIONS;
            // The compaction may fail, because another client may have compacted further.
            drop(consensus.propose_one(compaction(revision)).await);
        }
        if impatience.u8(..8) == 0 {
            write_and_leave(
                &world,
                at,
                &consensus,
                impatience.u64(1..=plan.election_ms()),
            )
            .await;
            continue;
        }
        let key = format!("k{}", random.u8(..12));
        let bytes = random.usize(10..=plan.value_bytes);
        write_once(&world, at, &consensus, key.as_bytes(), bytes).await;
    }
}

/// Writes once. Returns whether the write was acknowledged.
pub async fn write_once(
    world: &World,
    at: usize,
    consensus: &Consensus,
    key: &[u8],
    bytes: usize,
) -> bool {
    write_leased(world, at, consensus, key, (bytes, 0)).await
}

/// Writes once, and stops waiting for the response after `patience_ms`.
pub async fn write_and_leave(world: &World, at: usize, consensus: &Consensus, patience_ms: u64) {
    // The write takes its number before it first waits.
    let number = world.lock().numbers + 1;
    let write = write_once(world, at, consensus, b"impatient", 10);
    if let Err(Elapsed { .. }) = timeout(Duration::from_millis(patience_ms), write).await {
        world.lock().record_abandoned(at, number);
    }
}

/// Writes a key with a lease. Returns whether the write was acknowledged.
pub async fn write_leased(
    world: &World,
    at: usize,
    consensus: &Consensus,
    key: &[u8],
    (bytes, lease): (usize, i64),
) -> bool {
    let number = {
        let mut facts = world.lock();
        facts.numbers += 1;
        facts.numbers
    };
    let key = Bytes::copy_from_slice(key);
    let value = Bytes::from(format!(
        "{}{number:010}",
        "0".repeat(bytes.saturating_sub(10))
    ));
    let outcome = consensus.propose_one(put(&key, &value, lease)).await;
    let mut facts = world.lock();
    match outcome {
        Ok(Reply::Put(response)) => {
            let revision = response.header.unwrap_or_default().revision;
            facts.record_ack(at, revision, key, value);
            true
        }
        other => {
            facts.note(|| format!("a write through m{at} fails: {other:?}"));
            facts.coverage.writes_refused_for_space +=
                u64::from(matches!(other, Err(Refusal::NoSpace)));
            if other.is_err_and(|refusal| !leaves_outcome_open(&refusal)) {
                facts.history.refused.push(number);
            }
            false
        }
    }
}

/// Deletes a long key that does not exist, until the log has grown by `bytes`.
pub async fn fill_log(consensus: &Consensus, bytes: u64) {
    const KEY: &[u8] = &[b'x'; 12 << 10];
    let request = DeleteRangeRequest {
        key: Bytes::from_static(KEY),
        ..DeleteRangeRequest::default()
    };
    let mut pace = tokio::time::interval(Duration::from_millis(30));
    pace.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut written = 0;
    while written < bytes {
        pace.tick().await;
        let deletion = record(RecordKind::DeleteRange, &request);
        if consensus.propose_one(deletion).await.is_ok() {
            written += KEY.len() as u64;
        }
    }
}

/// The errors that etcd's clients do not take as proof that a write was not applied.
fn leaves_outcome_open(refusal: &Refusal) -> bool {
    matches!(
        refusal,
        Refusal::Timeout | Refusal::LeaderLost | Refusal::ConnectionLost | Refusal::Stopped
    )
}

/// Reads with random pauses until the load stops.
pub async fn read(world: World, at: usize, nth: u64, consensus: Consensus, reader: Reader) {
    let mut random = fastrand::Rng::with_seed(((at as u64) << 8) ^ nth);
    loop {
        tokio::time::sleep(Duration::from_millis(random.u64(1..250))).await;
        if world.lock().load_stopped {
            return;
        }
        // Faults may refuse a read.
        read_once(&world, at, &consensus, &reader).await.ok();
    }
}

/// Makes a linearizable read, which must see every write that was acknowledged before.
pub async fn read_once(
    world: &World,
    at: usize,
    consensus: &Consensus,
    reader: &Reader,
) -> Result<(), Refusal> {
    let acked = world.lock().acked_revision;
    consensus.read_barrier().await?;
    let found = reader.store().view().revision();
    let mut facts = world.lock();
    facts.coverage.reads += 1;
    if found < acked {
        facts.violated(format!(
            "a read at m{at} saw revision {found}, but {acked} was acknowledged before"
        ));
    }
    Ok(())
}

fn put(key: &Bytes, value: &Bytes, lease: i64) -> Record {
    let put = PutRequest {
        lease,
        key: key.clone(),
        value: value.clone(),
        ..PutRequest::default()
    };
    record(RecordKind::Put, &put)
}

fn compaction(revision: i64) -> Record {
    let request = CompactionRequest {
        revision,
        ..CompactionRequest::default()
    };
    record(RecordKind::Compaction, &request)
}

pub fn record(kind: RecordKind, request: &impl prost::Message) -> Record {
    Record {
        kind: kind.into(),
        payload: request.encode_to_vec().into(),
        ..Record::default()
    }
}
