//! Runs a whole member as tasks of a simulated host, for tests/checkers/simulation: the phases of
//! `running_member.rs` without their threads and ports. Built only with the feature `simulation`.

use keystead_raft::Consensus;
use keystead_raft::simulation::Environment;
use tokio::net::UnixListener;
use tokio::sync::watch;

use super::apply_observer::ApplyObserver;
use super::assembly::assemble;
use super::replica::Replica;
use super::start_error::StartError;
use super::tls::Tls;
use super::{background, memory, shards};
use crate::config::Config;
use crate::net;
use crate::service::Services;
use crate::threads::task::spawn_local;

/// Serves the clients of `listener` with one shard, until the host ends. `config.consensus` is used
/// as it is, so it must have the member's identity and founders. Leases expire in real time.
///
/// # Errors
/// See [`StartError`]. Tasks that are already running end with the host.
pub async fn simulate(
    mut config: Config,
    environment: Environment,
    listener: UnixListener,
) -> Result<(), StartError> {
    config.shards = 1;
    let budget = memory::plan(&mut config);
    let tls = Tls::load(&config)?;

    let settings = config.consensus.clone();
    let (observer, mut queues) = ApplyObserver::new(&config, settings.identity, tls.revocations);
    let (consensus, reader) = Consensus::simulate(settings, environment, observer.clone()).await?;
    let replica = Replica::observed(&config, consensus, reader, &observer);

    let (_stop, stopping) = watch::channel(false);
    let certificates = tls.certificates;
    let member = assemble(
        config,
        budget,
        certificates,
        replica,
        &observer,
        None,
        stopping,
    );
    background::prepare_cluster(&member).await?;
    let lessor = &observer.lessor;
    spawn_local(background::run_tasks(
        member.clone(),
        lessor.clone(),
        queues.member_changes,
    ));

    let (metrics, load) = (
        member.metrics.shards[0].clone(),
        member.load.shards[0].clone(),
    );
    let services = Services::start(&member, lessor, queues.watch_hubs.remove(0), metrics, load);
    let limits = shards::connection_limits(&member);
    Ok(net::simulation::serve(listener, limits, services, member.stopping.clone()).await?)
}
