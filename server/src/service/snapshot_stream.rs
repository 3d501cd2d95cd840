//! The Maintenance service's Snapshot: builds a snapshot file and sends it as fast as the client
//! reads. Low-priority threads write and read the file.

use std::sync::Arc;
use std::time::Instant;

use keystead_proto::etcdserverpb::SnapshotRequest;
use keystead_proto::internal::Role;
use keystead_state::Refusal;
use tokio::sync::mpsc;

use super::decode_in_stream;
use super::maintenance::{STORAGE_VERSION, failed};
use super::waiting_call::WaitingCall;
use crate::error::GrpcStatus;
use crate::local_member::LocalMember;
use crate::low_priority::spawn_low_priority;
use crate::net::Call;
use crate::net::grpc::{Metadata, Outgoing, framed};
use crate::snapshot::{self, Snapshot};
use crate::task::spawn_local;

/// The most messages that wait for a slow client: a megabyte.
const QUEUED_MESSAGES: usize = 32;

/// Serves the call in its own task.
pub(super) fn serve(member: &Arc<LocalMember>, call: Call) {
    let member = member.clone();
    call.server_stream(move |message, metadata, responder| {
        if let Err(status) = decode_in_stream::<SnapshotRequest>(&message) {
            return responder.refuse(&status);
        }
        spawn_local(async move {
            let mut waiting = WaitingCall::new(responder, metadata.timeout);
            let snapshot = match waiting.wait(build(&member, &metadata)).await {
                Ok(snapshot) => snapshot,
                Err(status) => return waiting.responder.refuse(&status),
            };
            let Ok(mut outgoing) = waiting.responder.open() else {
                return;
            };
            match send(&member, snapshot, &mut outgoing).await {
                Ok(()) => outgoing.finish(GrpcStatus::OK),
                Err(status) => outgoing.finish(status),
            }
        });
    });
}

async fn build(member: &LocalMember, metadata: &Metadata) -> Result<Snapshot, GrpcStatus> {
    member.require_root(metadata).await?;
    member.consensus.flush().await.map_err(failed)?;
    require_complete(member)?;
    let store = member.reader.store().clone();
    let term = member.consensus.status().term;
    let data_dir = member.config.data_dir.clone();
    let building =
        spawn_low_priority(move || snapshot::build(&store, term, STORAGE_VERSION, &data_dir));
    let built = building.await.map_err(|_| Refusal::Stopped)?;
    require_complete(member)?;
    built.map_err(failed)
}

/// The file of a half loaded store would restore without an error, and lack data.
fn require_complete(member: &LocalMember) -> Result<(), Refusal> {
    match member.role() {
        Role::Loading => Err(Refusal::StillLoading),
        Role::Primary | Role::Standby | Role::Demoted => Ok(()),
    }
}

async fn send(
    member: &LocalMember,
    snapshot: Snapshot,
    outgoing: &mut Outgoing,
) -> Result<(), GrpcStatus> {
    let began = Instant::now();
    let (sender, mut messages) = mpsc::channel(QUEUED_MESSAGES);
    let reading = spawn_low_priority(move || snapshot.send(STORAGE_VERSION, &sender));
    while let Some(message) = messages.recv().await {
        let ready = outgoing.ready().await;
        ready.map_err(|_| GrpcStatus::cancelled())?;
        outgoing.try_send_framed(framed(&message));
    }
    let read = reading.await.map_err(|_| Refusal::Stopped)?;
    read.inspect_err(|error| tracing::error!(%error, "could not read a snapshot file"))
        .map_err(failed)?;
    member.metrics.snapshots.observe_duration(began.elapsed());
    Ok(())
}
