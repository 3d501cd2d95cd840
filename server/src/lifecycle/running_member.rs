//! Starts and stops a member: opens its data, starts consensus and then the network, and stops them
//! in reverse order. The command line, the Python package and tests use [`RunningMember`]. This is
//! the only file that knows all parts of the server.

use std::io;
use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use futures::FutureExt as _;
use keystead_bootstrap::{
    Bootstrap, BootstrapError, DiscoveryError, PeerPorts, identify, permanent_peer_urls,
};
use keystead_raft::advice::REPLACE_MEMBER;
use keystead_raft::{self as raft, Consensus, PeerTls};
use keystead_state::{Limits, Refusal};
use keystead_storage::data_dir::{DataDirError, Marker, has_set_aside};
use keystead_tls::{Acceptor, Handshakes, Revocations};
use parking_lot::Mutex;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use super::apply_observer::ApplyObserver;
use super::data_owner::{self, record_removal, stored_identity};
use super::peer_port::PeerPort;
use super::{draining, memory, open_files, peer_tls, token_upkeep};
use crate::auth::{DeletedUsers, Passwords, Tokens};
use crate::budget::{Budget, GRPC_COPIES};
use crate::certificates::Certificates;
use crate::cluster::auto_promotion;
use crate::cluster::change_queue;
use crate::cluster::change_queue::QueuedChange;
use crate::cluster::member_attributes;
use crate::cluster::member_attributes::OtherMembersData;
use crate::cluster::member_changes;
use crate::config::{Config, Encryption, Listen, ListenAddress};
use crate::lease::{self, BootClock, Checkpoints, Lessor, RunningClock};
use crate::member::auth;
use crate::member::header::Headers;
use crate::member::local_member::LocalMember;
use crate::member::serving::NOT_CURRENT;
use crate::metrics::Metrics;
use crate::net::{
    Bound, ConnectionLimits, Probes, Shards, SocketFiles, StartShards, Traffic, bind,
};
use crate::service::{Services, rpcs};
use crate::snapshot::RestoreError;
use crate::standby::Standby;
use crate::threads::concurrency_limit::ConcurrencyLimit;
use crate::threads::readers::Readers;
use crate::top::{Load, Measurements};
use crate::traces::Export;
use crate::watch::{HubQueue, Publisher, SharedEvents};
use crate::{auto_disarm, compactor, corruption, gate, history_warning};

/// How long open calls may continue after the member was asked to stop.
const GRACE: Duration = Duration::from_secs(2);
/// By how much the first segment of a log is smaller than the largest, so that a new member needs
/// little disk space.
const FIRST_SEGMENT_PART: u64 = 64;
/// The protocols that clients can choose over TLS, the preferred one first.
const CLIENT_PROTOCOLS: [&str; 2] = ["h2", "http/1.1"];

/// A running member. Call [`RunningMember::shutdown`] to stop it. Dropping it is like killing the
/// member.
pub struct RunningMember {
    member: Arc<LocalMember>,
    runtime: Runtime,
    shards: Shards,
    background: JoinHandle<()>,
    stop: watch::Sender<bool>,
    addresses: Vec<ListenAddress>,
    was_removed: watch::Receiver<bool>,
    data_dir: PathBuf,
    probes: Probes,
    standby: Standby,
    /// The socket files of the peer port.
    _peer_files: SocketFiles,
    /// Sends the last spans when it is dropped, after all calls have ended.
    _export: Option<Export>,
}

/// Why a member did not start. The texts say what to do.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// An address is in use or does not belong to this host.
    #[error(
        "cannot listen on {address}: {error}; stop the process that uses it, or choose another address with --{flag}"
    )]
    Listen {
        /// The address.
        address: ListenAddress,
        /// The flag with this address.
        flag: &'static str,
        /// The system's error.
        error: io::Error,
    },
    /// The data or consensus could not be opened.
    #[error(transparent)]
    Consensus(#[from] raft::StartError),
    /// The data directory cannot be used.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// The data that etcdutl has restored could not be converted.
    #[error(transparent)]
    Conversion(#[from] RestoreError),
    /// The directory is new, and the member's cluster could not be determined.
    #[error(transparent)]
    Bootstrap(BootstrapError),
    /// The member was asked to stop before it was ready.
    #[error("stopped before the member was ready")]
    Interrupted,
    /// Another member reports that this one was removed from the cluster.
    #[error(
        "the member has been permanently removed from the cluster: its data directory must not be used again. To add \
         it again, {REPLACE_MEMBER}"
    )]
    Removed,
    /// The data directory belongs to another member of the cluster.
    #[error(transparent)]
    OtherMember(#[from] OtherMembersData),
    /// The cluster did not accept the member's name and addresses.
    #[error("the member could not publish its name and addresses: {0}")]
    Publish(Refusal),
    /// The member requires authentication, and the cluster did not turn it on.
    #[error("--require-auth: the member could not turn authentication on: {0}")]
    RequiredAuth(Refusal),
    /// A certificate, key or revocation list could not be used.
    #[error("TLS for {0}: {1}")]
    Tls(&'static str, io::Error),
    /// The system refused a thread or a file.
    #[error("could not create a thread or open a file for the member: {0}")]
    System(#[from] io::Error),
}

impl StartError {
    /// Whether another process has the member's port or its data directory.
    pub fn is_in_use(&self) -> bool {
        match self {
            Self::Listen { error, .. } => error.kind() == io::ErrorKind::AddrInUse,
            Self::DataDir(error) | Self::Consensus(raft::StartError::DataDir(error)) => {
                matches!(error, DataDirError::InUse(_))
            }
            _ => false,
        }
    }
}

impl From<BootstrapError> for StartError {
    fn from(error: BootstrapError) -> Self {
        match error {
            BootstrapError::Interrupted
            | BootstrapError::Discovery(DiscoveryError::Interrupted) => Self::Interrupted,
            error => Self::Bootstrap(error),
        }
    }
}

impl RunningMember {
    /// Starts a member and returns when it serves clients, unless `interrupted` becomes true first.
    /// Blocks while the member reads its log. In a new cluster, it also blocks until a majority of
    /// the members runs, because clients are served only once the cluster knows the member's name
    /// and addresses. A member that is already known does not wait.
    ///
    /// # Errors
    /// See [`StartError`]. Nothing is left running.
    pub fn start(
        mut config: Config,
        mut interrupted: watch::Receiver<bool>,
    ) -> Result<Self, StartError> {
        let budget = memory::plan(&mut config);
        for certificate in &config.self_signed {
            let made = certificate.ensure();
            made.map_err(|error| StartError::Tls("the generated certificate", error))?;
        }
        let revocations = Revocations::default();
        let client_tls = client_handshakes(&config, &revocations)?.map(Arc::new);
        let peer_tls = peer_tls::load(&config, &revocations)
            .map_err(|error| StartError::Tls("members", error))?;
        let certificates = Certificates::new(
            client_tls.as_deref(),
            peer_tls.as_ref(),
            &config.replicator_certificates,
        );
        let clients = listen(&config, &config.listen_client, "listen-client-urls")?;
        let http = listen(
            &config,
            &config.listen_client_http,
            "listen-client-http-urls",
        )?;
        let metrics = listen(&config, &config.listen_metrics, "listen-metrics-urls")?;
        let peers = listen(&config, &config.listen_peer, "listen-peer-urls")?;
        let mut probes = Probes::new(&metrics, client_tls.clone())?;
        probes.serve("the member is looking for its cluster")?;
        let addresses = clients.addresses().to_vec();
        let clients_speak = match http.addresses() {
            [] => Traffic::All,
            _ => Traffic::Grpc,
        };
        let ports = vec![
            (clients, clients_speak),
            (http, Traffic::Http),
            (metrics, Traffic::Metrics),
        ];
        let (peers, _peer_files) = peers.for_peers();
        let peer_ports = PeerPorts {
            listeners: &peers,
            tls: peer_tls.as_ref(),
        };
        let stored = stored_identity::<StartError>(&config)?;
        if stored.is_some() && data_owner::was_removed(&config)? {
            return Err(StartError::Removed);
        }
        let waiting = |reason: &str| probes.report_wait(reason);
        let wanted = keystead_bootstrap::Config {
            was_removed: has_set_aside(&config.data_dir)?,
            ..config.bootstrap()
        };
        let bootstrap = identify(&wanted, stored, peer_ports, &interrupted, &waiting)?;
        config.consensus.permanent_peer_urls = permanent_peer_urls(&wanted)?;
        let data_dir = config.data_dir.clone();
        let identity = bootstrap.identity;
        let creates_cluster = match stored {
            None => !bootstrap.initial_members.is_empty(),
            Some(_) => Marker::Restored.is_set(&data_dir)?,
        };
        let headers = Arc::new(Headers::new(identity.cluster_id, identity.member_id));
        let lessor = Arc::new(Lessor::new(
            Arc::new(RunningClock::new(BootClock)),
            config.consensus.election_timeout,
            config.lease_checkpoint_interval,
        ));
        // The role is known only when consensus has started.
        lessor.set_paused(true);
        let (interrupt, interruptions) = watch::channel(());
        let (removed, was_removed) = watch::channel(false);
        let (changes, queued_changes) = change_queue::channel();
        let (publisher, hub_queues) = Publisher::new(shard_count(&config));
        let tokens = Arc::new(Tokens::new(&config.tokens));
        let observer = Arc::new(ApplyObserver {
            tokens: tokens.clone(),
            data_dir: data_dir.clone(),
            opened: OnceLock::new(),
            deleted_users: DeletedUsers::new(),
            peer_port: PeerPort::of(&config),
            revocations: revocations.clone(),
            revocation_tracker: Mutex::new(None),
            auth_events: watch::Sender::default(),
            headers: headers.clone(),
            lessor: lessor.clone(),
            changes,
            publisher,
            removed,
            interruptions: interrupt,
            reader: Mutex::new(None),
        });
        probes.set_reason("the member is opening its data");
        let (consensus, reader) = Consensus::start(
            raft_config(&config, &budget, bootstrap, peer_tls),
            peers,
            observer.clone(),
        )?;
        if creates_cluster && config.new_cluster_retention.is_some() {
            Marker::Compacts.set(&data_dir)?;
        }
        member_attributes::check_owner(&config, identity.member_id, &consensus.members())?;
        if config.users_from_certificates || reader.auth_enabled() {
            observer.peer_port.authentication_is_on();
        }
        lessor.adopt(|| reader.leases());
        observer.started(reader.clone());
        let rpcs: Vec<_> = rpcs().collect();
        let metrics = Metrics::new(
            hub_queues.len(),
            &rpcs,
            config.extensive_metrics,
            lessor.clone(),
        );
        let export = config.traces.as_ref().map(Export::start).transpose()?;
        let (stop, stopping) = watch::channel(false);
        let member = Arc::new(LocalMember {
            passwords: Passwords::new(config.bcrypt_cost),
            handshake_queue: Arc::default(),
            certificates,
            awaits_source: AtomicBool::new(config.replicator.is_some()),
            interruptions,
            deleted_users: observer.deleted_users.clone(),
            load: Load::new(hub_queues.len(), reader.clone()),
            measurements: Measurements::new(reader.store().clone(), stopping.clone()),
            metrics,
            traces: export.as_ref().map(Export::traces),
            tokens,
            config,
            headers,
            reader,
            readers: Readers::new(),
            shared_events: SharedEvents::new(budget.events.clone()),
            budget,
            consensus: consensus.clone(),
            was_current: AtomicBool::new(consensus.try_read_barrier() == Some(Ok(()))),
            auth_events: observer.auth_events.clone(),
            revocations,
            hash_limit: ConcurrencyLimit::for_hashes(),
            snapshot_limit: ConcurrencyLimit::for_snapshots(),
            was_removed: was_removed.clone(),
            drain: Arc::default(),
            misses_leader: AtomicBool::new(false),
            reception: watch::Sender::default(),
            stopping,
        });
        let standby = Standby::new(&member, lessor.clone())?;
        let runtime = Builder::new_current_thread().enable_all().build()?;
        probes.set_reason(NOT_CURRENT);
        let prepare = async {
            let mut was_removed = was_removed.clone();
            tokio::select! {
                Ok(_) = was_removed.wait_for(|removed| *removed) => {
                    record_removal(&data_dir);
                    return Err(StartError::Removed);
                }
                prepared = prepare_cluster(&member) => prepared?,
                // If the sender is gone, the start can no longer be interrupted.
                Ok(_) = interrupted.wait_for(|stop| *stop) => return Err(StartError::Interrupted),
            }
            Ok(start_background(
                member.clone(),
                lessor.clone(),
                queued_changes,
            )?)
        };
        let open_ports = || {
            probes.pause();
            start_shards(
                member.clone(),
                lessor.clone(),
                hub_queues,
                ports,
                client_tls,
            )
        };
        // A member that has served before reports its status while it waits to publish a new
        // address. It serves data only once the background thread has confirmed its users.
        let (background, shards) = if member_attributes::has_moved(&member) {
            let shards = open_ports()?;
            match runtime.block_on(prepare) {
                Ok(background) => (background, shards),
                Err(error) => {
                    stop.send_replace(true);
                    shards.join();
                    return Err(error);
                }
            }
        } else {
            (runtime.block_on(prepare)?, open_ports()?)
        };
        Ok(Self {
            member,
            runtime,
            shards,
            background,
            stop,
            addresses,
            was_removed,
            data_dir,
            probes,
            standby,
            _peer_files,
            _export: export,
        })
    }

    /// The addresses that serve clients, with the actual ports in place of port 0.
    pub fn client_addresses(&self) -> &[ListenAddress] {
        &self.addresses
    }

    /// Reports when the member is removed from its cluster. Then it must be stopped and not started
    /// again.
    pub fn was_removed(&self) -> Removal {
        Removal(self.was_removed.clone())
    }

    /// The handle through which a [replicator](crate::standby::Replicator) feeds this member.
    pub fn standby(&self) -> Standby {
        self.standby.clone()
    }

    /// Prepares a [`shutdown`](Self::shutdown): fails readiness, and serves until the clients have
    /// moved to other members. Blocks for at most [`Config::drain_timeout`], or until
    /// `interrupted`.
    pub fn drain(&self, interrupted: impl Future) {
        self.runtime
            .block_on(draining::run(&self.member, interrupted));
    }

    /// Stops the member. It accepts no further calls, gives open ones some time to end, and flushes
    /// the applied writes.
    pub fn shutdown(mut self) {
        let consensus = &self.member.consensus;
        consensus.announce_stop();
        if *self.was_removed.borrow() {
            record_removal(&self.data_dir);
        }

        // Transfer the leadership while clients are still served, so that they hardly notice.
        self.runtime.block_on(consensus.transfer_leadership());
        self.stop.send_replace(true);
        if let Err(error) = self.probes.serve("the member is stopping") {
            tracing::warn!(%error, "health checks get no response while the member stops");
        }
        self.shards.join();
        if self.background.join().is_err() {
            tracing::error!("the background thread panicked");
        }
        self.runtime.block_on(consensus.shutdown());
    }
}

/// Waits for the removal of a member from its cluster.
pub struct Removal(watch::Receiver<bool>);

impl Removal {
    /// Blocks until the member stops. Returns true if it was removed from the cluster.
    pub fn wait(mut self) -> bool {
        let runtime = Builder::new_current_thread().build();
        runtime.is_ok_and(|runtime| {
            runtime
                .block_on(self.0.wait_for(|removed| *removed))
                .is_ok()
        })
    }
}

/// Proposes what the cluster must have applied before this member serves clients.
async fn prepare_cluster(member: &LocalMember) -> Result<(), StartError> {
    let published = member_attributes::publish(member).await;
    published.map_err(StartError::Publish)?;
    let secured = auth::required::turn_on(member).await;
    secured.map_err(StartError::RequiredAuth)
}

pub(super) fn listen(
    config: &Config,
    addresses: &[Listen],
    flag: &'static str,
) -> Result<Bound, StartError> {
    bind(addresses, config.share_ports).map_err(|(address, error)| StartError::Listen {
        address,
        flag,
        error,
    })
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

/// Starts the thread for the member's own tasks, such as expiring leases and corruption checks.
fn start_background(
    member: Arc<LocalMember>,
    lessor: Arc<Lessor>,
    queued_changes: mpsc::Receiver<QueuedChange>,
) -> io::Result<JoinHandle<()>> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let mut stopping = member.stopping.clone();
    let revocations = lease::Revocations::new(member.consensus.clone());
    let checkpoints = Checkpoints::new(member.consensus.clone());
    let cadence = member.consensus.cadence();
    let checked = member.clone();
    let clients = member.certificates.of_clients.clone();
    let tasks = [
        auth::confirmation::run(member.clone()).boxed(),
        lease::reap(lessor.clone(), revocations, cadence).boxed(),
        lease::monitor_leader(lessor.clone(), member.consensus.clone()).boxed(),
        gate::connections::direct(member.clone()).boxed(),
        lease::checkpoint(lessor, checkpoints, cadence).boxed(),
        member_changes::apply_queued(member.clone(), queued_changes).boxed(),
        token_upkeep::run(member.clone()).boxed(),
        auto_promotion::run(member.clone()).boxed(),
        member.certificates.clone().warn_in_time().boxed(),
        clients.warn_in_time(member.revocations.clone()).boxed(),
        compactor::run(member.clone()).boxed(),
        auto_disarm::run(member.clone()).boxed(),
        history_warning::run(member.clone()).boxed(),
        member.load.clone().run().boxed(),
        memory::trim(member.budget.clone()).boxed(),
        async move { corruption::run(&checked).await }.boxed(),
    ];
    let run = async move {
        let _aborted_on_drop = JoinSet::from_iter(tasks);
        let _stopped = stopping.wait_for(|stop| *stop).await;
    };
    let thread = thread::Builder::new().name("background".into());
    thread.spawn(move || {
        runtime.block_on(run);
        // This waits for a save that is in progress.
        drop(runtime);
        token_upkeep::save(&member);
    })
}

fn start_shards(
    member: Arc<LocalMember>,
    lessor: Arc<Lessor>,
    hub_queues: Vec<Arc<HubQueue>>,
    ports: Vec<(Bound, Traffic)>,
    tls: Option<Arc<Handshakes>>,
) -> io::Result<Shards> {
    let config = &member.config;
    member
        .reception
        .send_modify(|it| *it = gate::connections::reception(&member, Duration::ZERO));
    let limits = ConnectionLimits {
        reception: member.reception.subscribe(),
        max_message_bytes: config.max_message_bytes(),
        max_concurrent_streams: config.max_concurrent_streams,
        keepalive: config.keepalive,
        drain: member.drain.clone(),
        grace: GRACE,
        certificates: member.certificates.of_clients.clone(),
        budget: member.budget.clone(),
        revocations: member.revocations.clone(),
    };
    let stopping = member.stopping.clone();
    StartShards {
        count: hub_queues.len(),
        limits,
        tls,
        handshake_queue: member.handshake_queue.clone(),
        connections: open_files::connection_limit(hub_queues.len())?,
        handler: move |shard: usize| {
            let (hub_queue, metrics) = (hub_queues[shard].clone(), &member.metrics.shards[shard]);
            let load = member.load.shards[shard].clone();
            Services::start(&member, &lessor, hub_queue, metrics.clone(), load)
        },
        stopping,
    }
    .start(ports)
}

/// Reads the certificates for clients and starts the threads for TLS handshakes. As in etcd, the
/// certificates are not read if no port uses them.
fn client_handshakes(
    config: &Config,
    revocations: &Revocations,
) -> Result<Option<Handshakes>, StartError> {
    let ports = [
        &config.listen_client,
        &config.listen_client_http,
        &config.listen_metrics,
    ];
    let is_used = ports
        .into_iter()
        .flatten()
        .any(|listen| listen.encryption != Encryption::Off);
    let Some(settings) = config.client_tls.clone().filter(|_| is_used) else {
        return Ok(None);
    };
    let acceptor = Acceptor::new(settings, &CLIENT_PROTOCOLS);
    let acceptor = acceptor.map_err(|error| StartError::Tls("clients", error))?;
    Ok(Some(Handshakes::start(
        acceptor.rejecting(revocations.clone()),
        "tls-client",
        shard_count(config),
    )?))
}

fn shard_count(config: &Config) -> usize {
    match config.shards {
        0 => thread::available_parallelism().map_or(1, usize::from),
        count => count,
    }
}
