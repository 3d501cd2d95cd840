//! Decides which connection is used, and where and when to dial. It does no I/O and reads no clock:
//! an [`Event`] and the time go in, and [`Action`]s come out.
//!
//! A handshake costs a member as much as many renewals, and a fault makes all clients act at once.
//! So a fault only moves calls and streams among the open connections. A client with a session opens
//! a spare one while the cluster is calm (`upkeep.rs`), and dials during a fault only if none of
//! them works (`dialling.rs`).
//!
//! ```text
//!   dial ──────────────► Ready ──response──► Serving
//!                          ▲                  │    ▲
//!                         pong              fault response
//!                          │                  ▼    │
//!   dial and probe ────► Spare ◄───probe──── Suspect
//! ```
//!
//! An *episode* lasts from a fault of a connection that had worked until the next such fault. Each
//! pause grows with the age of the episode, and none depends on a caller's deadline.

mod dialling;
mod endpoints;
mod event;
mod hedging;
#[cfg(test)]
mod tests;
mod upkeep;

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use self::dialling::{Dial, Listing};
pub(crate) use self::dialling::{HEDGE_DELAY, PATIENCE};
pub(super) use self::endpoints::Endpoints;
pub(crate) use self::event::*;
use self::hedging::Hedging;
use self::upkeep::Upkeep;
use super::endpoint::address::Address;
use crate::backoff::{ATTEMPTS, Backoff};
use crate::settings::DialTimeout;

const MAX_CONNECTIONS: usize = 3;
/// A connection or stream that fails sooner does not reset the backoff. A response alone proves too
/// little: a member without a leader serves some calls and refuses the others.
pub(super) const STABLE_AGE: Duration = Duration::from_secs(1);

pub(super) struct Policy {
    now: Instant,
    dial_timeout: DialTimeout,
    needs: BTreeMap<Need, usize>,
    pub endpoints: Endpoints,
    listing: Listing,
    /// Oldest first.
    dials: Vec<Dial>,
    /// The first is the *active* one, which new calls and streams use.
    open: Vec<Open>,
    episode: Episode,
    upkeep: Upkeep,
    hedging: Hedging,
    last_id: Id,
    actions: Vec<Action>,
    /// When [`Event::Tick`] is due.
    pub next_tick: Option<Instant>,
}

/// An open connection.
struct Open {
    id: Id,
    address: Address,
    member: Option<Member>,
    state: State,
    since: Instant,
    is_pinged: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// It has been idle, so it may be dead.
    Spare,
    /// It has just responded to a handshake or a ping.
    Ready,
    Serving,
    Suspect(Fault),
}

impl Open {
    fn fault(&self) -> Option<Fault> {
        match self.state {
            State::Suspect(fault) => Some(fault),
            _ => None,
        }
    }
}

const SILENT: State = State::Suspect(Fault::Silent);

#[derive(Default)]
struct Episode {
    /// `None` until something needs a connection.
    began: Option<Instant>,
    /// When something last waited for one.
    searched: Option<Instant>,
    /// The connection that has closed last.
    left: Option<(Address, Closure)>,
    /// Until then, the open connections get their chance, and nothing is dialled.
    trial_end: Option<Instant>,
    /// Until then, no address gets a second handshake.
    redial_from: Option<Instant>,
}

impl Policy {
    pub(super) fn new(addresses: Vec<Address>, dial_timeout: DialTimeout, now: Instant) -> Policy {
        let mut endpoints = Endpoints::default();
        endpoints.replace(addresses);
        Policy {
            now,
            dial_timeout,
            needs: BTreeMap::new(),
            endpoints,
            listing: Listing::ValidUntil(None),
            dials: Vec::new(),
            open: Vec::new(),
            episode: Episode::default(),
            upkeep: Upkeep::default(),
            hedging: Hedging::default(),
            last_id: Id::default(),
            actions: Vec::new(),
            next_tick: None,
        }
    }

    pub(super) fn handle(&mut self, event: Event, now: Instant) -> Vec<Action> {
        (self.now, self.next_tick) = (now, None);
        self.apply(event);
        self.time_dials();
        self.search();
        self.keep_up();
        // A tick at the end of a takeover restores the usual timing of liveness checks.
        self.is_due(self.session_pace().and(self.hedging.takeover_end));
        std::mem::take(&mut self.actions)
    }

    pub(super) fn active(&self) -> Option<(Id, State)> {
        self.open.first().map(|it| (it.id, it.state))
    }

    pub(super) fn active_member(&self) -> Option<Member> {
        self.open.first()?.member
    }

    /// The active connection, if it is good enough for `need`. Only renewals risk one that may be
    /// dead, because they can be repeated. A suspect one is used again after [`Policy::pause`].
    pub(super) fn choose(&self, need: Need, has_paused: bool) -> Option<Id> {
        let (id, state) = self.active()?;
        let is_usable = match state {
            State::Ready | State::Serving => true,
            State::Spare => need == Need::Renewal,
            State::Suspect(_) if need == Need::Renewal => has_paused,
            SILENT => false,
            State::Suspect(_) => has_paused && self.turn_end() <= Some(self.now),
        };
        is_usable.then_some(id)
    }

    /// How long a caller waits for a better connection than a suspect one.
    pub(super) fn pause(&self, need: Need) -> Duration {
        let is_silent = matches!(self.active(), Some((_, SILENT)));
        match need {
            // It has a late renewal already. Only a gRPC proxy gives the next one to another member.
            Need::Renewal if is_silent && self.endpoints.may_be_load_balancers() => Duration::ZERO,
            Need::Renewal if is_silent => self.trial(),
            Need::Renewal => self.backoff().after_failing_for(self.episode_age()),
            // Quick retries would take the CPU that the election and the renewals need.
            _ if self.has_majority() => self.trial() / 2,
            _ => ATTEMPTS
                .shared_by(self.open.len())
                .after_failing_for(self.episode_age()),
        }
    }

    /// Whether a response on the connection would be no news.
    pub(super) fn is_settled(&self, id: Id) -> bool {
        self.position(id)
            .is_none_or(|index| match self.open[index].state {
                State::Serving => self.open[index].member.is_some(),
                State::Spare => index > 0,
                State::Ready | State::Suspect(_) => false,
            })
    }

    /// How long a login may take before it is sent again. `None` unless sessions depend on it and
    /// a response is overdue.
    pub(super) fn login_budget(&self) -> Option<Duration> {
        let is_overdue = self.open.iter().any(|it| it.state == SILENT);
        let pace = self.session_pace().filter(|_| is_overdue);
        pace.map(|it| it.max(HEDGE_DELAY))
    }

    pub(super) fn needs(&self, need: Need) -> bool {
        self.needs.contains_key(&need)
    }

    /// The longest pause that the client's sessions can afford: a twentieth of the shortest TTL,
    /// and at most 500 ms. `None` without sessions.
    pub(super) fn session_pace(&self) -> Option<Duration> {
        match self.needs.first_key_value()? {
            (Need::Session(ttl), _) => Some((*ttl / 20).min(2 * HEDGE_DELAY)),
            _ => None,
        }
    }

    /// The backoff of attempts that cost the members little.
    pub(super) fn backoff(&self) -> Backoff {
        self.session_pace()
            .map_or(ATTEMPTS, |pace| ATTEMPTS.at_most(pace))
    }

    fn apply(&mut self, event: Event) -> Option<()> {
        match event {
            Event::Tick => {}
            Event::Began(need) => {
                if matches!(need, Need::Session(_)) && self.session_pace().is_none() {
                    self.upkeep.first_session(self.now);
                }
                *self.needs.entry(need).or_default() += 1;
            }
            Event::Ended(need) => {
                *self.needs.get_mut(&need)? -= 1;
                self.needs.retain(|_, count| *count > 0);
            }
            Event::Pinned => self.upkeep.is_pinned = true,
            Event::Listed(addresses) => self.listed(addresses),
            Event::Resolved(id, found) => self.resolved(id, &found)?,
            Event::Accepted(id) => self.accepted(id)?,
            Event::DialFailed(id, cause) => self.dial_failed(id, cause)?,
            Event::Connected(id) => self.connected(id)?,
            Event::Ponged(id) => self.ponged(self.position(id)?),
            Event::Probed(id, probe) => self.probed(self.position(id)?, probe)?,
            Event::Responded(id, proof, member) => {
                self.responded(self.position(id)?, proof, member)
            }
            Event::Failed(id, fault) => self.failed(self.position(id)?, fault),
            Event::Renewed(round_trip) => self.hedging.renewed(round_trip),
            Event::Recovered(id) => self.serve_on(self.position(id)?),
            Event::Closed(id, closure) => self.closed(self.position(id)?, closure),
            Event::Stopped if self.open.is_empty() => self.begin_episode(),
            Event::Stopped => {}
        }
        Some(())
    }

    fn ponged(&mut self, index: usize) {
        match self.open[index].state {
            State::Spare if index == 0 => self.set_state(index, State::Ready),
            SILENT => self.set_state(index, State::Suspect(Fault::Failed)),
            _ => self.open[index].is_pinged = false,
        }
        self.rank();
    }

    fn responded(&mut self, index: usize, proof: Proof, member: Option<Member>) {
        let open = &mut self.open[index];
        open.member = open.member.or(member);
        if open.fault().is_some_and(|it| !it.is_disproved_by(proof)) {
            return;
        }
        if proof == Proof::IsPrimary {
            self.endpoints
                .update(&open.address, |it| it.is_wrong_cluster = false);
        }
        match index == 0 || self.open[0].fault().is_some() {
            true => self.serve_on(index),
            false => self.set_state(index, State::Spare),
        }
    }

    /// Makes a connection that has just responded the active one.
    fn serve_on(&mut self, index: usize) {
        if self.open[index].state != State::Serving {
            self.activate(index, State::Serving);
            self.cancel_dials(|_| true);
        }
        self.upkeep.arrive(&self.open[0], self.now);
    }

    fn activate(&mut self, index: usize, state: State) {
        if self.is_connected() {
            self.set_state(0, State::Spare);
        }
        self.open[..=index].rotate_right(1);
        self.set_state(0, state);
    }

    fn failed(&mut self, index: usize, fault: Fault) {
        let Open { since, member, .. } = self.open[index];
        if self.open[index].state == State::Serving && self.now >= since + STABLE_AGE {
            self.begin_episode();
            self.upkeep.postpone(self.now);
        }

        // A connection that may lead to the same member is no alternative.
        for other in 1..self.open.len() {
            let it = &self.open[other];
            if it.state == State::Spare && (it.member.is_none() || it.member == member) {
                self.set_state(other, State::Suspect(fault));
            }
        }
        self.set_state(index, State::Suspect(fault));
        if fault == Fault::WrongCluster {
            self.met_wrong_cluster(index);
        }
        self.open[index..].rotate_left(1);
        self.hedging.is_repeating |= fault == Fault::Silent;
        self.fail_over(match fault {
            Fault::Silent => self.hedging.postponement,
            _ => Duration::ZERO,
        });
    }

    fn closed(&mut self, index: usize, closure: Closure) {
        let closed = self.close(index);
        let has_worked = closed.state == State::Serving || self.now >= closed.since + STABLE_AGE;
        // A proxy that sends GOAWAY every few seconds must not prevent a spare for ever.
        if has_worked && !(closure == Closure::Retired && self.upkeep.is_postponed(self.now)) {
            self.upkeep.postpone(self.now);
        }
        if index == 0 {
            if has_worked && closed.fault().is_none() {
                self.begin_episode();
            }
            self.episode.left = Some((closed.address.clone(), closure));
            self.fail_over(Duration::ZERO);
        }
        if self.open.is_empty() {
            self.shorten_redial_pause();
        } else if has_worked && closure != Closure::Retired {
            self.hedging.takeover_end = Some(self.now + PATIENCE);
        }
        self.endpoints.update(&closed.address, |it| {
            it.has_accepted &= closure != Closure::Broken;
            it.has_drained = closure == Closure::Retired;
        });
    }

    fn close(&mut self, index: usize) -> Open {
        self.actions.push(Action::Close(self.open[index].id));
        self.open.remove(index)
    }

    /// If a spare fails as well, the cause is probably an election, which no dial shortens. Its
    /// trial is shorter by the time that a renewal has already `waited` beyond the usual.
    fn fail_over(&mut self, waited: Duration) {
        self.rank();
        if matches!(self.active(), Some((_, State::Spare)))
            && self.episode.trial_end <= Some(self.now)
        {
            // All holders of the failed member arrive at once, so their trial is a long one.
            let trial = match self.session_pace() {
                Some(pace) => 3 * pace + self.trial() / 2,
                None => self.trial(),
            };
            self.episode.trial_end = Some(self.now + trial.saturating_sub(waited));
            self.hedging.takeover_end = Some(self.now + PATIENCE);
        }
    }

    /// A tenth to a fifth of the TTL, which is the time of an election by default.
    fn trial(&self) -> Duration {
        let pace = self.session_pace().unwrap_or(HEDGE_DELAY);
        pace.mul_f64(2.0 + 2.0 * fastrand::f64())
    }

    /// Among equals, the connection that has failed longest ago stays first.
    fn rank(&mut self) {
        self.open.sort_by_key(|it| match it.state {
            State::Ready | State::Serving => 0,
            State::Spare => 1,
            SILENT => 3,
            State::Suspect(_) => 2,
        });
    }

    /// Forgets the failures so far.
    fn begin_episode(&mut self) {
        self.episode = Episode::default();
        self.listing.expire();
        for it in &mut self.endpoints.all {
            (it.record.tried, it.record.has_accepted) = (None, false);
        }
        for index in 0..self.open.len() {
            self.set_state(index, State::Spare);
        }
    }

    fn episode_age(&self) -> Duration {
        self.now - self.episode.began.unwrap_or(self.now)
    }

    pub(super) fn is_connected(&self) -> bool {
        matches!(self.active(), Some((_, State::Ready | State::Serving)))
    }

    fn position(&self, id: Id) -> Option<usize> {
        self.open.iter().position(|it| it.id == id)
    }

    fn set_state(&mut self, index: usize, state: State) {
        let open = &mut self.open[index];
        if open.state != state {
            (open.state, open.since, open.is_pinged) = (state, self.now, false);
        }
    }

    /// Whether `time` has come. Otherwise there will be a tick then.
    fn is_due(&mut self, time: impl Into<Option<Instant>>) -> bool {
        let later = time.into().filter(|it| *it > self.now);
        self.next_tick = self.next_tick.into_iter().chain(later).min();
        later.is_none()
    }
}
