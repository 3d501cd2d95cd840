//! Starts and stops a member: opens its data, starts consensus and then the network, and stops them
//! in reverse order. `keystead serve` and tests use [`RunningMember`]. Each phase of the start has
//! its own file; this one has their order.

use std::io;
use std::sync::Arc;
use std::thread::JoinHandle;

use tokio::runtime::{Builder, Runtime};
use tokio::sync::watch;

use super::apply_observer::ApplyObserver;
use super::assembly::assemble;
use super::data_owner::record_removal;
use super::identification::identify;
use super::ports::Ports;
use super::replica::Replica;
use super::start_error::StartError;
use super::tls::Tls;
use super::{background, draining, memory, shards};
use crate::cluster::member_attributes;
use crate::config::{Config, ListenAddress};
use crate::member::local_member::LocalMember;
use crate::member::serving::NOT_CURRENT;
use crate::net::{Probes, Shards, SocketFiles};
use crate::standby::Standby;
use crate::traces::Export;

/// A running member. Call [`RunningMember::shutdown`] to stop it. Dropping it is like killing the
/// member.
pub struct RunningMember {
    member: Arc<LocalMember>,
    runtime: Runtime,
    shards: Shards,
    background: JoinHandle<()>,
    stop: watch::Sender<bool>,
    addresses: Vec<ListenAddress>,
    probes: Probes,
    standby: Standby,
    /// The socket files of the peer port.
    _peer_files: SocketFiles,
    /// Sends the last spans when it is dropped, after all calls have ended.
    _export: Option<Export>,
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
        interrupted: watch::Receiver<bool>,
    ) -> Result<Self, StartError> {
        // The plan shrinks buffers in `config`, so it precedes every phase that reads their sizes.
        let budget = memory::plan(&mut config);

        // A bad certificate or a port in use must fail the start before it changes any data, or
        // registers the member with a cluster.
        let tls = Tls::load(&config)?;
        let mut ports = Ports::bind(&config, tls.clients.clone())?;

        ports
            .probes
            .serve("the member is looking for its cluster")?;
        let bootstrap = identify(&mut config, &ports, tls.peers.as_ref(), &interrupted)?;

        // The observer comes first, because consensus replays the log to it while it starts.
        ports.probes.set_reason("the member is opening its data");
        let identity = bootstrap.identity;
        let (observer, queues) = ApplyObserver::new(&config, identity, tls.revocations);
        let replica = Replica::start(
            &config,
            &budget,
            bootstrap,
            ports.peers,
            tls.peers,
            &observer,
        )?;

        let export = config.traces.as_ref().map(Export::start).transpose()?;
        let traces = export.as_ref().map(Export::traces);
        let (stop, stopping) = watch::channel(false);
        let member = assemble(
            config,
            budget,
            tls.certificates,
            replica,
            &observer,
            traces,
            stopping,
        );
        let standby = Standby::new(&member, observer.lessor.clone())?;

        ports.probes.set_reason(NOT_CURRENT);
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let start_background = || {
            let (member, lessor) = (member.clone(), observer.lessor.clone());
            runtime.block_on(background::start_when_prepared(
                member,
                lessor,
                queues.member_changes,
                interrupted,
            ))
        };
        let open_ports = || {
            // The probes share the metrics ports with the shards.
            ports.probes.pause();
            let (member, lessor) = (member.clone(), observer.lessor.clone());
            shards::start(
                member,
                lessor,
                queues.watch_hubs,
                ports.clients,
                tls.clients,
            )
        };
        let (background, shards) = begin_serving(&member, &stop, start_background, open_ports)?;

        Ok(Self {
            member,
            runtime,
            shards,
            background,
            stop,
            addresses: ports.client_addresses,
            probes: ports.probes,
            standby,
            _peer_files: ports.peer_files,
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
        Removal(self.member.was_removed.clone())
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
        if *self.member.was_removed.borrow() {
            record_removal(&self.member.config.data_dir);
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

/// Runs the last two phases of a start in the order that the member needs. Returns the background
/// thread and the shards.
fn begin_serving(
    member: &LocalMember,
    stop: &watch::Sender<bool>,
    start_background: impl FnOnce() -> Result<JoinHandle<()>, StartError>,
    open_ports: impl FnOnce() -> io::Result<Shards>,
) -> Result<(JoinHandle<()>, Shards), StartError> {
    if !member_attributes::has_moved(member) {
        return Ok((start_background()?, open_ports()?));
    }

    // A member that has served before reports its status while it waits to publish a new address.
    // It serves data only once the background thread has confirmed its users.
    let shards = open_ports()?;
    match start_background() {
        Ok(background) => Ok((background, shards)),
        Err(error) => {
            stop.send_replace(true);
            shards.join();
            Err(error)
        }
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
