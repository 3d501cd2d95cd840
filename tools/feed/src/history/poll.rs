//! Asks the source for what a watch does not carry: its leases, its compaction and the revision of
//! its users. etcd serves all of these calls even while an alarm is raised.

use std::collections::HashSet;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use keystead_client::relay::Relay;
use keystead_client::{Error, Kind};
use keystead_proto::etcdserverpb::watch_request::RequestUnion;
use keystead_proto::etcdserverpb::{
    AuthStatusRequest, AuthStatusResponse, LeaseLeasesRequest, LeaseLeasesResponse,
    LeaseTimeToLiveRequest, LeaseTimeToLiveResponse, RangeRequest, RangeResponse,
    WatchCreateRequest, WatchRequest,
};
use keystead_proto::internal::{CopiedLease, Cursor};
use tokio::time::timeout;

use super::digest::{self, Digest};
use super::leases::Listing;
use crate::call::read;
use crate::error::{FeedError, GapReason};
use crate::idle_timeout::IDLE_TIMEOUT;

/// How many TTLs are read at the same time.
const CONCURRENT_READS: usize = 32;

/// What a poll starts from.
pub(super) struct Poll {
    pub(super) relay: Relay,
    pub(super) cursor: Cursor,
    /// A revision that the member is known to have applied. If `None`, the poll first makes sure
    /// that it is up to date.
    pub(super) applied: Option<i64>,
    /// The compaction that was delivered.
    pub(super) compacted: i64,
    /// The leases whose TTL is known. If `None`, no leases are listed.
    pub(super) trusted: Option<HashSet<i64>>,
}

/// What a poll has found. It may be delivered once all revisions up to `revision` are.
pub(super) struct Polled {
    /// The source's revision after the poll.
    pub(super) revision: i64,
    /// A new compaction.
    pub(super) compacted: Option<i64>,
    pub(super) leases: Option<Listing>,
}

impl Poll {
    pub(super) async fn run(self) -> Result<Polled, FeedError> {
        let relay = &self.relay;
        let after = match self.applied {
            Some(revision) => revision,
            None => confirm(relay, self.cursor).await?,
        };
        let leases = match &self.trusted {
            Some(trusted) => Some(list(relay, after, trusted).await?),
            None => None,
        };
        let compacted = compaction(relay, self.compacted).await?;
        Ok(Polled {
            revision: confirm(relay, self.cursor).await?,
            compacted,
            leases,
        })
    }
}

/// Checks that the source can continue from `cursor`, and returns its revision.
pub(super) async fn confirm(relay: &Relay, cursor: Cursor) -> Result<i64, FeedError> {
    let status = auth_status(relay).await?;
    let header = status.header.unwrap_or_default();
    let users = digest::of_users(status.auth_revision, status.enabled);
    if header.cluster_id != cursor.origin {
        Err(GapReason::OtherCluster.into())
    } else if header.revision < cursor.position as i64 {
        Err(GapReason::Restored.into())
    } else if users != Digest::from(cursor.digest).users {
        Err(GapReason::UsersChanged.into())
    } else {
        Ok(header.revision)
    }
}

/// The source's cluster id.
pub(crate) async fn cluster_id(relay: &Relay) -> Result<u64, Error> {
    let header = auth_status(relay).await?.header;
    Ok(header.unwrap_or_default().cluster_id)
}

/// This call passes through the log. So only a member that has a quorum and is up to date responds
/// to it.
async fn auth_status(relay: &Relay) -> Result<AuthStatusResponse, Error> {
    read(relay, "/etcdserverpb.Auth/AuthStatus", AuthStatusRequest {}).await
}

async fn list(relay: &Relay, after: i64, trusted: &HashSet<i64>) -> Result<Listing, Error> {
    let path = "/etcdserverpb.Lease/LeaseLeases";
    let listed: LeaseLeasesResponse = read(relay, path, LeaseLeasesRequest {}).await?;
    let ids: HashSet<i64> = listed.leases.iter().map(|lease| lease.id).collect();
    let read = ttls(relay, ids.difference(trusted).copied().collect()).await?;
    Ok(Listing { after, ids, read })
}

/// The granted TTLs of those leases that still exist.
pub(super) async fn ttls(relay: &Relay, ids: Vec<i64>) -> Result<Vec<CopiedLease>, Error> {
    let reads = stream::iter(ids).map(|id| ttl(relay.clone(), id));
    let read: Vec<_> = reads.buffered(CONCURRENT_READS).try_collect().await?;
    Ok(read.into_iter().flatten().collect())
}

async fn ttl(relay: Relay, id: i64) -> Result<Option<CopiedLease>, Error> {
    let path = "/etcdserverpb.Lease/LeaseTimeToLive";
    let request = LeaseTimeToLiveRequest { id, keys: false };
    let response: LeaseTimeToLiveResponse = read(&relay, path, request).await?;
    let ttl_secs = response.granted_ttl;
    Ok((ttl_secs > 0).then_some(CopiedLease { id, ttl_secs }))
}

/// The revision at which the source is compacted, if that is above `known`.
///
/// etcd reports that revision only when it rejects a watch. An accepted watch would read the whole
/// history, so a cheap read first checks that there was a compaction.
pub(super) async fn compaction(relay: &Relay, known: i64) -> Result<Option<i64>, Error> {
    let probe = RangeRequest {
        key: "\0".into(),
        revision: known.max(1),
        serializable: true,
        count_only: true,
        ..RangeRequest::default()
    };
    match read::<RangeResponse>(relay, "/etcdserverpb.KV/Range", probe).await {
        Err(error) if error.kind == Kind::Compacted => {}
        // A restored source may be below the known compaction, which `confirm` then reports.
        Err(error) if error.kind != Kind::FutureRevision => return Err(error),
        _ => return Ok(None),
    }
    let mut watch = relay.watch().await?;
    watch.send(&create(WatchCreateRequest {
        key: "\0".into(),
        start_revision: 1,
        ..WatchCreateRequest::default()
    }));
    while let Ok(response) = timeout(IDLE_TIMEOUT, watch.response()).await
        && let Some(response) = response?
    {
        if response.compact_revision > 0 {
            return Ok(Some(response.compact_revision));
        }
        if response.canceled {
            return Err(watch.cancellation(&response));
        }
    }
    let problem = "the member did not report its compacted revision";
    Err(watch.endpoint().unavailable(problem))
}

pub(super) fn create(request: WatchCreateRequest) -> WatchRequest {
    WatchRequest {
        request_union: Some(RequestUnion::CreateRequest(request)),
    }
}
