//! Stops etcd's writes for one promotion, with the alarm CORRUPT. NOSPACE would still let keys be deleted and leases expire.
//!
//! etcd cannot compare and set an alarm. So a standby first raises one whose member id is its *claim*, and then reads
//! all. Of two standbys, at least one sees the claim of the other, and withdraws.

use keystead_proto::etcdserverpb::alarm_request::AlarmAction;
use keystead_proto::etcdserverpb::{AlarmRequest, AlarmResponse, AlarmType};
use keystead_state::timeline::{FENCE, claim, is_fence};

use crate::problem::Problem;
use crate::source::Source;

/// Fails if another promotion has stopped etcd.
pub(crate) async fn check(source: &Source, promotion: u64) -> Result<(), Problem> {
    let raised = raised(source).await?;
    match raised.is_empty() || raised.contains(&claim(promotion)) {
        true => Ok(()),
        false => Err(Problem::EtcdClaimed),
    }
}

/// Stops etcd's writes, unless another promotion has.
pub(crate) async fn raise(source: &Source, promotion: u64) -> Result<(), Problem> {
    let own = claim(promotion);
    alarm(source, AlarmAction::Activate, own).await?;
    let raised = raised(source).await?;
    if !raised.contains(&own) {
        return Err(Problem::EtcdDisarmed);
    }
    if raised.iter().any(|id| ![own, FENCE].contains(id)) {
        return Err(Problem::EtcdClaimed);
    }
    alarm(source, AlarmAction::Activate, FENCE).await.map(drop)
}

/// Whether etcd is still stopped for this promotion.
pub(crate) async fn stands(source: &Source, promotion: u64) -> Result<bool, Problem> {
    Ok(raised(source).await?.contains(&claim(promotion)))
}

/// Withdraws the claim of this promotion. That of another one keeps etcd stopped.
pub(crate) async fn lower(source: &Source, promotion: u64) -> Result<(), Problem> {
    let (own, raised) = (claim(promotion), raised(source).await?);
    // After `alarm disarm`, the second alarm may have arrived without the claim.
    if raised.iter().all(|id| [own, FENCE].contains(id)) {
        alarm(source, AlarmAction::Deactivate, FENCE).await?;
    }
    alarm(source, AlarmAction::Deactivate, own).await.map(drop)
}

/// Lists the member ids of the alarms that promotions have raised. The request passes through etcd's log, so the list is current.
async fn raised(source: &Source) -> Result<Vec<u64>, Problem> {
    let alarms = alarm(source, AlarmAction::Get, 0).await?.alarms.into_iter();
    Ok(Vec::from_iter(
        alarms.map(|it| it.member_id).filter(|id| is_fence(*id)),
    ))
}

async fn alarm(
    source: &Source,
    action: AlarmAction,
    member_id: u64,
) -> Result<AlarmResponse, Problem> {
    let request = AlarmRequest {
        action: action.into(),
        member_id,
        alarm: AlarmType::Corrupt.into(),
    };
    let path = "/etcdserverpb.Maintenance/Alarm";
    match action {
        // A repetition could stop etcd again after an operator has disarmed it.
        AlarmAction::Activate => source.call_once(path, request).await,
        AlarmAction::Get | AlarmAction::Deactivate => source.call(path, request).await,
    }
}
