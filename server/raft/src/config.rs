//! The configuration of a member. The server's configuration checks the values; this crate trusts
//! them.

use std::fmt;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use keystead_mvcc as mvcc;
use keystead_proto::etcdserverpb::Member;
use keystead_state::Limits;
use keystead_storage::data_dir::Identity;
use keystead_storage::flusher;
use keystead_tls::{Connector, Handshakes, Revocations};

/// Payload bytes in one log entry. A single larger request gets an entry of its own.
pub(crate) const ENTRY_BYTES: usize = 1 << 20;

/// The configuration of one member.
#[derive(Debug, Clone)]
pub struct Config {
    /// The directory for everything that the member stores.
    pub data_dir: PathBuf,
    /// The directory of the log, if it is not in the data directory.
    pub wal_dir: Option<PathBuf>,
    /// The ids of this member and its cluster. A directory that was used before must have the same
    /// ids.
    pub identity: Identity,
    /// The voters of a new cluster, with their ids, names and peer URLs; the same list on every
    /// initial member. Ignored if the directory was used before. Empty if the member joins a
    /// running cluster.
    pub founders: Vec<Member>,
    /// In the start mode `auto`, the peer URLs in `--initial-cluster`. As the leader, the member
    /// then admits new members that ask for it, and removes members with other URLs that stay down.
    pub permanent_peer_urls: Option<Vec<String>>,
    /// Whether to continue as the only member, for good, if the other members are lost. The log
    /// gets an entry that removes them. It acts at most once in a data directory.
    pub force_new_cluster: bool,
    /// Whether the revision and the leases continue after that, as in etcd. Otherwise it ends them
    /// as a recovery does.
    pub force_keeps_history: bool,
    /// Whether to refuse membership changes that could cost the cluster its quorum.
    pub strict_reconfig_check: bool,
    /// The largest number of learners.
    pub max_learners: usize,
    /// Whether to compare the stored data with the other members' before taking part.
    pub initial_corrupt_check: bool,
    /// The certificates for connections with other members; `None` if these are not encrypted.
    pub tls: Option<PeerTls>,
    /// The interval of the leader's heartbeats.
    pub heartbeat: Duration,
    /// A follower campaigns after hearing nothing from the leader for 1.1 to 1.3 times this, chosen
    /// at random.
    pub election_timeout: Duration,
    /// Limits of the replicated state. The quota must be the same on every member.
    pub limits: Limits,
    /// The size of a log's first segment. Each further one is twice as long, up to
    /// `wal_segment_bytes`.
    pub wal_first_segment_bytes: u64,
    /// The largest size of a log segment.
    pub wal_segment_bytes: u64,
    /// About this many bytes of the log are kept although the store has them, so that a slow
    /// follower gets log entries instead of a snapshot.
    pub wal_retained_bytes: u64,
    /// Memory for the recent history, from which reads and up-to-date watches are served.
    pub ring_bytes: usize,
    /// The longest time between a change and its flush to the store.
    pub flush_interval: Duration,
    /// Once this many bytes wait for a flush, it starts early.
    pub flush_bytes: u64,
    /// Backpressure threshold for unflushed writes. It also sizes the reserve for a full disk.
    pub unflushed_limit_bytes: u64,
    /// The largest size of the store's file. This is LMDB's limit, far above the quota.
    pub map_bytes: u64,
    /// The interval of index checkpoints, which make a start fast.
    pub checkpoint_interval: Duration,
    /// Revisions that one step of physical compaction removes. The default is ten times that of
    /// etcd, because a step blocks neither writers nor readers here and each step costs a
    /// transaction.
    pub compaction_batch: usize,
    /// The pause between these steps.
    pub compaction_pause: Duration,
    /// Whether every compaction reads all rows for its hash, for a corruption check.
    pub compaction_reads_all: bool,
    /// When the member defragments its store by itself.
    pub auto_defrag: flusher::AutoDefrag,
    /// A warning is logged if applying a log entry takes longer.
    pub slow_apply: Duration,
}

impl Config {
    /// The defaults for a member that starts a cluster of its own.
    pub fn at(data_dir: impl Into<PathBuf>, identity: Identity, limits: Limits) -> Self {
        Self {
            data_dir: data_dir.into(),
            wal_dir: None,
            identity,
            founders: vec![Member {
                id: identity.member_id,
                ..Member::default()
            }],
            permanent_peer_urls: None,
            force_new_cluster: false,
            force_keeps_history: false,
            strict_reconfig_check: true,
            max_learners: 1,
            initial_corrupt_check: false,
            tls: None,
            heartbeat: Duration::from_millis(100),
            election_timeout: Duration::from_millis(1000),
            limits,
            wal_first_segment_bytes: 1 << 20,
            wal_segment_bytes: 64 << 20,
            wal_retained_bytes: 64 << 20,
            ring_bytes: 32 << 20,
            flush_interval: Duration::from_secs(1),
            flush_bytes: 8 << 20,
            unflushed_limit_bytes: 64 << 20,
            map_bytes: mvcc::Options::map_for_quota(limits.quota()),
            checkpoint_interval: Duration::from_secs(600),
            compaction_batch: 10_000,
            compaction_pause: Duration::from_millis(10),
            compaction_reads_all: false,
            auto_defrag: flusher::AutoDefrag::default(),
            slow_apply: Duration::from_millis(100),
        }
    }

    pub(crate) fn flusher_options(&self) -> flusher::Options {
        flusher::Options {
            interval: self.flush_interval,
            // A flush must start before writes have to wait for one.
            flush_bytes: self.flush_bytes.min(self.unflushed_limit_bytes / 2),
            reserve_bytes: self.flush_reserve_bytes(),
            quota_bytes: self.limits.quota(),
            checkpoint_interval: self.checkpoint_interval,
            compaction_pause: self.compaction_pause,
            auto_defrag: self.auto_defrag,
            wal_retained_bytes: self.wal_retained_bytes,
            wal_segment_bytes: self.wal_segment_bytes,
        }
    }

    /// The space that the store may need to flush everything that may wait.
    pub(crate) fn flush_reserve_bytes(&self) -> u64 {
        flush_space(self.unflushed_limit_bytes)
    }

    /// The disk space to reserve: the log's next segment, which has `next_segment_bytes`, and the
    /// space to flush everything that may wait. While segments still grow, the whole log is smaller
    /// than the next one.
    pub(crate) fn ballast_bytes(&self, next_segment_bytes: u64) -> u64 {
        let log_bytes = match next_segment_bytes < self.wal_segment_bytes {
            true => next_segment_bytes.min(self.unflushed_limit_bytes),
            false => self.unflushed_limit_bytes,
        };
        next_segment_bytes + flush_space(log_bytes)
    }

    /// After this time a proposal is completed with a timeout, as in etcd.
    pub(crate) fn proposal_deadline(&self) -> Duration {
        Duration::from_secs(5) + 2 * self.election_timeout
    }
}

/// The space that the store may need to flush `waiting_bytes`. Besides these, one entry may be on
/// its way to the log and one may be being applied. The factor 2 is for rows just above half a
/// page, which take a whole page.
fn flush_space(waiting_bytes: u64) -> u64 {
    2 * (waiting_bytes + 2 * ENTRY_BYTES as u64)
}

/// The certificates of this member for connections with other members.
#[derive(Clone)]
pub struct PeerTls {
    /// For connections that this member opens.
    pub connector: Arc<Connector>,
    /// For connections that other members open.
    pub handshakes: Arc<Handshakes>,
    /// The certificates that the cluster has revoked.
    pub revocations: Revocations,
    /// The address from which this member connects, because the others look for it in its
    /// certificate. By default the system chooses one.
    pub local_ip: Option<IpAddr>,
}

impl fmt::Debug for PeerTls {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("PeerTls").finish_non_exhaustive()
    }
}
