//! Why a member should get no clients. `/readyz`, `/health` and the Status call all report this
//! value, each in its own words, and add only etcd's checks: alarms, the leader, a test read, and
//! for the probes that writes commit.

use keystead_proto::internal::Role;
use keystead_raft::{Condition, Disk, DiskProblem};

use super::local_member::LocalMember;

/// Why a member that can read fails its probes.
pub(crate) const NO_COMMIT: &str =
    "writes do not commit; `keystead status` shows the members whose disks do not respond";

/// One reason why a member is not ready.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Obstacle {
    NotPrimary(Role),
    Stalled(DiskProblem),
    /// It leaves its clients to a healthier quorum.
    Withdrawn(Condition),
    /// Another cluster has taken over.
    Superseded,
    /// It has had no leader for some time, or has not caught up since its start.
    NotCurrent,
    Unfit(Condition),
}

impl LocalMember {
    /// All obstacles, the most specific one first. Empty if the member is available.
    pub(crate) fn obstacles(&self) -> Vec<Obstacle> {
        let (role, consensus) = (self.role(), &self.consensus);
        let (condition, withdrawn) = (consensus.condition(), consensus.withdrawn());
        // A full disk also stalls the log, but needs another remedy.
        let has_alarm = withdrawn.and_then(Condition::alarm).is_some();
        let [log, store] = Disk::ALL.map(|it| consensus.disk_problem(it).filter(|_| !has_alarm));
        let is_explained = matches!(condition, Condition::Slow | Condition::Hung);
        let obstacles = [
            (role != Role::Primary).then_some(Obstacle::NotPrimary(role)),
            log.map(Obstacle::Stalled),
            store.map(Obstacle::Stalled),
            withdrawn.map(Obstacle::Withdrawn),
            self.role_status()
                .is_superseded
                .then_some(Obstacle::Superseded),
            (!self.is_auth_confirmed() || self.is_leaderless()).then_some(Obstacle::NotCurrent),
            (!condition.is_ready() && !is_explained).then_some(Obstacle::Unfit(condition)),
        ];
        obstacles.into_iter().flatten().collect()
    }

    /// Like [`obstacles`](Self::obstacles), after a sync of an idle log. That may take seconds.
    pub(crate) async fn probed_obstacles(&self) -> Vec<Obstacle> {
        let mut problem = None;
        if self.consensus.withdrawn().is_none() {
            problem = self.consensus.check_disks().await.err();
        }
        let mut obstacles = self.obstacles();
        obstacles.extend(problem.map(Obstacle::Stalled));
        obstacles
    }
}
