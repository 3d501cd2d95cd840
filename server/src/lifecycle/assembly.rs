//! Builds the [`LocalMember`] that all services and background tasks share.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use tokio::sync::watch;

use super::apply_observer::ApplyObserver;
use super::replica::Replica;
use crate::auth::Passwords;
use crate::budget::Budget;
use crate::certificates::Certificates;
use crate::config::Config;
use crate::member::local_member::LocalMember;
use crate::metrics::Metrics;
use crate::service::rpcs;
use crate::threads::concurrency_limit::ConcurrencyLimit;
use crate::threads::readers::Readers;
use crate::top::{Load, Measurements};
use crate::traces::Traces;
use crate::watch::SharedEvents;

/// Combines the results of the earlier phases of a start with the parts that need no setup.
pub(super) fn assemble(
    config: Config,
    budget: Budget,
    certificates: Certificates,
    Replica { consensus, reader }: Replica,
    observer: &ApplyObserver,
    traces: Option<Traces>,
    stopping: watch::Receiver<bool>,
) -> Arc<LocalMember> {
    let shards = observer.publisher.shard_count();
    let rpcs: Vec<_> = rpcs().collect();
    let lessor = observer.lessor.clone();
    Arc::new(LocalMember {
        // These follow the log.
        headers: observer.headers.clone(),
        tokens: observer.tokens.clone(),
        settled_auth: observer.settled_auth.subscribe(),
        revocations: observer.revocations.clone(),
        auth_events: observer.auth_events.clone(),
        interruptions: observer.interruptions.subscribe(),
        was_removed: observer.removed.subscribe(),

        // A single voter is current at once. Other members must first reach a quorum.
        was_current: AtomicBool::new(consensus.try_read_barrier() == Some(Ok(()))),
        awaits_source: AtomicBool::new(config.replicator.is_some()),
        misses_leader: AtomicBool::new(false),
        misses_source: AtomicBool::new(false),
        has_successor: AtomicBool::new(false),
        site_events: watch::Sender::default(),
        reception: watch::Sender::default(),
        drain: Arc::default(),
        space_requests: Default::default(),

        metrics: Metrics::new(shards, &rpcs, config.extensive_metrics, lessor),
        load: Load::new(shards, reader.clone()),
        measurements: Measurements::new(reader.store().clone(), stopping.clone()),
        passwords: Passwords::new(config.bcrypt_cost),
        handshake_queue: Arc::default(),
        readers: Readers::new(),
        shared_events: SharedEvents::new(budget.events.clone()),
        hash_limit: ConcurrencyLimit::for_hashes(),
        snapshot_limit: ConcurrencyLimit::for_snapshots(),

        config,
        budget,
        certificates,
        consensus,
        reader,
        traces,
        stopping,
    })
}
