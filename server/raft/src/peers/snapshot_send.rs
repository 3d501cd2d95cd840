//! Sends a snapshot to a member that needs entries which the log no longer has.
//!
//! The rows are read in revision order, in short transactions on a blocking thread, and sent in
//! small steps, so that the store's size affects neither memory nor the core thread. Rows that the
//! receiver has from an earlier attempt are not sent again if they cannot have changed.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use keystead_checksum::crc32c_append;
use keystead_mvcc::{Cut, Export, ReadError, Revision, Row};
use keystead_proto::peer::{
    PeerRequest, PeerResponse, SnapshotBegin, SnapshotCut, SnapshotEnd, SnapshotRevision,
    SnapshotRow, SnapshotRows, SnapshotTableEntry, peer_request, peer_response,
};
use keystead_storage::blocking::{run_blocking, simulated};
use tokio::io::{AsyncRead, AsyncWriteExt as _};
use tokio::time::timeout;

use super::connect::connect;
use super::frame::FrameReader;
use super::handshake::HandshakeError;
use super::socket::OpenConnection;
use super::{Purpose, Shared, frame, translate};
use crate::metrics::PeerMetrics;
use crate::types::snapshot::{Snapshot, SnapshotData};
use crate::types::type_config::Vote;

/// Payload bytes in one message. Simulations use small messages, so that a small store needs many.
const STEP_BYTES: usize = 512 << 10;
const SIMULATED_STEP_BYTES: usize = 1 << 10;
/// How long the receiver may neither take nor send a byte.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(30);

/// Why a snapshot transfer failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum SendError {
    #[error("no connection: {0}")]
    Dial(#[from] HandshakeError),
    #[error(transparent)]
    Io(#[from] std::io::Error),
    #[error("the store cannot be read: {0}")]
    Read(#[from] ReadError),
    #[error("the receiver refused the snapshot: {0}")]
    Refused(String),
    #[error("the receiver does not respond")]
    Timeout,
    #[error("the receiver's response is not valid")]
    InvalidResponse,
    #[error("the member is stopping")]
    Stopped,
}

impl From<tokio::time::error::Elapsed> for SendError {
    fn from(_: tokio::time::error::Elapsed) -> Self {
        Self::Timeout
    }
}

/// Sends the store as of its last flush, which may be later than the flush that named the snapshot.
/// Returns the receiver's vote: a higher one means that another member leads.
pub(super) async fn send(
    shared: Arc<Shared>,
    target: u64,
    vote: Vote,
    snapshot: Snapshot,
) -> Result<Vote, SendError> {
    // openraft has named the snapshot already, and continues from there. So the log must last
    // through a slow dial too.
    let _transfer = shared.member_state.transfers.begin();
    let mut connection = connect(&shared, target, Purpose::Snapshot.wire()).await?;
    let metrics = shared.member_state.metrics.peer(target);
    connection.frames.count(metrics.clone());
    let SnapshotData::Here(store) = snapshot.snapshot else {
        return Err(SendError::Stopped);
    };
    let mut export = run_blocking(move || store.export()).await??;
    let begin = peer_request::Body::SnapshotBegin(SnapshotBegin {
        vote: Some(translate::vote(&vote)),
        cut: Some(cut(export.cut())),
    });
    send_message(&mut connection, &metrics, begin).await?;
    let from = match receive(&mut connection.frames).await? {
        peer_response::Body::SnapshotFrom(from) => from,
        peer_response::Body::SnapshotInstalled(vote) => return receiver_vote(vote),
        _ => return Err(SendError::InvalidResponse),
    };
    tracing::info!(
        peer = format!("{target:016x}"),
        revision = export.cut().revision,
        from = from.main,
        "sending a snapshot"
    );
    export.resume_at(Revision::new(from.main, from.sub));
    let (mut sent, mut digest) = (0, 0);
    loop {
        let (rows, rest) = run_blocking(move || read(export)).await?;
        export = rest;
        let rows = rows?;
        if rows.is_empty() {
            break;
        }
        for row in &rows {
            sent += 1;
            digest = crc32c_append(digest, &row.payload);
        }
        let rows = rows.into_iter().map(row).collect();
        let rows = peer_request::Body::SnapshotRows(SnapshotRows { rows });
        send_message(&mut connection, &metrics, rows).await?;
    }
    let tables = export.tables().iter().map(|entry| SnapshotTableEntry {
        table: entry.table.0.into(),
        key: entry.key.clone(),
        value: entry.value.clone(),
    });
    let end = peer_request::Body::SnapshotEnd(SnapshotEnd {
        rows: sent,
        digest,
        tables: tables.collect(),
    });
    // The export pins pages of the store, and a receiver whose disk hangs never finishes.
    drop(export);
    send_message(&mut connection, &metrics, end).await?;
    loop {
        match receive(&mut connection.frames).await? {
            // The receiver is still working.
            peer_response::Body::Pong(_) => {}
            peer_response::Body::SnapshotInstalled(vote) => return receiver_vote(vote),
            _ => return Err(SendError::InvalidResponse),
        }
    }
}

fn read(mut export: Export) -> (Result<Vec<Row>, ReadError>, Export) {
    let rows = export.rows(match simulated() {
        true => SIMULATED_STEP_BYTES,
        false => STEP_BYTES,
    });
    (rows, export)
}

async fn send_message(
    connection: &mut OpenConnection,
    metrics: &PeerMetrics,
    body: peer_request::Body,
) -> Result<(), SendError> {
    let mut out = BytesMut::new();
    let body = Some(body);
    frame::put(&mut out, &PeerRequest { id: 1, body });
    metrics.sent_bytes.add(out.len() as u64);
    let OpenConnection { frames, writer } = connection;
    loop {
        let writing = async {
            match out.is_empty() {
                true => writer.flush().await.map(|()| true),
                false => writer.write_buf(&mut out).await.map(|_| false),
            }
        };
        // A full socket accepts more only when much of it has drained, so the receiver's reports
        // count too.
        tokio::select! {
            biased;
            response = receive(frames) => if !matches!(response?, peer_response::Body::Pong(_)) {
                return Err(SendError::InvalidResponse);
            },
            is_sent = writing => if is_sent? { return Ok(()) },
        }
    }
}

async fn receive(
    frames: &mut FrameReader<impl AsyncRead + Unpin>,
) -> Result<peer_response::Body, SendError> {
    let response = timeout(SILENCE_TIMEOUT, frames.next::<PeerResponse>()).await??;
    match response.and_then(|response| response.body) {
        Some(peer_response::Body::Refused(refused)) => Err(SendError::Refused(refused.text)),
        body => body.ok_or(SendError::InvalidResponse),
    }
}

fn receiver_vote(vote: keystead_proto::peer::Vote) -> Result<Vote, SendError> {
    translate::parse_vote(Some(vote)).map_err(|_| SendError::InvalidResponse)
}

fn cut(cut: &Cut) -> SnapshotCut {
    SnapshotCut {
        revision: cut.revision,
        compacted: cut.compacted,
        physically_compacted: cut.physically_compacted,
        position: cut.position,
        applied: cut.applied.clone().unwrap_or_default(),
    }
}

fn revision(revision: Revision) -> SnapshotRevision {
    SnapshotRevision {
        main: revision.main,
        sub: revision.sub,
    }
}

fn row(row: Row) -> SnapshotRow {
    SnapshotRow {
        revision: Some(revision(row.revision)),
        previous: row.previous.map(revision),
        tombstone: row.tombstone,
        payload: row.payload,
        stamp: Bytes::copy_from_slice(&row.stamp),
    }
}
