//! Every way in which data leave a member through its client port. Each result is text that is equal
//! on intact members.

use keystead_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use keystead_proto::etcdserverpb::watch_client::WatchClient;
use keystead_proto::etcdserverpb::watch_request::RequestUnion;
use keystead_proto::etcdserverpb::{
    AuthRoleGetRequest, AuthRoleListRequest, AuthUserGetRequest, AuthUserListRequest,
    HashKvRequest, LeaseLeasesRequest, LeaseTimeToLiveRequest, RangeRequest, SnapshotRequest,
    WatchCreateRequest, WatchRequest,
};
use keystead_proto::history::history_client::HistoryClient;
use keystead_proto::history::{self, ChangesRequest};
use keystead_tests::Unary;
use tonic::Status;
use tonic::transport::Channel;

use crate::conformance::requests::{everything, watch};

/// A request that reads data from a member. Its revisions must be above the last compaction.
#[derive(Clone, Copy, Debug)]
pub enum Way {
    Range(i64),
    Count(i64),
    Watch { from: i64, upto: i64 },
    History(i64),
    Hash(i64),
    Leases,
    Permissions,
}

impl Way {
    pub async fn read(self, channel: Channel) -> Result<String, Status> {
        Ok(match self {
            Way::Range(revision) | Way::Count(revision) => {
                let request = RangeRequest {
                    revision,
                    count_only: matches!(self, Way::Count(_)),
                    ..everything()
                };
                let response = request.send(channel).await?;
                format!("{} {:?}", response.count, response.kvs)
            }
            Way::Watch { from, upto } => events(channel, from, upto).await?,
            Way::History(min_revision) => {
                let request = ChangesRequest {
                    key: "\0".into(),
                    range_end: "\0".into(),
                    min_revision,
                    ..ChangesRequest::default()
                };
                let response = HistoryClient::new(channel).changes(request).await?;
                format!("{:?}", response.into_inner().changes)
            }
            Way::Hash(revision) => {
                // A hash does not wait for the member to catch up.
                everything().send(channel.clone()).await?;
                let response = HashKvRequest { revision }.send(channel).await?;
                response.hash.to_string()
            }
            Way::Leases => leases(channel).await?,
            Way::Permissions => permissions(channel).await?,
        })
    }
}

async fn events(channel: Channel, from: i64, upto: i64) -> Result<String, Status> {
    let create = WatchCreateRequest {
        prev_kv: true,
        ..watch("\0", "\0", from)
    };
    let request = WatchRequest {
        request_union: Some(RequestUnion::CreateRequest(create)),
    };
    let requests = futures::stream::iter([request]);
    let requests = futures::StreamExt::chain(requests, futures::stream::pending());
    let mut responses = WatchClient::new(channel)
        .watch(requests)
        .await?
        .into_inner();

    let mut events = Vec::new();
    while let Some(response) = responses.message().await? {
        if response.canceled {
            return Err(Status::data_loss(response.cancel_reason));
        }
        events.extend(response.events);
        let last = events.last().and_then(|event| event.kv.as_ref());
        if last.is_some_and(|kv| kv.mod_revision >= upto) {
            return Ok(format!("{events:?}"));
        }
    }
    Err(Status::unavailable("the watch has ended"))
}

async fn leases(channel: Channel) -> Result<String, Status> {
    everything().send(channel.clone()).await?;
    let mut leases = Vec::new();
    for lease in (LeaseLeasesRequest {}).send(channel.clone()).await?.leases {
        let (id, keys) = (lease.id, true);
        let mut lease = LeaseTimeToLiveRequest { id, keys }
            .send(channel.clone())
            .await?;
        lease.keys.sort();
        leases.push((id, lease.granted_ttl, lease.keys));
    }
    leases.sort();
    Ok(format!("{leases:?}"))
}

async fn permissions(channel: Channel) -> Result<String, Status> {
    let mut text = String::new();
    for name in (AuthUserListRequest {}).send(channel.clone()).await?.users {
        text += &format!("{name:?}");
        let user = AuthUserGetRequest { name }.send(channel.clone()).await?;
        text += &format!("{:?}", user.roles);
    }
    for role in (AuthRoleListRequest {}).send(channel.clone()).await?.roles {
        text += &format!("{role:?}");
        let role = AuthRoleGetRequest { role }.send(channel.clone()).await?;
        text += &format!("{:?}", role.perm);
    }
    Ok(text)
}

/// The file of `snapshot save`. Taking it also makes the member flush.
pub async fn snapshot(channel: Channel) -> Result<Vec<u8>, Status> {
    let parts = MaintenanceClient::new(channel)
        .snapshot(SnapshotRequest {})
        .await;
    let (mut parts, mut file) = (parts?.into_inner(), Vec::new());
    while let Some(part) = parts.message().await? {
        file.extend(part.blob);
    }
    Ok(file)
}

/// The file with which the feed of a backup or a standby begins. The rest of a feed comes from the
/// log.
pub async fn feed_snapshot(channel: Channel) -> Result<Vec<u8>, Status> {
    let parts = HistoryClient::new(channel)
        .snapshot(history::SnapshotRequest {})
        .await;
    let (mut parts, mut file) = (parts?.into_inner(), Vec::new());
    while let Some(part) = parts.message().await? {
        file.extend(part.blob);
    }
    Ok(file)
}
