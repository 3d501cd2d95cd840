//! Single administrative calls, which the scripts time: readiness, compaction, snapshot, list and
//! status.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use bytes::Bytes;
use clap::ValueEnum;
use keystead_proto::etcdserverpb::{
    CompactionRequest, PutRequest, PutResponse, RangeRequest, RangeResponse, SnapshotRequest,
    SnapshotResponse, StatusRequest, StatusResponse,
};
use prost::Message;
use serde_json::{Value, json};

use crate::caller::{PREFIX, key};
use crate::pages;
use crate::report::{histogram, percentiles};
use crate::wire::{Connection, Rpc, Server, frame};

/// The time after which `ready` gives up. A start with a hundred million keys fits.
const READY_TIMEOUT: Duration = Duration::from_secs(600);
/// The time after which `ready` repeats its read.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// The call to make.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum Action {
    /// Wait until a linearizable read returns.
    Ready,
    /// Compact at the newest revision and wait until the data is removed.
    Compact,
    /// Receive a snapshot.
    Snapshot,
    /// Read all keys of `run` in pages of 500, at one revision.
    List,
    /// Show the version, sizes and revision, and whether this member leads.
    Status,
}

/// Makes the call. Returns its results and the elapsed time.
pub async fn run(server: Server, action: Action) -> Result<Value> {
    let start = Instant::now();
    let mut results = match action {
        Action::Ready => ready(server).await?,
        Action::Compact => compact(server).await?,
        Action::Snapshot => snapshot(server).await?,
        Action::List => list(server).await?,
        Action::Status => status(server).await?,
    };
    results["elapsed_secs"] = json!(start.elapsed().as_secs_f64());
    Ok(results)
}

async fn ready(server: Server) -> Result<Value> {
    let rpc = Rpc::new(server, "/etcdserverpb.KV/Range")?;
    let message = frame(&RangeRequest {
        key: key(0),
        ..Default::default()
    });
    let response = call_until_success(server, &rpc, message).await?;
    Ok(json!({ "keys_found": RangeResponse::decode(response)?.count }))
}

/// Repeats a call until it gets a response, each time on a new connection.
async fn call_until_success(server: Server, rpc: &Rpc, message: Bytes) -> Result<Bytes> {
    let start = Instant::now();
    loop {
        let response = async {
            Connection::open(server)
                .await?
                .call(rpc, message.clone())
                .await
        };
        match tokio::time::timeout(READ_TIMEOUT, response).await {
            Ok(Ok(response)) => return Ok(response),
            Ok(Err(error)) if start.elapsed() > READY_TIMEOUT => return Err(error),
            Err(_) if start.elapsed() > READY_TIMEOUT => bail!("the member did not answer"),
            _ => tokio::time::sleep(Duration::from_millis(1)).await,
        }
    }
}

async fn compact(server: Server) -> Result<Value> {
    let mut connection = Connection::open(server).await?;
    let put = Rpc::new(server, "/etcdserverpb.KV/Put")?;
    let request = PutRequest {
        key: Bytes::from_static(b"bench-compact"),
        ..Default::default()
    };
    let response = PutResponse::decode(connection.call(&put, frame(&request)).await?)?;
    let revision = response
        .header
        .context("a put's answer has a header")?
        .revision;
    let rpc = Rpc::new(server, "/etcdserverpb.KV/Compact")?;
    connection
        .call(
            &rpc,
            frame(&CompactionRequest {
                revision,
                physical: true,
            }),
        )
        .await?;
    Ok(json!({ "revision": revision }))
}

async fn snapshot(server: Server) -> Result<Value> {
    let rpc = Rpc::new(server, "/etcdserverpb.Maintenance/Snapshot")?;
    let mut stream = Connection::open(server).await?.stream(&rpc).await?;
    stream.send(frame(&SnapshotRequest {}))?;
    stream.finish()?;
    let mut size_bytes = 0;
    while let Some(part) = stream.next().await? {
        size_bytes += SnapshotResponse::decode(part)?.blob.len();
    }
    Ok(json!({ "size_bytes": size_bytes }))
}

async fn list(server: Server) -> Result<Value> {
    let rpc = Rpc::new(server, "/etcdserverpb.KV/Range")?;
    let mut connection = Connection::open(server).await?;
    let (mut keys, mut latency) = (0, histogram());
    pages::list(&mut connection, &rpc, PREFIX, |page, took| {
        keys += page.kvs.len();
        latency.saturating_record(took.as_micros() as u64);
    })
    .await?;
    Ok(json!({ "keys": keys, "pages": percentiles(&latency) }))
}

async fn status(server: Server) -> Result<Value> {
    let rpc = Rpc::new(server, "/etcdserverpb.Maintenance/Status")?;
    let response = Connection::open(server)
        .await?
        .call(&rpc, frame(&StatusRequest {}))
        .await?;
    let status = StatusResponse::decode(response)?;
    Ok(json!({
        "version": status.version,
        "leads": status.header.is_some_and(|header| header.member_id == status.leader),
        "db_size_bytes": status.db_size,
        "db_size_in_use_bytes": status.db_size_in_use,
        "revision": status.header.map_or(0, |header| header.revision),
    }))
}
