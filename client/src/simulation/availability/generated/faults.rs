//! Derives the state of a deployment from the faults that are in effect, and elects a leader whenever
//! a majority of the members can reach each other.

use std::ops::Range;
use std::sync::Weak;
use std::time::Duration;

use super::super::deployment::{Deployment, Health, Proxy, State};
use crate::simulation::{millis, one_in, secs};

/// How long a busy member takes for a handshake.
const SLOW_HANDSHAKE: Duration = Duration::from_secs(8);

#[derive(Clone, Debug)]
pub(super) struct Fault {
    pub kind: FaultKind,
    pub members: Vec<usize>,
    /// It affects the members to which the client is connected at its start instead, if there are any.
    /// In a large cluster, chance alone rarely hits exactly those.
    pub follows_client: bool,
    pub during: Range<Duration>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FaultKind {
    Crash,
    /// The process hangs, and its kernel still accepts connections.
    Freeze,
    /// The member is down, and its host drops all packets.
    PowerLoss,
    PartitionFromPeers,
    PartitionFromClient,
    /// Names, load balancers and proxies do not list the member.
    Unlisted,
    /// The member sends GOAWAY at the start.
    Drain,
    /// Most of the member's connections die at the start, as when a NAT fails over.
    DeadConnections,
    /// It affects all members.
    SlowHandshakes,
    /// It affects all load balancers and proxies.
    ProxyDown,
}

impl FaultKind {
    pub(super) const ALL: [FaultKind; 10] = [
        FaultKind::Crash,
        FaultKind::Freeze,
        FaultKind::PowerLoss,
        FaultKind::PartitionFromPeers,
        FaultKind::PartitionFromClient,
        FaultKind::Unlisted,
        FaultKind::Drain,
        FaultKind::DeadConnections,
        FaultKind::SlowHandshakes,
        FaultKind::ProxyDown,
    ];
}

impl Fault {
    fn begin(&mut self, deployment: &Deployment) {
        let state = deployment.state.borrow();
        let open = state
            .connections
            .iter()
            .filter(|it| it.1.strong_count() > 0);
        let in_use = Vec::from_iter(open.filter_map(|(member, _)| *member));
        if self.follows_client && !in_use.is_empty() {
            println!("{:?} affects {in_use:?}", self.kind);
            self.members = in_use;
        }
        self.strike_connections(&state);
    }

    fn strike_connections(&self, state: &State) {
        let is_affected =
            |member: Option<usize>| member.is_some_and(|it| self.members.contains(&it));
        for wire in state.wires.iter().filter_map(Weak::upgrade) {
            let dies = match self.kind {
                FaultKind::PowerLoss | FaultKind::PartitionFromClient => is_affected(wire.member),
                FaultKind::DeadConnections => {
                    (is_affected(wire.member) || wire.member.is_none()) && !one_in(5)
                }
                _ => false,
            };
            if dies {
                wire.kill();
            }
        }
        for (member, go_away) in &state.connections {
            if self.kind == FaultKind::Drain && (is_affected(*member) || member.is_none()) {
                go_away.upgrade().inspect(|it| it.notify_one());
            }
        }
    }
}

/// What has happened in one step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change {
    None,
    FaultBegan,
    FaultEnded,
}

pub(super) struct Faults<'a> {
    deployment: &'a Deployment,
    faults: Vec<Fault>,
    /// What is listed without a fault.
    listed: Vec<usize>,
    /// The time of the last step.
    now: Duration,
    election_end: Option<Duration>,
}

impl<'a> Faults<'a> {
    pub(super) fn new(deployment: &'a Deployment, faults: &[Fault]) -> Faults<'a> {
        Faults {
            deployment,
            faults: faults.to_vec(),
            listed: deployment.state.borrow().listed.clone(),
            now: Duration::ZERO,
            election_end: None,
        }
    }

    /// When the last fault ends.
    pub(super) fn end(&self) -> Duration {
        let ends = self.faults.iter().map(|it| it.during.end);
        ends.max().unwrap_or_default()
    }

    pub(super) fn advance(&mut self, now: Duration) -> Change {
        let before = std::mem::replace(&mut self.now, now);
        let is_now = |time: Duration| before < time && time <= now;
        let mut change = match self.faults.iter().any(|it| is_now(it.during.end)) {
            true => Change::FaultEnded,
            false => Change::None,
        };
        for fault in self.faults.iter_mut().filter(|it| is_now(it.during.start)) {
            fault.begin(self.deployment);
            change = Change::FaultBegan;
        }

        if change != Change::None {
            println!("{now:.2?}: {change:?}");
            self.apply_lasting_effects();
        }
        self.elect();
        change
    }

    fn apply_lasting_effects(&self) {
        use FaultKind::*;
        let down = self.members_with(&[Crash, PowerLoss]);
        let frozen = self.members_with(&[Freeze]);
        let members = self.deployment.state.borrow().site_size;
        for member in 0..members {
            let health = match member {
                _ if down.contains(&member) => Health::Down,
                _ if frozen.contains(&member) => Health::Silent,
                _ => Health::Up,
            };
            self.deployment.set_health(member, health);
        }

        let unlisted = self.members_with(&[Unlisted]);
        self.deployment.change(|state| {
            state.cut_off = self.members_with(&[PartitionFromPeers]);
            state.unreachable = self.members_with(&[PowerLoss, PartitionFromClient]);
            state.listed.clone_from(&self.listed);
            state.listed.retain(|it| !unlisted.contains(it));
            state.handshake_delay = match self.members_with(&[SlowHandshakes]).is_empty() {
                true => Duration::ZERO,
                false => SLOW_HANDSHAKE,
            };
            state.proxy = match self.members_with(&[ProxyDown]).is_empty() {
                true => Proxy::Up,
                false => Proxy::Down,
            };
        });
    }

    /// The members that a fault of these kinds affects now.
    fn members_with(&self, kinds: &[FaultKind]) -> Vec<usize> {
        let is_in_effect = |it: &&Fault| kinds.contains(&it.kind) && it.during.contains(&self.now);
        let faults = self.faults.iter().filter(is_in_effect);
        faults.flat_map(|it| it.members.clone()).collect()
    }

    /// An election takes one to two seconds.
    fn elect(&mut self) {
        let state = self.deployment.state.borrow();
        let can_vote = |it: &usize| state.health[*it] == Health::Up && !state.cut_off.contains(it);
        let voters = Vec::from_iter((0..state.site_size).filter(can_vote));
        let (has_quorum, leader) = (2 * voters.len() > state.site_size, state.leader);
        drop(state);

        match (leader, self.election_end) {
            (Some(leader), _) if has_quorum && voters.contains(&leader) => {}
            (Some(_), _) => self.deployment.change(|state| state.leader = None),
            (None, _) if !has_quorum => self.election_end = None,
            (None, None) => self.election_end = Some(self.now + secs(1) + millis(1000)),
            (None, Some(end)) if self.now < end => {}
            (None, Some(_)) => {
                self.election_end = None;
                let leader = voters[fastrand::usize(..voters.len())];
                println!("{:.2?}: member {leader} leads", self.now);
                self.deployment.elect(leader);
            }
        }
    }
}
