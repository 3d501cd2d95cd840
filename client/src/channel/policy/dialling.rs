//! Dials while something waits and no open connection works.
//!
//! Each dial has a *turn*, after which the next one starts alongside it. An address has one
//! handshake at a time. A load balancer may have two: the older one waits for a member that is busy,
//! and the newer one is replaced until it gets past a member that is dead.

use std::collections::HashSet;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::time::Instant;

use super::endpoints::Endpoint;
use super::event::{Action, Closure, Fault, Id, Need, Unreachable};
use super::{MAX_CONNECTIONS, Open, Policy, SILENT, State};
use crate::backoff::{ATTEMPTS, HANDSHAKES};
use crate::channel::endpoint::address::Address;
use crate::deadline::capped;
use crate::settings::DialTimeout;

/// The turn of a dial that nothing has accepted, which costs no work. RFC 8305 recommends it.
pub(crate) const HEDGE_DELAY: Duration = Duration::from_millis(250);
/// The wait for a response when nothing is at risk. A member that drains for 30 s has time for two.
pub(crate) const PATIENCE: Duration = Duration::from_secs(14);
/// How long an address that has left a dial unanswered comes last. Proxies send GOAWAY every few
/// seconds under load, and each would otherwise stall the calls for a turn.
const SILENCE_MEMORY: Duration = Duration::from_secs(60);
/// One for each member of a large cluster, and one that is replaced.
const MAX_DIALS: usize = 6;

/// Whether the endpoints are recent enough for a dial.
pub(super) enum Listing {
    Requested,
    ValidUntil(Option<Instant>),
}

impl Listing {
    pub(super) fn expire(&mut self) {
        if let Listing::ValidUntil(end) = self {
            *end = None;
        }
    }
}

#[derive(Clone)]
pub(super) struct Dial {
    pub id: Id,
    pub address: Address,
    pub stage: Stage,
    began: Instant,
    timeouts: u32,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    LookingUp,
    Connecting,
    Handshaking,
}

impl Policy {
    /// The address of a running dial.
    pub(crate) fn dialled(&self, id: Id) -> Option<&Address> {
        Some(&self.dials.iter().find(|it| it.id == id)?.address)
    }

    pub(super) fn search(&mut self) {
        let needs_live_connection = self.needs(Need::Call) || self.needs(Need::Move);
        if self.is_connected() || !(needs_live_connection || self.needs(Need::Renewal)) {
            return;
        }
        // Time in which nothing has waited does not add to the backoff.
        let last_search = self.episode.searched.replace(self.now);
        if last_search.is_none_or(|it| self.now > it + PATIENCE) {
            self.episode.began = Some(self.now);
        }

        let has_majority = self.has_majority();
        if needs_live_connection || has_majority {
            self.ping();
        }
        // If most members cannot serve, no other one can. Only if all of them are silent may the
        // cause lie with the connections.
        let responds = |it: &Open| matches!(it.fault(), Some(Fault::NoLeader | Fault::Failed));
        let lacks_quorum = has_majority && self.open.iter().any(responds);
        let quorum_lost = self.episode.began.filter(|_| lacks_quorum);

        let trial_end = self.episode.trial_end.filter(|_| !self.open.is_empty());
        let trial_end = trial_end.max(quorum_lost.map(|it| it + PATIENCE / 2));
        while self.is_due(self.turn_end())
            && self.is_due(trial_end)
            && self.is_listed()
            && let Some((earliest, address)) = self.next_address()
            && self.is_due(earliest)
        {
            self.dial(address);
        }
    }

    /// Whether a client with sessions has suspect connections to most of the listed members.
    pub(super) fn has_majority(&self) -> bool {
        let is_suspect = |it: &&Open| it.fault().is_some_and(|it| it != Fault::WrongCluster);
        let suspects = self.open.iter().filter(is_suspect);
        let members = HashSet::<_>::from_iter(suspects.filter_map(|it| Some(it.member?.id)));
        self.session_pace().is_some()
            && !self.endpoints.may_be_load_balancers()
            && 2 * members.len() > self.endpoints.names().count()
    }

    fn ping(&mut self) {
        let pace = self.session_pace().filter(|_| self.has_majority());
        let pong_due = pace.map(|it| self.now + it);
        for open in self.open.iter_mut().filter(|it| !it.is_pinged) {
            if matches!(open.state, State::Spare | SILENT) {
                open.is_pinged = true;
                self.actions.push(Action::Ping(open.id));
                self.episode.trial_end = self.episode.trial_end.max(pong_due);
            }
        }
    }

    /// When the turn of the newest dial ends.
    pub(super) fn turn_end(&self) -> Option<Instant> {
        let dial = self.dials.last()?;
        let timeout = capped(self.dial_timeout.timeout());
        // Handshakes that follow a long outage are slow because all clients make them.
        let delay = dial.began - self.episode.began.unwrap_or(dial.began).min(dial.began);
        let turn = match (dial.stage, self.session_pace()) {
            (Stage::LookingUp | Stage::Connecting, _) => HEDGE_DELAY,
            _ if self.is_only_moving() || failpoint!(WaitForSlowDial) => PATIENCE,
            (_, Some(pace)) if self.endpoints.may_be_load_balancers() => {
                (delay / 2).max(pace).max(HEDGE_DELAY).min(timeout)
            }
            _ => timeout,
        };
        Some(dial.began + turn)
    }

    fn is_only_moving(&self) -> bool {
        self.needs(Need::Move) && !self.needs(Need::Call) && !self.needs(Need::Renewal)
    }

    /// Whether the endpoints are recent. Otherwise it asks for them.
    pub(super) fn is_listed(&mut self) -> bool {
        if let Listing::ValidUntil(end) = self.listing
            && self.is_due(end)
        {
            self.listing = Listing::Requested;
            self.actions.push(Action::List);
        }
        !matches!(self.listing, Listing::Requested)
    }

    pub(super) fn listed(&mut self, addresses: Vec<Address>) {
        self.endpoints.replace(addresses);
        self.listing = Listing::ValidUntil(Some(self.after_backoff()));
    }

    fn after_backoff(&self) -> Instant {
        self.now + self.backoff().after_failing_for(self.episode_age())
    }

    /// The best of the addresses that can be dialled first, and when that is.
    fn next_address(&self) -> Option<(Instant, Address)> {
        let all = self.endpoints.all.iter();
        let candidates = all.filter_map(|it| Some((self.earliest_dial(it)?, it)));
        let (earliest, best) = candidates.min_by_key(|(time, it)| (*time, self.preference(it)))?;
        Some((earliest, best.address.clone()))
    }

    /// The lowest is dialled first.
    fn preference(&self, Endpoint { address, record }: &Endpoint) -> impl Ord {
        let is_silent = record.unanswered.map(|it| it + SILENCE_MEMORY) > Some(self.now);
        let was_left = match &self.episode.left {
            Some((left, Closure::Idle)) => -likeness(left, address),
            Some((left, _)) => likeness(left, address),
            None => 0,
        };
        (
            record.tried,
            self.likeness_to_open(address),
            is_silent || record.is_wrong_cluster,
            self.endpoints.tried_in_family(address),
            self.endpoints.is_other_family(address),
            was_left,
            !record.has_drained,
            fastrand::u32(..),
        )
    }

    /// `None` while a running dial is in the way.
    fn earliest_dial(&self, Endpoint { address, record }: &Endpoint) -> Option<Instant> {
        let is_member = !self.endpoints.may_be_load_balancers();
        let is_in_the_way = |it: &Dial| match it.stage {
            Stage::LookingUp => it.address.is_same_endpoint(address),
            Stage::Connecting => false,
            Stage::Handshaking => is_member && it.address == *address,
        };
        if self.dials.iter().any(is_in_the_way) {
            return None;
        }

        // Another connection to a member that responds helps only if its name has moved.
        let mut responding = self.open.iter().filter(|it| it.state != SILENT);
        let is_duplicate = is_member && responding.any(|it| it.address.is_same_endpoint(address));
        let is_pointless = is_duplicate && !record.is_wrong_cluster;
        let (episode, is_redial) = (&self.episode, record.has_accepted || is_duplicate);
        let limits = [
            record.tried.map(|(_, pause_end)| pause_end),
            episode.redial_from.filter(|_| is_redial),
            episode
                .began
                .filter(|_| is_pointless)
                .map(|it| it + PATIENCE),
        ];
        limits.into_iter().flatten().chain([self.now]).max()
    }

    pub(super) fn likeness_to_open(&self, address: &Address) -> i8 {
        self.open
            .iter()
            .map(|it| likeness(&it.address, address))
            .sum()
    }

    pub(super) fn dial(&mut self, address: Address) -> Id {
        let second = self.dials.iter().filter(|it| it.address == address).nth(1);
        let replaced = second.or(self.dials.get(MAX_DIALS - 1)).map(|it| it.id);
        self.cancel_dials(|it| Some(it.id) == replaced);
        let (now, pause_end) = (self.now, self.after_backoff());
        self.endpoints.update(&address, |it| {
            (it.tried, it.unanswered) = (Some((now, pause_end)), Some(now));
        });

        self.last_id.0 += 1;
        self.actions
            .push(Action::Dial(self.last_id, address.clone()));
        self.dials.push(Dial {
            id: self.last_id,
            stage: address
                .host_name()
                .map_or(Stage::Connecting, |_| Stage::LookingUp),
            address,
            began: now,
            timeouts: 0,
        });
        self.last_id
    }

    pub(super) fn resolved(&mut self, id: Id, found: &[SocketAddr]) -> Option<()> {
        let dial = self.dials.iter_mut().find(|it| it.id == id)?;
        dial.address = self.endpoints.resolve(&dial.address, found);
        dial.stage = Stage::Connecting;
        // Only a timeout that the user has chosen includes the lookup.
        if self.dial_timeout == DialTimeout::Default {
            dial.began = self.now;
        }
        Some(())
    }

    pub(super) fn accepted(&mut self, id: Id) -> Option<()> {
        let dial = self.dials.iter_mut().find(|it| it.id == id)?;
        dial.stage = Stage::Handshaking;
        let address = dial.address.clone();
        self.endpoints.update(&address, |it| it.has_accepted = true);
        self.episode.redial_from =
            Some(self.now + HANDSHAKES.after_failing_for(self.episode_age() / 2));
        if !self.endpoints.may_be_load_balancers() {
            self.cancel_dials(|it| it.address == address && it.id != id);
        }
        Some(())
    }

    pub(super) fn dial_failed(&mut self, id: Id, cause: Unreachable) -> Option<()> {
        let (address, counts) = (self.dialled(id)?.clone(), !self.is_connected());
        self.cancel_dials(|it| it.id == id);
        // A proxy without members accepts a dial and closes it, which is as cheap as a closed port.
        self.endpoints.update(&address, |it| {
            (it.has_accepted, it.unreachable) = (false, counts.then_some(cause));
            it.unanswered.take_if(|_| cause != Unreachable::NoRoute);
        });
        Some(())
    }

    pub(super) fn connected(&mut self, id: Id) -> Option<()> {
        let Dial { address, .. } = self.dials.extract_if(.., |it| it.id == id).next()?;
        self.endpoints.connected(&address);
        // It replaces one that refuses, unless that may be the spare of a session.
        let is_replaced = |it: &Open| {
            it.address == address
                && it.fault().is_some_and(|it| it != Fault::Silent)
                && (it.member.is_none() || self.session_pace().is_none())
        };
        if let Some(index) = self.open.iter().position(is_replaced) {
            self.close(index);
        } else if self.open.len() == MAX_CONNECTIONS {
            let oldest =
                (self.is_connected().into()..MAX_CONNECTIONS).min_by_key(|it| self.open[*it].id);
            self.close(oldest?);
        }
        let is_standby = |it: &Endpoint| it.address == address && it.record.is_wrong_cluster;
        let is_standby = self.endpoints.all.iter().any(is_standby);
        self.open.push(Open {
            id,
            address,
            member: None,
            state: State::Spare,
            since: self.now,
            is_pinged: false,
        });
        if self.upkeep.has_dialled(id) {
            self.actions.push(Action::Probe(id));
            return Some(());
        }

        self.activate(self.open.len() - 1, State::Ready);
        let trial = match self.session_pace() {
            Some(_) if !self.endpoints.may_be_load_balancers() => self.trial(),
            _ => ATTEMPTS.after_failing_for(self.episode_age()),
        };
        self.episode.trial_end = Some(self.now + trial);
        // An idle standby connects sooner than a busy primary, whose handshake must not start again.
        self.cancel_dials(|_| !is_standby);
        Some(())
    }

    /// Only a dial reaches another cluster, and handshakes with this one cost the primary nothing.
    pub(super) fn met_wrong_cluster(&mut self, index: usize) {
        self.endpoints
            .update(&self.open[index].address, |it| it.is_wrong_cluster = true);
        self.episode.trial_end = None;
        self.shorten_redial_pause();
    }

    pub(super) fn shorten_redial_pause(&mut self) {
        if self.dials.is_empty() {
            self.episode.redial_from = self.episode.redial_from.min(Some(self.after_backoff()));
        }
    }

    /// Reports the dials that are overdue, and ends them at their limit. Until then they run on
    /// even if nothing waits, because calls with a short deadline would never reach a slow member.
    pub(super) fn time_dials(&mut self) {
        let timeout = capped(self.dial_timeout.timeout());
        let limit = capped(self.dial_timeout.limit());
        for (index, dial) in self.dials.clone().into_iter().enumerate().rev() {
            let cause = match dial.stage {
                Stage::LookingUp => continue,
                Stage::Connecting => Unreachable::NoRoute,
                Stage::Handshaking => Unreachable::Handshake,
            };
            if !self.is_due(dial.began + timeout * (dial.timeouts + 1)) {
                continue;
            }
            if !self.is_connected() && !self.is_only_moving() {
                self.endpoints
                    .update(&dial.address, |it| it.unreachable = Some(cause));
                self.actions
                    .push(Action::ReportTimeout(dial.address, cause));
            }
            self.dials[index].timeouts += 1;
            self.is_due(self.now + timeout);
            if self.now >= dial.began + limit {
                self.cancel_dials(|it| it.id == dial.id);
            }
        }
    }

    pub(super) fn cancel_dials(&mut self, is_cancelled: impl Fn(&Dial) -> bool) {
        let cancelled = self.dials.extract_if(.., |it| is_cancelled(it));
        self.actions
            .extend(cancelled.map(|it| Action::Close(it.id)));
    }
}

/// 2 for the same address, and 1 for another one of the same name, which may be the same member.
fn likeness(a: &Address, b: &Address) -> i8 {
    i8::from(a == b) + i8::from(a.is_same_endpoint(b))
}
