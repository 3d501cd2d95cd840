//! The Maintenance service's Snapshot: sends a snapshot file as fast as the client reads. A
//! low-priority thread makes the messages from the store, so a slow client takes no room for a
//! copy.

use std::io::{self, Write};
use std::mem;
use std::sync::Arc;
use std::time::{Duration, Instant};

use keystead_mvcc::{Export, ReadError, Store};
use keystead_proto::etcdserverpb::{SnapshotRequest, SnapshotResponse};
use keystead_proto::internal::Role;
use keystead_state::{Auth, Caller, Refusal};
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use super::decode_in_stream;
use super::maintenance::failed;
use super::waiting_call::WaitingCall;
use crate::config::STORAGE_VERSION;
use crate::error::GrpcStatus;
use crate::member::local_member::LocalMember;
use crate::net::Call;
use crate::net::grpc::{Outgoing, framed};
use crate::snapshot::{Snapshot, Stamps};
use crate::threads::concurrency_limit::Permit;
use crate::threads::low_priority::spawn_low_priority;
use crate::threads::task::spawn_local;

/// How many bytes one message carries, as in etcd.
const MESSAGE_BYTES: usize = 32 << 10;
/// The most messages that wait for a slow client: a megabyte.
const QUEUED_MESSAGES: usize = 32;
/// A client that reads nothing for this long loses its permit if another call waits for one.
const STALL_LIMIT: Duration = Duration::from_secs(5);

type BeginExport = fn(&Store) -> Result<Export, ReadError>;

/// Serves the call in its own task.
pub(super) fn serve(member: &Arc<LocalMember>, call: Call) {
    serve_file(member, call, Stamps::Without, Store::export);
}

/// Serves the History service's Snapshot, which backups and standbys call.
pub(super) fn serve_with_authors(member: &Arc<LocalMember>, call: Call) {
    serve_file(member, call, Stamps::With, Store::export);
}

/// Serves the History service's Salvage, which an operator calls on a damaged member.
pub(super) fn serve_salvage(member: &Arc<LocalMember>, call: Call) {
    serve_file(member, call, Stamps::Without, Store::salvage);
}

fn serve_file(member: &Arc<LocalMember>, call: Call, stamps: Stamps, export: BeginExport) {
    let member = member.clone();
    call.server_stream(move |message, metadata, responder| {
        if let Err(status) = decode_in_stream::<SnapshotRequest>(&message) {
            return responder.refuse(&status);
        }
        spawn_local(async move {
            let mut waiting = WaitingCall::new(responder, metadata.timeout);
            let taken = waiting.wait(async {
                let access = member.admit(&metadata, is_root).await?;
                Ok((access, take(&member, stamps, export).await?))
            });
            let (access, (snapshot, _permit)) = match taken.await {
                Ok(taken) => taken,
                Err(status) => return waiting.responder.refuse(&status),
            };
            let Ok(mut outgoing) = waiting.responder.open() else {
                return;
            };
            let sent = tokio::select! {
                biased;
                lost = access.ended(is_root) => Err(lost.into()),
                sent = send(&member, snapshot, &mut outgoing) => sent,
            };
            match sent {
                Ok(()) => outgoing.finish(GrpcStatus::OK),
                Err(status) => outgoing.finish(status),
            }
        });
    });
}

fn is_root(auth: &Auth, caller: Caller<'_>) -> Result<(), Refusal> {
    auth.permit_admin(caller.user)
}

async fn take(
    member: &LocalMember,
    stamps: Stamps,
    export: BeginExport,
) -> Result<(Snapshot, Permit), GrpcStatus> {
    let permit = member.snapshot_limit.take().await;
    let whole = whole_revision(member)?;
    member.consensus.flush().await.map_err(failed)?;
    let store = member.reader.store().clone();
    let term = member.consensus.status().term;
    let (response, responded) = oneshot::channel();
    spawn_low_priority(move || {
        let is_wanted = || !response.is_closed();
        let taken = Snapshot::take(
            || export(&store),
            term,
            whole,
            STORAGE_VERSION,
            stamps,
            None,
            is_wanted,
        );
        // The client may have stopped waiting.
        response.send((taken, permit)).ok();
    });
    let (taken, permit) = responded.await.map_err(|_| Refusal::Stopped)?;
    if whole_revision(member)? != whole {
        return Err(Refusal::StillLoading.into());
    }
    Ok((taken.map_err(failed)?, permit))
}

/// The file of a half loaded store would restore without an error, and lack data. So it ends at the
/// last whole revision.
fn whole_revision(member: &LocalMember) -> Result<i64, Refusal> {
    match member.role() {
        Role::Loading => member.reader.whole_revision().ok_or(Refusal::StillLoading),
        Role::Primary | Role::Standby | Role::Demoted => Ok(i64::MAX),
    }
}

async fn send(
    member: &LocalMember,
    snapshot: Snapshot,
    outgoing: &mut Outgoing,
) -> Result<(), GrpcStatus> {
    let began = Instant::now();
    let (sender, mut messages) = mpsc::channel(QUEUED_MESSAGES);
    let out = Messages {
        blob: Vec::new(),
        remaining_bytes: snapshot.file_bytes(),
        sender,
    };
    let writing = spawn_low_priority(move || snapshot.write(out));
    while let Some(message) = messages.recv().await {
        wait_for_client(member, outgoing).await?;
        outgoing.try_send_framed(framed(&message));
    }
    let written = writing.await.map_err(|_| Refusal::Stopped)?;
    written
        .inspect_err(|error| tracing::warn!(%error, "could not send a snapshot to a client"))
        .map_err(failed)?;
    member.metrics.snapshots.observe_duration(began.elapsed());
    Ok(())
}

/// Waits until the client can take another message. Hung clients must not keep the next backup from
/// running.
async fn wait_for_client(member: &LocalMember, outgoing: &mut Outgoing) -> Result<(), GrpcStatus> {
    loop {
        match timeout(STALL_LIMIT, outgoing.ready()).await {
            Ok(ready) => return ready.map_err(|_| GrpcStatus::cancelled()),
            Err(_) if member.snapshot_limit.has_waiters() => {
                tracing::warn!(
                    "aborted a snapshot whose client stopped reading, because other snapshots are waiting"
                );
                return Err(GrpcStatus::SNAPSHOT_STALLED);
            }
            Err(_) => {}
        }
    }
}

/// Cuts a file into messages as etcd does: first the data, then the digest in a message of its own.
/// A write blocks while the queue is full, and fails once the call has ended.
struct Messages {
    blob: Vec<u8>,
    /// The data that no message has carried yet.
    remaining_bytes: u64,
    sender: mpsc::Sender<SnapshotResponse>,
}

impl Write for Messages {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let full_bytes = match self.remaining_bytes {
            0 => MESSAGE_BYTES,
            remaining_bytes => remaining_bytes.min(MESSAGE_BYTES as u64) as usize,
        };
        let missing_bytes = full_bytes - self.blob.len();
        let taken = bytes.len().min(missing_bytes);
        self.blob.reserve_exact(missing_bytes);
        self.blob.extend_from_slice(&bytes[..taken]);
        if taken == missing_bytes {
            self.flush()?;
        }
        Ok(taken)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.remaining_bytes = self.remaining_bytes.saturating_sub(self.blob.len() as u64);
        let message = SnapshotResponse {
            header: None,
            remaining_bytes: self.remaining_bytes,
            blob: mem::take(&mut self.blob).into(),
            version: STORAGE_VERSION.to_owned(),
        };
        let sent = self.sender.blocking_send(message);
        sent.map_err(|_| io::ErrorKind::BrokenPipe.into())
    }
}
