//! What one member says about its cluster's role, and whether that cluster has the newest writes.

use keystead_client::relay::Relay;
use keystead_client::{Client, Error, Kind};
use keystead_proto::etcdserverpb as etcd;
use keystead_proto::internal::{Promotion, Role, Stage, Timeline};
use keystead_proto::replication::{Batch, StatusRequest, StatusResponse};
use keystead_state::timeline::is_fence;

use crate::ancestry::descends;
use crate::call::read;

/// The response of one member.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct RoleStatus {
    pub(crate) cluster_id: u64,
    pub(crate) revision: i64,
    /// Also true for a Keystead that is too old to have roles.
    pub(crate) is_etcd: bool,
    /// An etcd with the alarm of a promotion counts as demoted.
    pub(crate) role: Role,
    pub(crate) timeline: Option<Timeline>,
    pub(crate) successor: Option<Promotion>,
}

/// Why a cluster may lack the newest writes.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Outdated {
    /// It follows another cluster.
    #[error("is a standby")]
    Standby,
    /// A promotion has stopped its writes.
    #[error("is demoted")]
    Demoted,
    /// Another cluster, with these client URLs, has taken over.
    #[error("was superseded by the cluster at {0}")]
    Superseded(String),
    /// A later timeline is known.
    #[error("was superseded by timeline {0:016x}, which began with a promotion or a restore")]
    Ancestor(u64),
    /// It was promoted by force, and an operator has chosen its source instead.
    #[error("was promoted by force, and its source has overruled that")]
    Overruled,
}

/// Whether the batch's source knows that another cluster may have newer writes.
pub fn is_outdated(batch: &Batch) -> bool {
    let is_forced = |it: &Promotion| it.stage() == Stage::Forced;
    batch.demoted || batch.successor.as_ref().is_some_and(is_forced)
}

impl RoleStatus {
    /// Neither call passes through the log.
    pub(crate) async fn of(client: &Client) -> Result<RoleStatus, Error> {
        let relay = Relay::new(client, None);
        let path = "/etcdserverpb.Maintenance/Status";
        let member: etcd::StatusResponse = read(&relay, path, etcd::StatusRequest {}).await?;
        let is_fenced = member.errors.iter().any(|error| lists_fence_alarm(error));
        let header = member.header.unwrap_or_default();
        let etcd = RoleStatus {
            cluster_id: header.cluster_id,
            revision: header.revision,
            is_etcd: true,
            role: if is_fenced {
                Role::Demoted
            } else {
                Role::Primary
            },
            timeline: None,
            successor: None,
        };
        let path = "/keystead.replication.Replication/Status";
        match read::<StatusResponse>(&relay, path, StatusRequest {}).await {
            Ok(status) => Ok(RoleStatus {
                is_etcd: false,
                role: status.role(),
                timeline: status.timeline,
                successor: status.successor,
                ..etcd
            }),
            Err(error) if error.kind == Kind::Unimplemented => Ok(etcd),
            Err(error) => Err(error),
        }
    }

    /// Compares the cluster with the other `primaries`, and with a timeline that was `known`
    /// before.
    pub(crate) fn outdated(
        &self,
        primaries: &[&RoleStatus],
        known: Option<&Timeline>,
    ) -> Option<Outdated> {
        let own = self.timeline.as_ref();
        let successor = self.successor.as_ref();
        match (self.role, successor.map(|it| (it.stage(), it))) {
            (Role::Standby | Role::Loading, _) => return Some(Outdated::Standby),
            (Role::Demoted, Some((Stage::Committed, it))) | (_, Some((Stage::Forced, it))) => {
                return Some(Outdated::Superseded(it.client_urls.join(",")));
            }
            (Role::Demoted, _) => return Some(Outdated::Demoted),
            _ => {}
        }
        if own.is_some_and(|own| primaries.iter().any(|it| it.overrules(own))) {
            return Some(Outdated::Overruled);
        }
        // Only a running primary outdates a source without a timeline, because the data may have
        // moved back to etcd.
        let known = known.filter(|_| own.is_some());
        let others = primaries.iter().filter_map(|it| it.timeline.as_ref());
        let mut later = others.chain(known);
        let later = later.find(|it| descends(it, own) && !self.overrules(it));
        later.map(|it| Outdated::Ancestor(it.id))
    }

    fn overrules(&self, timeline: &Timeline) -> bool {
        let is_ended = |it: &Promotion| it.id == timeline.id && it.stage() == Stage::Aborted;
        self.successor.as_ref().is_some_and(is_ended)
    }

    /// Whether the cluster has `timeline`, or a descendant of it.
    pub(crate) fn continues(&self, timeline: Option<&Timeline>) -> bool {
        self.timeline.as_ref().is_some_and(|own| {
            timeline.is_some_and(|it| it.id == own.id) || descends(own, timeline)
        })
    }

    /// Whether both members report the same cluster id, kind of server and timeline.
    pub(crate) fn is_same_cluster(&self, other: &RoleStatus) -> bool {
        let key = |it: &RoleStatus| {
            let timeline = it.timeline.as_ref().map(|it| (it.history, it.id));
            (it.cluster_id, it.is_etcd, timeline)
        };
        key(self) == key(other)
    }
}

/// A member's status names each alarm as `memberID:1 alarm:CORRUPT`.
fn lists_fence_alarm(error: &str) -> bool {
    let mut numbers = error.split(|letter: char| !letter.is_ascii_digit());
    numbers.any(|number| number.parse().is_ok_and(is_fence))
}

#[cfg(test)]
mod tests {
    use keystead_proto::internal::Ancestor;

    use super::*;

    fn primary(id: u64, parent: u64) -> RoleStatus {
        let ancestors = vec![Ancestor {
            id: parent,
            last_revision: 1,
        }];
        let timeline = Timeline {
            history: 1,
            id,
            ancestors,
        };
        RoleStatus {
            cluster_id: 1,
            revision: 1,
            is_etcd: id == 0,
            role: Role::Primary,
            timeline: Some(timeline).filter(|_| id != 0),
            successor: None,
        }
    }

    #[test]
    fn a_descendant_outdates_its_ancestor_unless_that_has_overruled_it() {
        let (etcd, mut old, new) = (primary(0, 0), primary(1, 0), primary(2, 1));
        let by = |id| Some(Outdated::Ancestor(id));
        assert_eq!(etcd.outdated(&[&etcd, &old], None), by(1));
        assert_eq!(etcd.outdated(&[&etcd], old.timeline.as_ref()), None);
        assert_eq!(old.outdated(&[&old, &new], None), by(2));
        assert_eq!(old.outdated(&[&old], new.timeline.as_ref()), by(2));
        assert_eq!(new.outdated(&[&old, &new], old.timeline.as_ref()), None);

        old.successor = Some(Promotion {
            id: 2,
            stage: Stage::Aborted.into(),
            client_urls: Vec::new(),
        });
        let (both, known) = ([&old, &new], new.timeline.as_ref());
        assert_eq!(old.outdated(&both, known), None);
        assert_eq!(new.outdated(&both, known), Some(Outdated::Overruled));
    }
}
