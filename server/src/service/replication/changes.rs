//! The Replication service's Changes: streams the applied entries of the log to a backup or a
//! standby.
//!
//! A stream looks at the log at intervals, so applying an entry never wakes it. Blocking threads
//! read and encode the entries. A client that does not read stops only its own stream.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use keystead_proto::internal::{Cursor, Record, RecordKind, Role, Stage};
use keystead_proto::replication::{Batch, Change, ChangesRequest};
use keystead_raft::{AppliedEntry, Format, Head, Tail, TailError};
use keystead_state::{Refusal, RoleState};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};

use crate::error::{Code, GrpcStatus};
use crate::member::cluster_role::own_record;
use crate::member::local_member::LocalMember;
use crate::net::Call;
use crate::net::grpc::{Metadata, Outgoing, framed};
use crate::service::decode_in_stream;
use crate::service::waiting_call::WaitingCall;
use crate::threads::task::spawn_local;

/// How long a stream that has sent everything waits for more entries. They then share one batch.
const GATHER: Duration = Duration::from_millis(50);
/// How often a stream confirms that its member is up to date, and says so even if nothing has
/// changed.
const HEARTBEAT: Duration = Duration::from_millis(500);
/// How long a stream waits for the cluster's first timeline. A cluster that cannot write must still
/// be backed up.
const IDENTIFY_LIMIT: Duration = Duration::from_secs(2);
/// The most bytes of log entries in a batch. A larger entry gets a batch of its own.
const BATCH_BYTES: usize = 1 << 20;

/// Serves the call in its own task.
pub(in crate::service) fn serve(member: &Arc<LocalMember>, call: Call) {
    let member = member.clone();
    call.server_stream(move |message, metadata, responder| {
        spawn_local(async move {
            let mut waiting = WaitingCall::new(responder, metadata.timeout);
            let reader = match waiting.wait(open(&member, &metadata, &message)).await {
                Ok(reader) => reader,
                Err(status) => return waiting.responder.refuse(&status),
            };
            let Ok(mut outgoing) = waiting.responder.open() else {
                return;
            };
            let mut stopping = member.stopping.clone();
            let status = tokio::select! {
                Err(status) = send(&member, &metadata, reader, &mut outgoing) => status,
                _ = stopping.wait_for(|stopping| *stopping) => Refusal::Stopped.into(),
            };
            outgoing.finish(status);
        });
    });
}

/// Checks that this member's log continues the client's history.
async fn open(
    member: &LocalMember,
    metadata: &Metadata,
    message: &Bytes,
) -> Result<BatchReader, GrpcStatus> {
    let request: ChangesRequest = decode_in_stream(message)?;
    require_own_log(member)?;
    // The member then has every entry that another member may have sent, and the current users.
    member.consensus.read_barrier().await?;
    member.require_root(metadata).await?;
    if request.identify {
        identify(member).await;
    }
    let (origin, head) = (member.consensus.origin(), member.consensus.head());
    let after = request.after.unwrap_or(Cursor {
        origin,
        position: head.position,
        ..Cursor::default()
    });
    if after.origin != origin || after.by_revision {
        return Err(Gap::OtherCluster.report(member));
    }
    if after.position > head.position {
        return Err(Gap::Restored.report(member));
    }
    last_write(member, after.position)?;
    let tail = member.consensus.tail(after.position);
    let tail = tail.ok_or(Refusal::TooManyRequests)?;
    let reading = spawn_blocking(move || (tail.digest(), tail));
    let (digest, tail) = reading.await.map_err(|_| Refusal::Stopped)?;
    let digest = match digest.map_err(|error| failed(member, error))? {
        digest if after.digest == 0 => digest.unwrap_or(0),
        Some(digest) if digest == after.digest => digest,
        Some(_) => return Err(Gap::Restored.report(member)),
        None => return Err(Gap::Purged.report(member)),
    };
    let cursor = Cursor { digest, ..after };
    Ok(BatchReader { tail, cursor })
}

/// Gives a primary its first timeline. If that fails, as it does while a member runs a build of
/// 0.1.0 before format 4, the next stream tries again.
async fn identify(member: &LocalMember) {
    // A restore may have stored all but the id.
    let mut timeline = member.reader.lineage().timeline.clone().unwrap_or_default();
    if timeline.id != 0 || member.role() != Role::Primary {
        return;
    }
    timeline.id = member.random_id();
    if timeline.history == 0 {
        timeline.history = timeline.id;
    }
    let record = own_record(RecordKind::Timeline, &timeline);
    timeout(IDENTIFY_LIMIT, member.consensus.propose_one(record))
        .await
        .ok();
}

/// Sends batches until the stream must end.
async fn send(
    member: &LocalMember,
    metadata: &Metadata,
    mut reader: BatchReader,
    outgoing: &mut Outgoing,
) -> Result<Infallible, GrpcStatus> {
    let mut confirmed = Instant::now();
    loop {
        let head = member.consensus.head();
        // Checked after the head is known, so that the client gets no entry after one that changed
        // its rights or the role.
        member.require_root(metadata).await?;
        let empty = empty_batch(member, head);
        let last_write = last_write(member, reader.cursor.position)?;
        let reading = spawn_blocking(move || (reader.batch(head, last_write, empty), reader));
        let batch;
        (batch, reader) = reading.await.map_err(|_| Refusal::Stopped)?;
        let batch = batch.map_err(|error| failed(member, error))?;
        member.metrics.changes.sent_bytes.add(batch.len() as u64);
        outgoing.try_send_framed(batch);
        let ready = outgoing.ready().await;
        ready.map_err(|_| GrpcStatus::cancelled())?;
        let position = reader.cursor.position;
        let mut is_idle = position == head.position;
        while is_idle && confirmed.elapsed() < HEARTBEAT {
            sleep(GATHER).await;
            is_idle = position == member.consensus.head().position;
        }
        if confirmed.elapsed() >= HEARTBEAT {
            // Without this, a member that is cut off would look like a cluster without writes.
            member.consensus.read_barrier().await?;
            confirmed = Instant::now();
        }
    }
}

/// What every batch says about its source.
fn empty_batch(member: &LocalMember, head: Head) -> Batch {
    let successor = member.reader.lineage().successor.clone();
    Batch {
        source_position: head.position,
        source_revision: head.revision,
        cluster_id: member.header().cluster_id,
        timeline: member.reader.timeline(),
        demoted: member.role() == Role::Demoted,
        successor: successor.filter(|it| it.stage() != Stage::Aborted),
        ..Batch::default()
    }
}

/// A standby's log has the changes of its source only inside other records, so it is not offered.
fn require_own_log(member: &LocalMember) -> Result<RoleState, Refusal> {
    let (role, state) = (member.role(), member.reader.role_state());
    let mut roles = [role, state.role].into_iter();
    match roles.find(|role| matches!(role, Role::Standby | Role::Loading)) {
        Some(role) => Err(Refusal::NotPrimary(role)),
        None => Ok(state),
    }
}

/// Checks that the cluster has been a primary from `position` on, and returns the position at which
/// its writes end. Writes that reach the log after a demotion are refused there, so a standby must
/// not apply them.
fn last_write(member: &LocalMember, position: u64) -> Result<u64, GrpcStatus> {
    let state = require_own_log(member)?;
    if position < state.promoted_at {
        return Err(Gap::Promoted.report(member));
    }
    if position < member.reader.lineage().recovered_at {
        return Err(Gap::Recovered.report(member));
    }
    Ok(state.demoted_at.unwrap_or(u64::MAX))
}

/// Turns the log into batches.
struct BatchReader {
    tail: Tail,
    /// The end of the last batch.
    cursor: Cursor,
}

impl BatchReader {
    /// The next batch as a gRPC message. Blocks.
    fn batch(&mut self, head: Head, last_write: u64, empty: Batch) -> Result<Bytes, TailError> {
        let entries = self.tail.read(head, BATCH_BYTES)?;
        let after = Some(self.cursor);
        if let Some(last) = entries.last() {
            (self.cursor.position, self.cursor.digest) = (last.position, last.digest);
        }
        Ok(framed(&Batch {
            after,
            changes: entries
                .into_iter()
                .map(|entry| change(entry, last_write))
                .collect(),
            ..empty
        }))
    }
}

fn change(mut entry: AppliedEntry, last_write: u64) -> Change {
    if entry.position > last_write {
        entry.records.clear();
    }
    entry.records.retain(is_passed_on);
    let format = entry.records.iter().map(Format::needed_to_apply).max();
    Change {
        position: entry.position,
        digest: entry.digest,
        records: entry.records,
        format: format.unwrap_or_default().number(),
    }
}

/// Whether a record concerns the data, and not only the members of this cluster. A login would also
/// reveal its token.
fn is_passed_on(record: &Record) -> bool {
    use RecordKind::*;
    match record.kind() {
        Put | DeleteRange | Txn | Compaction | Alarm => true,
        LeaseGrant | LeaseRevoke | LeaseCheckpoint => true,
        AuthEnable | AuthDisable => true,
        UserAdd | UserDelete | UserChangePassword | UserGrantRole | UserRevokeRole => true,
        RoleAdd | RoleDelete | RoleGrantPermission | RoleRevokePermission => true,
        MemberAttributes | ClusterVersion | Downgrade | Authenticate => false,
        Follow | Copy | RoleChange | Timeline | RoleStep | RecordAuthors | Unspecified => false,
    }
}

/// Why the log cannot continue from a cursor. The client then needs a snapshot. It tells the first
/// two by the words "another cluster" and "was restored".
#[derive(Debug, thiserror::Error)]
enum Gap {
    #[error("the earlier changes came from another cluster")]
    OtherCluster,
    #[error(
        "the cluster was restored or replaced, so its log does not continue the earlier changes"
    )]
    Restored,
    #[error("the member has purged the log entries that follow")]
    Purged,
    #[error("the cluster was promoted after the earlier changes")]
    Promoted,
    #[error("the cluster was recovered from a quorum loss after the earlier changes")]
    Recovered,
}

impl Gap {
    fn report(self, member: &LocalMember) -> GrpcStatus {
        member.metrics.changes.gaps.add(1);
        GrpcStatus::new(Code::OutOfRange, self.to_string())
    }
}

/// An unreadable log is rejected with UNAVAILABLE, so that the client asks another member.
fn failed(member: &LocalMember, error: TailError) -> GrpcStatus {
    if let TailError::Purged = error {
        return Gap::Purged.report(member);
    }
    tracing::error!(%error, "could not read the log for a backup or a standby");
    GrpcStatus::new(Code::Unavailable, error.to_string())
}
