//! Stops etcd's writes for one promotion, with the alarm CORRUPT. NOSPACE would still let keys be
//! deleted and leases expire.
//!
//! etcd cannot compare and set an alarm. So a standby first raises one whose member id is its
//! *claim*, and then reads all. Of two standbys, at least one sees the claim of the other, and
//! withdraws.
//!
//! Nor can etcd reject a request that the network has delayed. So the member remembers the requests
//! without a response, and corrects their effect if they arrive after their promotion has ended.

use keystead_proto::etcdserverpb::alarm_request::AlarmAction;
use keystead_proto::etcdserverpb::{AlarmRequest, AlarmResponse, AlarmType};
use keystead_state::timeline::{FENCE, claim, is_fence};

use crate::member::Member;
use crate::problem::Problem;
use crate::source::SourceControl;

/// How many unanswered requests to stop etcd are remembered. Each needs a command of an operator.
const MAX_UNANSWERED: usize = 16;

/// Fails if another promotion has stopped etcd.
pub(crate) async fn check(source: &SourceControl, promotion: u64) -> Result<(), Problem> {
    let raised = raised(source).await?;
    match raised.is_empty() || raised.contains(&claim(promotion)) {
        true => Ok(()),
        false => Err(Problem::EtcdClaimed),
    }
}

/// Stops etcd's writes, unless another promotion has.
pub(crate) async fn raise(member: &Member, promotion: u64) -> Result<(), Problem> {
    let own = claim(promotion);
    activate(member, promotion, own).await?;
    let raised = raised(&member.source).await?;
    if !raised.contains(&own) {
        return Err(Problem::EtcdDisarmed);
    }
    if raised.iter().any(|id| ![own, FENCE].contains(id)) {
        return Err(Problem::EtcdClaimed);
    }
    activate(member, promotion, FENCE).await
}

async fn activate(member: &Member, promotion: u64, id: u64) -> Result<(), Problem> {
    {
        let stops = &mut member.unanswered.lock().stops;
        if stops.len() == MAX_UNANSWERED {
            stops.remove(0);
        }
        stops.push((promotion, id));
    }
    alarm(&member.source, AlarmAction::Activate, id).await?;
    let stops = &mut member.unanswered.lock().stops;
    if let Some(index) = stops.iter().position(|it| *it == (promotion, id)) {
        stops.remove(index);
    }
    Ok(())
}

/// Whether etcd is still stopped for this promotion.
pub(crate) async fn is_raised(source: &SourceControl, promotion: u64) -> Result<bool, Problem> {
    Ok(raised(source).await?.contains(&claim(promotion)))
}

/// Withdraws the claim of this promotion. etcd stays stopped if another promotion has a claim too.
pub(crate) async fn lower(member: &Member, promotion: u64) -> Result<(), Problem> {
    let source = &member.source;
    let (own, raised) = (claim(promotion), raised(source).await?);
    member.unanswered.lock().release = true;
    // After `alarm disarm`, the second alarm may have arrived without the claim.
    if raised.iter().all(|id| [own, FENCE].contains(id)) {
        alarm(source, AlarmAction::Deactivate, FENCE).await?;
    }
    alarm(source, AlarmAction::Deactivate, own).await?;
    member.unanswered.lock().release = false;
    Ok(())
}

/// Lets etcd continue if a delayed request of an aborted promotion has stopped it. `current` is the
/// standby's promotion.
pub(crate) async fn undo_late_stop(member: &Member, current: u64) -> Result<(), Problem> {
    let mut stops = member.unanswered.lock().stops.clone();
    stops.retain(|(promotion, _)| *promotion != current);
    if stops.is_empty() {
        return Ok(());
    }
    let raised = raised(&member.source).await?;
    for stop in stops.into_iter().filter(|(_, id)| raised.contains(id)) {
        lower(member, stop.0).await?;
        member.unanswered.lock().stops.retain(|it| *it != stop);
    }
    Ok(())
}

/// After the forced promotion `promotion`, keeps etcd stopped in spite of an abort that may still
/// arrive. That abort cannot withdraw the claim of another promotion.
pub(crate) async fn undo_late_release(member: &Member, promotion: u64) -> Result<(), Problem> {
    if member.unanswered.lock().release {
        alarm(&member.source, AlarmAction::Activate, claim(promotion)).await?;
        member.unanswered.lock().release = false;
    }
    Ok(())
}

/// Lists the member ids of the alarms that promotions have raised. The request passes through
/// etcd's log, so the list is current.
async fn raised(source: &SourceControl) -> Result<Vec<u64>, Problem> {
    let alarms = alarm(source, AlarmAction::Get, 0).await?.alarms.into_iter();
    Ok(Vec::from_iter(
        alarms.map(|it| it.member_id).filter(|id| is_fence(*id)),
    ))
}

async fn alarm(
    source: &SourceControl,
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
