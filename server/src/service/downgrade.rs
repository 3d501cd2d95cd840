//! Downgrades of the cluster by one minor version, with etcd's checks. They change the cluster
//! version and what Status reports; the stored data has the same format in all versions.

use keystead_proto::etcdserverpb::downgrade_request::DowngradeAction;
use keystead_proto::etcdserverpb::{DowngradeInfo, DowngradeRequest, DowngradeResponse};
use keystead_proto::internal::{Downgrade, RecordKind};
use prost::Message;

use crate::auth::Caller;
use crate::cluster::member_attributes::CLUSTER_VERSION;
use crate::error::GrpcStatus;
use crate::member::local_member::LocalMember;

/// A major and a minor version.
type Version = (u64, u64);

/// Validates, starts or cancels a downgrade. As in etcd, the response has the cluster version
/// before it.
pub(super) async fn respond(
    member: &LocalMember,
    caller: &Caller,
    request: &DowngradeRequest,
) -> Result<DowngradeResponse, GrpcStatus> {
    let action = DowngradeAction::try_from(request.action);
    let action = action.map_err(|_| GrpcStatus::UNKNOWN_METHOD)?;
    let target = match action {
        DowngradeAction::Cancel => None,
        _ => Some(parse(&request.version).ok_or(GrpcStatus::WRONG_DOWNGRADE_FORMAT)?),
    };
    member.consensus.read_barrier().await?;
    let version = member.reader.cluster_version();
    let (major, minor) = version
        .and_then(|version| parse(&version))
        .ok_or(GrpcStatus::NO_CLUSTER_VERSION)?;
    let in_progress = member.reader.downgrade_target().is_some();
    if target.is_some() {
        if in_progress {
            return Err(GrpcStatus::DOWNGRADE_IN_PROGRESS);
        }
        if target != minor.checked_sub(1).map(|minor| (major, minor)) {
            return Err(GrpcStatus::INVALID_DOWNGRADE_TARGET);
        }
    }
    let change = match (action, target) {
        (DowngradeAction::Enable, Some((major, minor))) => Some(Downgrade {
            target: format!("{major}.{minor}.0"),
            cluster_version: format!("{major}.{minor}.0"),
        }),
        (DowngradeAction::Cancel, _) if in_progress => Some(Downgrade {
            target: String::new(),
            cluster_version: CLUSTER_VERSION.to_owned(),
        }),
        _ => None,
    };
    if let Some(change) = change {
        let record = change.encode_to_vec().into();
        member
            .propose_for(caller, RecordKind::Downgrade, record)
            .await?;
    }
    Ok(DowngradeResponse {
        header: Some(member.header()),
        version: format!("{major}.{minor}"),
    })
}

/// Returns the downgrade in progress, for Status.
pub(super) fn info(member: &LocalMember) -> DowngradeInfo {
    let target = member.reader.downgrade_target();
    DowngradeInfo {
        enabled: target.is_some(),
        target_version: target.as_deref().unwrap_or_default().to_owned(),
    }
}

/// Parses `3.5` or `3.5.0`. Patch and pre-release do not matter.
fn parse(version: &str) -> Option<Version> {
    let release = version.split(['-', '+']).next()?;
    let numbers: Result<Vec<u64>, _> = release.split('.').map(str::parse).collect();
    match numbers.ok()?[..] {
        [major, minor] | [major, minor, _] => Some((major, minor)),
        _ => None,
    }
}
