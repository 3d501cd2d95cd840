//! What an operator must know about the cluster's role. The RPC Status, `/health` and the metrics
//! all take it from here.

use keystead_proto::internal::{Role, Stage};

use super::error::StandbyError;
use crate::member::local_member::LocalMember;
use crate::replicator::{OtherPrimary, Report};

const NO_LEADER: &str = "this member knows no leader, so the standby can neither follow its source nor be promoted; \
                         `keystead status` shows which members are down";
const NO_SOURCE: &str = "this member runs without --standby-of, so the standby stops following whenever it is the \
                         leader; restart it with the flag";

/// The replicated state and the replicator's report, combined.
pub(crate) struct RoleStatus {
    /// Empty if the member has no replicator.
    pub(crate) report: Report,
    /// The most urgent problem, and what to do.
    pub(crate) problem: Option<String>,
    pub(crate) two_primaries: bool,
    /// Whether this is the older of two primaries, which serves no writes.
    pub(crate) is_superseded: bool,
}

impl LocalMember {
    pub(crate) fn role_status(&self) -> RoleStatus {
        let replicator = self.config.replicator.as_ref();
        let report = replicator.map(|it| it.report()).unwrap_or_default();
        let (lineage, is_primary) = (self.reader.lineage(), self.role() == Role::Primary);
        let successor = lineage.successor.as_ref();
        let forced = successor.filter(|it| is_primary && it.stage() == Stage::Forced);
        let other_primary = report.other_primary.filter(|_| is_primary);
        let problem = match (forced, lineage.promotion.as_ref().map(|it| it.stage())) {
            (Some(successor), _) => Some(format!(
                "the cluster at {} has taken over, so this one refuses writes and locks; rebuild it as a standby, or \
                 stop that cluster and use `keystead standby resume` here",
                successor.client_urls.join(",")
            )),
            _ if lineage.is_held() => Some(format!(
                "{}; this cluster keeps its data and has stopped replicating. Serve the data with `keystead standby \
                 promote --force`, or save a snapshot and then use `keystead standby resume` or start with empty data \
                 directories",
                lineage.hold
            )),
            (_, Some(Stage::Begun)) => Some(
                "a promotion is under way or was interrupted, and the source may be stopped; finish it with `keystead \
                 standby promote`, or cancel it with `keystead standby abort`"
                    .to_owned(),
            ),
            (_, Some(Stage::Aborted)) => Some(
                "a promotion was aborted, but the source may still be stopped; repeat `keystead standby abort`"
                    .to_owned(),
            ),
            _ => self.obstacle().or_else(|| report.problem.clone()),
        };
        RoleStatus {
            problem,
            two_primaries: forced.is_some() || other_primary.is_some(),
            is_superseded: forced.is_some() || other_primary == Some(OtherPrimary::Newer),
            report,
        }
    }

    /// What keeps a standby from following and from being promoted. While its source gets no
    /// writes, the replicator does not notice these.
    fn obstacle(&self) -> Option<String> {
        match (self.role(), self.config.replicator.is_some()) {
            (Role::Primary, _) | (Role::Demoted, false) => return None,
            (_, false) => return Some(NO_SOURCE.to_owned()),
            (_, true) => {}
        }
        if self.consensus.status().leader == 0 {
            return Some(NO_LEADER.to_owned());
        }
        let alarm = self.alarms().first()?.alarm();
        Some(StandbyError::Alarm(alarm.as_str_name()).to_string())
    }
}
