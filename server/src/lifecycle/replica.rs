//! Starts a member's replica of the data: consensus, and the parts that follow its log.

use std::sync::Arc;

use keystead_bootstrap::Bootstrap;
use keystead_raft::{self as raft, Consensus, PeerListener, PeerTls};
use keystead_state::{Limits, Reader};

use super::apply_observer::ApplyObserver;
use super::start_error::StartError;
use crate::budget::{Budget, GRPC_COPIES};
use crate::cluster::member_attributes;
use crate::config::Config;

/// By how much the first segment of a log is smaller than the largest, so that a new member needs
/// little disk space.
const FIRST_SEGMENT_PART: u64 = 64;

/// A member's running consensus, and its applied state.
pub(super) struct Replica {
    pub(super) consensus: Consensus,
    pub(super) reader: Reader,
}

impl Replica {
    /// Opens the data, and blocks until the entries that are known to be committed are applied.
    pub(super) fn start(
        config: &Config,
        budget: &Budget,
        bootstrap: Bootstrap,
        listeners: Vec<PeerListener>,
        tls: Option<PeerTls>,
        observer: &Arc<ApplyObserver>,
    ) -> Result<Self, StartError> {
        let member_id = bootstrap.identity.member_id;
        let settings = raft_config(config, budget, bootstrap, tls);
        let (consensus, reader) = Consensus::start(settings, listeners, observer.clone())?;

        member_attributes::check_owner(config, member_id, &consensus.members())?;
        Ok(Self::observed(config, consensus, reader, observer))
    }

    /// Passes the state that consensus has started with to the parts that follow the log.
    pub(super) fn observed(
        config: &Config,
        consensus: Consensus,
        reader: Reader,
        observer: &ApplyObserver,
    ) -> Self {
        if config.users_from_certificates || reader.auth_enabled() {
            observer.peer_port.authentication_is_on();
        }

        // The lessor needs the stored leases before `started` lets it expire any.
        observer.lessor.adopt(|| reader.leases());
        observer.started(reader.clone());
        Self { consensus, reader }
    }
}

fn raft_config(
    config: &Config,
    budget: &Budget,
    bootstrap: Bootstrap,
    tls: Option<PeerTls>,
) -> raft::Config {
    let limits = Limits {
        quota_bytes: config.quota_bytes.unwrap_or(-1),
        response_bytes: Some(budget.largest_response_bytes(GRPC_COPIES)),
    };
    let placed = raft::Config::at(&config.data_dir, bootstrap.identity, limits);
    let segment_bytes = config.consensus.wal_segment_bytes;
    raft::Config {
        data_dir: placed.data_dir,
        wal_dir: config.wal_dir.clone(),
        identity: placed.identity,
        founders: bootstrap.initial_members,
        tls,
        limits,
        map_bytes: placed.map_bytes,
        wal_first_segment_bytes: segment_bytes / FIRST_SEGMENT_PART,
        // Keep one segment of entries for followers that are behind.
        wal_retained_bytes: segment_bytes,
        compaction_reads_all: config.compact_hash_check_interval.is_some(),
        slow_apply: config.warn_after.apply,
        ..config.consensus.clone()
    }
}
