//! Concurrent writers, with compactions, defragmentations and snapshots beside them. A writer works
//! until it must stop or a write fails. It has its own keys and lease, and sends one write at a
//! time. A failed write may have taken effect.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering::Relaxed};
use std::time::Duration;

use keystead_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use keystead_proto::etcdserverpb::{CompactionRequest, DefragmentRequest, SnapshotRequest};
use keystead_tests::{Random, Unary};
use tokio::task::JoinHandle;
use tonic::transport::Channel;

use super::model::Operation;

const WRITERS: u64 = 8;
const KEYS_PER_WRITER: u64 = 12;
/// The number of recent revisions that a compaction keeps, so that the effects of unanswered writes
/// can still be read.
const KEPT_REVISIONS: i64 = 60;

/// The requests and responses between two restarts of the member.
#[derive(Default)]
pub struct Round {
    /// Acknowledged writes with their revisions. The writes of one writer are in order.
    pub acknowledged: Vec<(Operation, i64)>,
    /// Failed writes, which may have taken effect.
    pub unanswered: Vec<Operation>,
    /// The revisions of requested compactions, and whether each was acknowledged.
    pub compactions: Vec<(i64, bool)>,
}

/// A running load.
pub struct Load {
    stop: Arc<AtomicBool>,
    writers: Vec<JoinHandle<Round>>,
    maintenance: JoinHandle<Round>,
}

impl Load {
    /// Starts writing. `round` must be new for this member: it makes values and lease ids unique.
    /// `leases` are the existing leases.
    pub fn start(
        channel: &Channel,
        round: u64,
        leases: &BTreeSet<i64>,
        random: &mut Random,
    ) -> Load {
        let stop = Arc::new(AtomicBool::new(false));
        let newest = Arc::new(AtomicI64::new(0));
        let writer = |number: u64, random: Random| Writer {
            number,
            round,
            written: 0,
            lease: leases
                .iter()
                .copied()
                .find(|lease| writer_of(*lease) == number),
            random,
        };
        let writers = (0..WRITERS)
            .map(|number| {
                let writer = writer(number, Random::new(random.bits()));
                tokio::spawn(writer.run(channel.clone(), stop.clone(), newest.clone()))
            })
            .collect();
        let maintenance = maintenance(channel.clone(), newest, Random::new(random.bits()));
        Load {
            stop,
            writers,
            maintenance: tokio::spawn(maintenance),
        }
    }

    /// Whether every writer has stopped after a failure.
    pub fn has_failed(&self) -> bool {
        self.writers.iter().all(JoinHandle::is_finished)
    }

    /// Stops the writers after their current write and returns all records.
    pub async fn stop(self) -> Round {
        self.stop.store(true, Relaxed);
        let mut all = self
            .maintenance
            .await
            .expect("the maintenance task does not panic");
        for writer in self.writers {
            let one = writer.await.expect("a writer does not panic");
            all.acknowledged.extend(one.acknowledged);
            all.unanswered.extend(one.unanswered);
        }
        all
    }
}

/// The number of the writer that uses a lease.
fn writer_of(lease: i64) -> u64 {
    lease as u64 % WRITERS
}

struct Writer {
    number: u64,
    round: u64,
    written: u64,
    lease: Option<i64>,
    random: Random,
}

impl Writer {
    async fn run(
        mut self,
        channel: Channel,
        stop: Arc<AtomicBool>,
        newest: Arc<AtomicI64>,
    ) -> Round {
        let mut round = Round::default();
        while !stop.load(Relaxed) {
            let operation = self.next();
            match operation.send(channel.clone()).await {
                Ok(revision) => {
                    newest.fetch_max(revision, Relaxed);
                    round.acknowledged.push((operation, revision));
                }
                Err(_) => {
                    round.unanswered.push(operation);
                    break;
                }
            }
        }
        round
    }

    fn next(&mut self) -> Operation {
        match self.random.below(20) {
            0..10 => self.put(),
            10..13 => Operation::Delete { key: self.key() },
            13..18 => self.txn(),
            _ => self.change_lease(),
        }
    }

    fn key(&mut self) -> String {
        format!(
            "k/{}/{:02}",
            self.number,
            self.random.below(KEYS_PER_WRITER)
        )
    }

    fn put(&mut self) -> Operation {
        let key = self.key();
        self.put_to(key)
    }

    fn put_to(&mut self, key: String) -> Operation {
        // Some values fill half a log segment.
        let filling = match self.random.below(60) {
            0 => 30_000,
            _ => self.random.below(600) as usize,
        };
        self.written += 1;
        let value = format!(
            "{}.{}.{} {}",
            self.round,
            self.number,
            self.written,
            "v".repeat(filling)
        )
        .into();
        let lease = self.lease.filter(|_| self.random.one_in(4)).unwrap_or(0);
        Operation::Put { key, value, lease }
    }

    fn txn(&mut self) -> Operation {
        let mut keys = BTreeSet::new();
        while keys.len() < 3 {
            keys.insert(self.key());
        }
        let guard = self.key();
        let or_else = keys.iter().take(2).cloned();
        let or_else = or_else.map(|key| self.put_to(key)).collect();
        let last = keys.pop_last().expect("the set has three keys");
        let mut then: Vec<_> = keys.into_iter().map(|key| self.put_to(key)).collect();
        then.push(Operation::Delete { key: last });
        Operation::Txn {
            guard,
            then,
            or_else,
        }
    }

    fn change_lease(&mut self) -> Operation {
        if let Some(lease) = self.lease.take() {
            return Operation::Revoke { lease };
        }
        self.written += 1;
        let unique = self.round << 24 | self.written;
        let lease = (unique * WRITERS + self.number) as i64;
        self.lease = Some(lease);
        Operation::Grant { lease }
    }
}

/// Compacts in half of the rounds, and defragments and reads a snapshot in some, each at a random
/// time.
async fn maintenance(channel: Channel, newest: Arc<AtomicI64>, mut random: Random) -> Round {
    let mut round = Round::default();
    let pause = async |random: &mut Random| {
        tokio::time::sleep(Duration::from_millis(random.below(60))).await;
    };
    pause(&mut random).await;
    let revision = newest.load(Relaxed) - KEPT_REVISIONS;
    if random.one_in(2) && revision > 0 {
        let compaction = CompactionRequest {
            revision,
            physical: true,
        };
        let responded = compaction.send(channel.clone()).await.is_ok();
        round.compactions.push((revision, responded));
    }
    // These may fail without consequences for the data.
    if random.one_in(3) {
        pause(&mut random).await;
        let _ = DefragmentRequest {}.send(channel.clone()).await;
    }
    if random.one_in(5) {
        pause(&mut random).await;
        let _ = read_snapshot(channel).await;
    }
    round
}

async fn read_snapshot(channel: Channel) -> Result<(), tonic::Status> {
    let mut client = MaintenanceClient::new(channel).max_decoding_message_size(usize::MAX);
    let mut parts = client.snapshot(SnapshotRequest {}).await?.into_inner();
    while parts.message().await?.is_some() {}
    Ok(())
}
