//! What the client does while the cluster is calm. It keeps a spare connection to another member for
//! its sessions, closes those that it no longer needs, and returns to its first member, its *home*,
//! so that clients spread out again after a restart.
//!
//! Each attempt is an *errand*: a probe, after a dial if necessary. No call waits for it.

use std::ops::Range;
use std::time::Duration;

use tokio::time::Instant;

use super::endpoints::Endpoint;
use super::{Action, Id, Member, Open, PATIENCE, Policy, Probe, STABLE_AGE, State};
use crate::channel::endpoint::address::Address;

/// The age of a session at its first spare. A short script has ended by then. It doubles with each
/// attempt that fails.
const FIRST_SPARE_SECS: Range<u64> = 2..4;
/// Between the probes of a spare. Proxies commonly close a connection after 50 or 60 idle seconds.
const PROBE_SECS: Range<u64> = 40..48;
/// From a fault or a move to the next dial, and between attempts to return home. It spreads the
/// handshakes, and lets those go first that a rolling restart or other clients need.
const CALM_SECS: Range<u64> = 60..300;
/// A random load balancer hits one of three members this often for one client in 6,500, and misses
/// it for 4 % of them.
const MAX_ATTEMPTS: u32 = 8;

#[derive(Default)]
pub(super) struct Upkeep {
    spare: Schedule,
    /// No spare is dialled before this time.
    calm_from: Option<Instant>,
    /// It is due only while the client is away from home.
    homing: Schedule,
    home: Option<Home>,
    /// The member that has last served the client.
    member: Option<Member>,
    errand: Option<Errand>,
    pub is_pinned: bool,
}

#[derive(Default)]
struct Schedule {
    due: Option<Instant>,
    /// The errands since the last success.
    attempts: u32,
}

struct Home {
    address: Address,
    member: Member,
    reached: Instant,
}

#[derive(Clone, Copy)]
struct Errand {
    id: Id,
    goal: Goal,
    deadline: Instant,
}

#[derive(Clone, Copy)]
enum Goal {
    Spare,
    Home,
}

impl Upkeep {
    pub(super) fn first_session(&mut self, now: Instant) {
        self.spare.due = self.spare.due.max(Some(now + random(FIRST_SPARE_SECS)));
    }

    pub(super) fn postpone(&mut self, now: Instant) {
        self.calm_from = Some(now + random(CALM_SECS));
    }

    pub(super) fn is_postponed(&self, now: Instant) -> bool {
        self.calm_from > Some(now)
    }

    pub(super) fn has_dialled(&self, id: Id) -> bool {
        self.errand.is_some_and(|it| it.id == id)
    }

    /// Notes the member that serves the client now.
    pub(super) fn arrive(&mut self, active: &Open, now: Instant) {
        let is_new = |it: &Member| self.member.replace(*it) != Some(*it);
        let Some(member) = active.member.filter(is_new) else {
            return;
        };
        self.spare.attempts = 0;

        // A member that the client has left at once, such as a standby after the login, is no home.
        self.home
            .take_if(|it| now < it.reached + STABLE_AGE || it.member.cluster != member.cluster);
        let home = self.home.get_or_insert(Home::at(active, member, now));
        if home.member == member {
            self.homing = Schedule::default();
        } else {
            self.homing.due.get_or_insert(now + random(CALM_SECS));
        }
    }
}

impl Home {
    fn at(open: &Open, member: Member, reached: Instant) -> Home {
        let address = open.address.clone();
        Home {
            address,
            member,
            reached,
        }
    }
}

impl Policy {
    pub(super) fn keep_up(&mut self) {
        let Some((_, State::Serving)) = self.active() else {
            // Its dial now serves the search for any connection.
            self.upkeep.errand = None;
            return;
        };
        if let Some(Errand { id, deadline, .. }) = self.upkeep.errand {
            let index = self.position(id).filter(|it| *it > 0);
            if index.is_some() || self.dialled(id).is_some() {
                if !self.is_due(deadline) {
                    return;
                }
                self.upkeep.postpone(self.now);
            }
            self.upkeep.errand = None;
            self.cancel_dials(|it| it.id == id);
            index.map(|it| self.close(it));
        }

        let Upkeep { spare, homing, .. } = &self.upkeep;
        let wants_spare = self.session_pace().is_some() && spare.attempts < MAX_ATTEMPTS;
        let wants_home = homing.due.is_some() && !self.upkeep.is_pinned;
        let has_suspect = self.open.iter().any(|it| it.fault().is_some());
        let takeover_end = self.hedging.takeover_end.filter(|_| has_suspect);
        let stable = Some(self.open[0].since + STABLE_AGE).max(takeover_end);
        let (spare_due, home_due) = (spare.due.max(stable), homing.due.max(stable));
        if wants_home && self.is_due(home_due) && self.is_listed() {
            self.try_home();
        } else if wants_spare && self.is_due(spare_due) {
            self.check_spare();
        } else if !wants_spare && self.open.len() > 1 && self.is_due(spare_due) {
            self.close_all_but(None);
        }
    }

    fn check_spare(&mut self) {
        let spare = self.idle_connection(|member| member != self.active_member());
        self.close_all_but(spare);
        if spare.is_none() && !(self.is_due(self.upkeep.calm_from) && self.is_listed()) {
            return;
        }
        let schedule = &mut self.upkeep.spare;
        schedule.due = Some(self.now + random(FIRST_SPARE_SECS) * (1 << schedule.attempts) / 2);
        schedule.attempts += 1;
        self.send_errand(Goal::Spare, spare, self.other_address());
    }

    fn idle_connection(&self, is_wanted: impl Fn(Option<Member>) -> bool) -> Option<Id> {
        Some(self.open[1..].iter().find(|it| is_wanted(it.member))?.id)
    }

    fn close_all_but(&mut self, spare: Option<Id>) {
        let closed = self.open.extract_if(1.., |it| Some(it.id) != spare);
        self.actions.extend(closed.map(|it| Action::Close(it.id)));
    }

    fn try_home(&mut self) {
        let Upkeep { home, homing, .. } = &mut self.upkeep;
        let Some(home) = home.as_ref().filter(|_| homing.attempts < MAX_ATTEMPTS) else {
            self.settle();
            return self.keep_up();
        };
        homing.due = Some(self.now + random(CALM_SECS));
        homing.attempts += 1;
        let address = Some(home.address.clone()).filter(|it| self.endpoints.contains(it));
        let home = Some(home.member);
        let open = self.idle_connection(|member| member == home);
        self.send_errand(Goal::Home, open, address.or(self.other_address()));
    }

    /// Makes the current member the home.
    fn settle(&mut self) {
        self.upkeep.homing = Schedule::default();
        self.upkeep.home = self
            .active_member()
            .map(|it| Home::at(&self.open[0], it, self.now));
    }

    /// The address that most likely leads to another member of the cluster.
    fn other_address(&self) -> Option<Address> {
        let is_member = !self.endpoints.may_be_load_balancers();
        let Upkeep { home, spare, .. } = &self.upkeep;
        let home = home.as_ref().filter(|_| spare.attempts <= 1);
        let all = self.endpoints.all.iter();
        let best = all.min_by_key(|Endpoint { address, record }| {
            let likeness = self.likeness_to_open(address);
            (
                is_member && likeness > 0,
                // A spare at home saves the handshake of the return.
                likeness > 1 || home.is_none_or(|it| it.address != *address),
                self.endpoints.is_other_family(address),
                record.tried,
                record.is_wrong_cluster,
                likeness,
                fastrand::u32(..),
            )
        });
        best.map(|it| it.address.clone())
    }

    fn send_errand(&mut self, goal: Goal, open: Option<Id>, address: Option<Address>) {
        self.actions.extend(open.map(Action::Probe));
        let deadline = self.now + PATIENCE;
        let id = open.or_else(|| Some(self.dial(address?)));
        self.upkeep.errand = id.map(|id| Errand { id, goal, deadline });
        self.is_due(deadline);
    }

    pub(super) fn probed(&mut self, index: usize, probe: Probe) -> Option<()> {
        let (active, open) = (&self.open[0], &self.open[index]);
        let Upkeep { errand, home, .. } = &mut self.upkeep;
        let errand = errand.take_if(|it| it.id == open.id && index > 0)?;
        let (own, home) = (active.member, home.as_ref().map(|it| it.member));
        let is_peer = |it: Member| own.is_none_or(|own| own != it && own.cluster == it.cluster);
        // A member that has replaced the first one has a new id.
        let is_home = |it| home == Some(it) || !open.address.is_same_endpoint(&active.address);

        match (probe, errand.goal) {
            (Probe::Serves(member), Goal::Spare) if is_peer(member) => {
                self.open[index].member = Some(member);
                self.set_state(index, State::Spare);
                self.upkeep.spare.attempts = 0;
                self.upkeep.spare.due = Some(self.now + random(PROBE_SECS));
                return Some(());
            }
            (Probe::Serves(member), Goal::Home)
                if is_peer(member) && is_home(member) && !self.upkeep.is_pinned =>
            {
                self.open[index].member = Some(member);
                self.serve_on(index);
                self.settle();
                return Some(());
            }
            // An election may be the cause, so a spare is closed only at its second refusal.
            (Probe::Failed, _) if open.member.is_some() && self.upkeep.spare.attempts <= 1 => {
                self.upkeep.spare.due = Some(self.now + random(PROBE_SECS));
                return Some(());
            }
            (Probe::OnlyMember, _) => self.upkeep.spare.attempts = MAX_ATTEMPTS,
            (Probe::WrongCluster, _) => self.met_wrong_cluster(index),
            (Probe::Serves(_) | Probe::Failed, _) => {}
        }
        self.close(index);
        Some(())
    }
}

fn random(secs: Range<u64>) -> Duration {
    Duration::from_millis(fastrand::u64(secs.start * 1000..secs.end * 1000))
}
