//! Starts the background thread, which runs the member's own tasks until the member stops.

use std::io;
use std::sync::Arc;
use std::thread::{self, JoinHandle};

use futures::FutureExt as _;
use tokio::runtime::Builder;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use super::data_owner::record_removal;
use super::start_error::StartError;
use super::{memory, token_upkeep};
use crate::cluster::change_queue::QueuedChange;
use crate::cluster::{auto_promotion, member_attributes, member_changes};
use crate::lease::{self, Checkpoints, Lessor};
use crate::member::auth;
use crate::member::local_member::LocalMember;
use crate::{auto_disarm, compactor, corruption, early_compaction, gate, scrub};

/// Starts the thread once the cluster has applied what this member needs in order to serve. That
/// takes a quorum only if something is missing, such as the name of a new member.
pub(super) async fn start_when_prepared(
    member: Arc<LocalMember>,
    lessor: Arc<Lessor>,
    queued_changes: mpsc::Receiver<QueuedChange>,
    mut interrupted: watch::Receiver<bool>,
) -> Result<JoinHandle<()>, StartError> {
    let mut was_removed = member.was_removed.clone();
    tokio::select! {
        Ok(_) = was_removed.wait_for(|removed| *removed) => {
            record_removal(&member.config.data_dir);
            return Err(StartError::Removed);
        }
        prepared = prepare_cluster(&member) => prepared?,
        // If the sender is gone, the start can no longer be interrupted.
        Ok(_) = interrupted.wait_for(|stop| *stop) => return Err(StartError::Interrupted),
    }
    Ok(spawn(member, lessor, queued_changes)?)
}

/// Proposes what the cluster must have applied before this member serves clients.
pub(super) async fn prepare_cluster(member: &LocalMember) -> Result<(), StartError> {
    let published = member_attributes::publish(member).await;
    published.map_err(StartError::Publish)?;
    let secured = auth::required::turn_on(member).await;
    secured.map_err(StartError::RequiredAuth)
}

/// Starts the thread for the member's own tasks, such as expiring leases and corruption checks.
fn spawn(
    member: Arc<LocalMember>,
    lessor: Arc<Lessor>,
    queued_changes: mpsc::Receiver<QueuedChange>,
) -> io::Result<JoinHandle<()>> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let run = run_tasks(member.clone(), lessor, queued_changes);
    let thread = thread::Builder::new().name("background".into());
    thread.spawn(move || {
        runtime.block_on(run);
        // This waits for a save that is in progress.
        drop(runtime);
        token_upkeep::save(&member);
    })
}

/// Runs the member's own tasks until it stops.
pub(super) fn run_tasks(
    member: Arc<LocalMember>,
    lessor: Arc<Lessor>,
    queued_changes: mpsc::Receiver<QueuedChange>,
) -> impl Future<Output = ()> {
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
        early_compaction::run(member.clone()).boxed(),
        scrub::run(member.clone()).boxed(),
        member.load.clone().run().boxed(),
        memory::trim(member.budget.clone()).boxed(),
        async move { corruption::run(&checked).await }.boxed(),
    ];
    async move {
        let _aborted_on_drop = JoinSet::from_iter(tasks);
        let _stopped = stopping.wait_for(|stop| *stop).await;
    }
}
