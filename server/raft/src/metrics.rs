//! A member's metrics: applying, leading, and the traffic with other members. The core thread
//! writes them, and a scrape reads them. The log and the flusher have their own.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use keystead_metrics::{Counter, Distribution, Gauge, Histogram, SharedCounter, doubling};
use keystead_proto::etcdserverpb::{ResponseOp, TxnResponse, response_op};
use keystead_proto::internal::{Record, RecordKind};
use keystead_state::{Applied, Refusal, Reply};
use keystead_storage::flusher;
use parking_lot::Mutex;

/// Record kinds with a histogram of their own, with room for later ones.
const KINDS: usize = 40;

/// From 0.1 ms to 52 s.
static APPLIES: [u64; 20] = doubling(100_000);
/// From 0.1 ms to 3 s.
static ROUND_TRIPS: [u64; 16] = doubling(100_000);
/// From 0.1 s to 51 s.
static SNAPSHOTS: [u64; 10] = doubling(100_000_000);

/// The metrics of one member. Durations are in nanoseconds.
#[derive(Debug)]
pub struct Metrics {
    /// The duration of applying a record, by kind. Refused records come first, successful ones
    /// second.
    applies: Vec<[Histogram; 2]>,
    /// The operations of applied records.
    pub operations: Operations,
    /// Log entries that took longer to apply than the configured limit for a warning.
    pub slow_applies: SharedCounter,
    /// New leaders that this member learned of, including itself.
    pub leader_changes: SharedCounter,
    /// Handshakes and pings that showed another member to have another history.
    pub history_conflicts: SharedCounter,
    /// Heartbeats that this member, as the leader, sent too late.
    pub late_heartbeats: SharedCounter,
    /// Linearizable reads that waited too long for the leader's response.
    pub slow_read_indexes: SharedCounter,
    /// Failed rounds of linearizable reads, which were repeated.
    pub failed_read_indexes: SharedCounter,
    /// 1 while another member's snapshot is being installed.
    pub installing: Gauge,
    /// Flushes, compactions and defragmentations of the store.
    pub flusher: Arc<flusher::Metrics>,
    /// Learners that this member, as the leader, promoted.
    pub promotions: SharedCounter,
    failed_promotions: Mutex<Vec<(Refusal, u64)>>,
    peers: Mutex<BTreeMap<u64, Arc<PeerMetrics>>>,
}

/// The operations of applied records. Only the core thread writes these counters.
#[derive(Debug, Default)]
pub struct Operations {
    /// Keys written.
    pub puts: Counter,
    /// The size of these keys and their values.
    pub put_bytes: Counter,
    /// Range deletions, including those that found no key.
    pub deletes: Counter,
    /// Range reads in transactions.
    pub ranges: Counter,
    /// Transactions with more than one operation.
    pub txns: Counter,
}

/// The traffic with one other member. Only the core thread writes these counters.
#[derive(Debug)]
pub struct PeerMetrics {
    /// Bytes written to its connections.
    pub sent_bytes: Counter,
    /// Bytes read from its connections.
    pub received_bytes: Counter,
    /// Messages that could not be sent.
    pub send_failures: Counter,
    /// Connections from it that ended with an error.
    pub receive_failures: Counter,
    /// Connections with it, in both directions.
    pub connections: Gauge,
    /// Connections to it that were lost.
    pub disconnections: Counter,
    /// The time between a heartbeat and its response, in nanoseconds: the shortest of every ten.
    pub round_trips: Histogram,
    /// Snapshots sent to it.
    pub sent_snapshots: SnapshotMetrics,
    /// Snapshots received from it.
    pub received_snapshots: SnapshotMetrics,
}

/// Snapshot transfers in one direction.
#[derive(Debug)]
pub struct SnapshotMetrics {
    /// Transfers in progress.
    pub inflight: Gauge,
    /// Failed transfers.
    pub failures: Counter,
    /// The duration of successful transfers, in nanoseconds.
    pub durations: Histogram,
}

impl Default for Metrics {
    fn default() -> Self {
        let applies = || [Histogram::new(&APPLIES), Histogram::new(&APPLIES)];
        Self {
            applies: (0..KINDS).map(|_| applies()).collect(),
            operations: Operations::default(),
            slow_applies: SharedCounter::default(),
            leader_changes: SharedCounter::default(),
            history_conflicts: SharedCounter::default(),
            late_heartbeats: SharedCounter::default(),
            slow_read_indexes: SharedCounter::default(),
            failed_read_indexes: SharedCounter::default(),
            installing: Gauge::default(),
            flusher: Arc::default(),
            promotions: SharedCounter::default(),
            failed_promotions: Mutex::default(),
            peers: Mutex::default(),
        }
    }
}

impl Metrics {
    /// The duration of applying a record, by kind and by whether it succeeded. A log entry is
    /// measured as a whole, and its time is divided equally among its records.
    pub fn applies(&self) -> impl Iterator<Item = (RecordKind, bool, Distribution)> {
        let kinds = self.applies.iter().enumerate().filter_map(|(kind, pair)| {
            let kind = RecordKind::try_from(i32::try_from(kind).ok()?).ok()?;
            Some((kind, pair))
        });
        let read = kinds.flat_map(|(kind, pair)| {
            [false, true].map(|done| (kind, done, pair[usize::from(done)].read()))
        });
        read.filter(|(.., read)| read.count() > 0)
    }

    /// How often this member, as the leader, refused to promote a learner, by reason.
    pub fn failed_promotions(&self) -> Vec<(Refusal, u64)> {
        self.failed_promotions.lock().clone()
    }

    /// Counts a promotion or its refusal.
    pub(crate) fn promoted(&self, refusal: Option<&Refusal>) {
        let Some(refusal) = refusal else {
            return self.promotions.add(1);
        };
        if *refusal == Refusal::NotLeader {
            return;
        }
        let mut failed = self.failed_promotions.lock();
        match failed.iter_mut().find(|(known, _)| known == refusal) {
            Some((_, count)) => *count += 1,
            None => failed.push((refusal.clone(), 1)),
        }
    }

    /// The traffic with each other member, with its id.
    pub fn peers(&self) -> Vec<(u64, Arc<PeerMetrics>)> {
        let peers = self.peers.lock();
        peers.iter().map(|(id, peer)| (*id, peer.clone())).collect()
    }

    /// The counters of the traffic with one member.
    pub(crate) fn peer(&self, id: u64) -> Arc<PeerMetrics> {
        self.peers.lock().entry(id).or_default().clone()
    }

    /// Counts an applied log entry.
    pub(crate) fn applied(&self, records: &[Record], applied: &Applied, took: Duration) {
        let share = took.as_nanos() as u64 / records.len().max(1) as u64;
        let facts = records.iter().zip(&applied.outcomes);
        let facts: Vec<_> = facts
            .map(|(it, outcome)| (it.kind, outcome.is_ok()))
            .collect();
        // Most entries have records of one kind.
        for run in facts.chunk_by(|one, next| one == next) {
            let (kind, done) = run[0];
            let pair = usize::try_from(kind)
                .ok()
                .and_then(|kind| self.applies.get(kind));
            if let Some(pair) = pair {
                pair[usize::from(done)].observe_many(share, run.len() as u64);
            }
        }
        for reply in applied.outcomes.iter().flatten() {
            self.operations.count(reply);
        }
        let rows = applied.sealed.rows.iter().filter(|row| !row.tombstone);
        let put_bytes: usize = rows.map(|row| row.payload.len()).sum();
        self.operations.put_bytes.add(put_bytes as u64);
    }
}

impl Operations {
    fn count(&self, reply: &Reply) {
        match reply {
            Reply::Put(_) => self.puts.add(1),
            Reply::DeleteRange(_) => self.deletes.add(1),
            Reply::Txn(response) => {
                self.count_txn(response);
                if response.responses.len() > 1 {
                    self.txns.add(1);
                }
            }
            _ => {}
        }
    }

    fn count_txn(&self, response: &TxnResponse) {
        for ResponseOp { response } in &response.responses {
            match response {
                Some(response_op::Response::ResponsePut(_)) => self.puts.add(1),
                Some(response_op::Response::ResponseDeleteRange(_)) => self.deletes.add(1),
                Some(response_op::Response::ResponseRange(_)) => self.ranges.add(1),
                Some(response_op::Response::ResponseTxn(nested)) => self.count_txn(nested),
                None => {}
            }
        }
    }
}

impl Default for PeerMetrics {
    fn default() -> Self {
        let snapshots = || SnapshotMetrics {
            inflight: Gauge::default(),
            failures: Counter::default(),
            durations: Histogram::new(&SNAPSHOTS),
        };
        Self {
            sent_bytes: Counter::default(),
            received_bytes: Counter::default(),
            send_failures: Counter::default(),
            receive_failures: Counter::default(),
            connections: Gauge::default(),
            disconnections: Counter::default(),
            round_trips: Histogram::new(&ROUND_TRIPS),
            sent_snapshots: snapshots(),
            received_snapshots: snapshots(),
        }
    }
}

/// Raises a gauge by one until it is dropped.
pub(crate) struct InProgress<'g>(&'g Gauge);

impl<'g> InProgress<'g> {
    /// Only one thread may change the same gauge, because the change is not atomic.
    pub(crate) fn begin(gauge: &'g Gauge) -> Self {
        gauge.set(gauge.get() + 1);
        Self(gauge)
    }
}

impl Drop for InProgress<'_> {
    fn drop(&mut self) {
        self.0.set(self.0.get() - 1);
    }
}

impl SnapshotMetrics {
    /// Runs a transfer and counts it.
    pub(crate) async fn measure<T, E>(
        &self,
        work: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let _inflight = InProgress::begin(&self.inflight);
        let began = tokio::time::Instant::now();
        let done = work.await;
        match &done {
            Ok(_) => self.durations.observe_duration(began.elapsed()),
            Err(_) => self.failures.add(1),
        }
        done
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_of_an_entry_is_divided_equally_among_its_records() {
        let metrics = Metrics::default();
        let record = |kind: RecordKind| Record {
            kind: kind.into(),
            ..Record::default()
        };
        let records = [
            record(RecordKind::Put),
            record(RecordKind::Put),
            record(RecordKind::DeleteRange),
        ];
        let applied = Applied {
            role_changed: false,
            outcomes: vec![
                Ok(Reply::Put(Default::default())),
                Err(Refusal::LeaseNotFound),
                Ok(Reply::DeleteRange(Default::default())),
            ],
            sealed: keystead_mvcc::Sealed {
                first: 2,
                last: 1,
                rows: Vec::new().into(),
                payload_bytes: 0,
            },
            lease_changes: Vec::new(),
            alarm_changes: Vec::new(),
            auth_changes: Vec::new(),
            compacted: None,
        };
        metrics.applied(&records, &applied, Duration::from_millis(3));
        let applies = metrics
            .applies()
            .map(|(kind, done, read)| (kind, done, read.sum));
        assert_eq!(
            applies.collect::<Vec<_>>(),
            [
                (RecordKind::Put, false, 1_000_000),
                (RecordKind::Put, true, 1_000_000),
                (RecordKind::DeleteRange, true, 1_000_000),
            ]
        );
        assert_eq!(metrics.operations.puts.get(), 1);
        assert_eq!(metrics.operations.deletes.get(), 1);
    }
}
