//! Reacts when an open connection fails or closes. [`Policy::reaction`] decides what an incident
//! means, and [`Policy::react`] carries that out.

use std::time::Duration;

use super::Policy;
use super::connections::State;
use super::endpoints::Role;
use super::event::{Closure, Fault};
use super::probation::Probation;
use super::timing::{BACKOFF_RESET, STABLE_AGE};

/// What has happened to a connection.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Incident {
    Failed(Fault),
    /// The packets of the active spare are lost. A busy member's kernel would acknowledge them.
    Unacknowledged,
    Closed(Closure),
}

/// What follows from an incident, apart from the state of its connection.
#[derive(Default)]
struct Reaction {
    /// The backoffs start again.
    begins_failover: bool,
    /// The handshake for the next spare waits until other clients have had theirs.
    postpones_spare: bool,
    /// The remaining members may be slow for a while.
    opens_failover_window: bool,
    /// Waiting cannot help, so the client dials at once unless it has a spare to try.
    ends_probation: bool,
    /// How much longer than usual a renewal has already waited.
    waited: Duration,
}

impl Policy {
    pub(super) fn unacknowledged(&mut self, index: usize) {
        if index == 0 && self.open[0].state == State::Spare {
            self.react(0, Incident::Unacknowledged);
        }
    }

    pub(super) fn react(&mut self, index: usize, incident: Incident) {
        let reaction = self.reaction(index, incident);
        // This comes first, because it forgets earlier faults.
        if reaction.begins_failover {
            self.begin_failover();
        }
        if reaction.postpones_spare {
            self.postpone_spare();
        }

        match incident {
            Incident::Failed(fault) => self.suspect(index, fault),
            Incident::Unacknowledged => self.suspect(index, Fault::Silent),
            Incident::Closed(closure) => self.remove(index, closure),
        }
        self.rank();

        // The incident of another connection does not prolong the probation of the active one.
        // Check: `a_cut_off_member_that_still_responds`.
        let tries_spare = index == 0 && matches!(self.active(), Some((_, State::Spare)));
        if tries_spare {
            let address = self.open[0].address.clone();
            self.explain(&address, "trying this idle connection before any dial");
            self.set_probation(Probation::OfSpare(reaction.waited));
        } else if reaction.ends_probation {
            self.set_probation(Probation::Over);
        }
        if tries_spare || reaction.opens_failover_window {
            self.open_failover_window();
        }
    }

    fn reaction(&self, index: usize, incident: Incident) -> Reaction {
        let open = &self.open[index];
        let (is_serving, is_stable) = (
            open.state == State::Serving,
            self.now >= open.since + STABLE_AGE,
        );
        // A standby serves watches and local reads. That has not ended a recent failover, and earns no
        // second burst of handshakes. Check: `earns_no_further_burst`.
        let continues_failover = incident == Incident::Failed(Fault::WrongCluster)
            && self.endpoints.record(&open.address).role != Role::Primary
            && self.is_before(self.failover.last_wait.map(|it| it + BACKOFF_RESET));
        match incident {
            Incident::Failed(fault) => Reaction {
                begins_failover: is_serving && is_stable && !continues_failover,
                // Check: `leaves_the_handshakes_to_others`.
                postpones_spare: is_serving && is_stable,
                opens_failover_window: false,
                // Only a dial reaches another cluster. Check: `a_holder_reaches_a_promoted_site`.
                ends_probation: fault == Fault::WrongCluster,
                // Check: `a_holder_outlasts_the_silence_of_both_connections`.
                waited: match fault {
                    Fault::Silent => self.hedging.extra_wait,
                    _ => Duration::ZERO,
                },
            },
            // Check: `scorecard`.
            Incident::Unacknowledged => Reaction {
                ends_probation: true,
                waited: self.hedging.extra_wait,
                ..Reaction::default()
            },
            // A connection that has never worked says nothing new about the cluster.
            Incident::Closed(_) if !is_serving && !is_stable => Reaction::default(),
            Incident::Closed(closure) => Reaction {
                begins_failover: index == 0 && open.fault().is_none(),
                // Checks: `a_rolling_restart_at_half_load`; `frequent_goaways_do_not_prevent_a_spare`.
                postpones_spare: closure != Closure::Retired || !self.is_spare_postponed(),
                opens_failover_window: closure != Closure::Retired && self.open.len() > 1,
                ..Reaction::default()
            },
        }
    }

    /// Marks a connection as suspect, and puts it behind the others.
    fn suspect(&mut self, index: usize, fault: Fault) {
        let (address, member) = (self.open[index].address.clone(), self.open[index].member);
        self.explain(&address, fault.explanation());

        // A connection that may lead to the same member is no alternative.
        // Check: `a_holder_without_a_spare_gets_past_a_member_that_stalls`, in the long run.
        for other in 1..self.open.len() {
            let it = &self.open[other];
            if it.state == State::Spare && (it.member.is_none() || it.member == member) {
                self.set_state(other, State::Suspect(fault));
            }
        }
        self.set_state(index, State::Suspect(fault));
        if fault == Fault::WrongCluster {
            self.endpoints
                .update(&address, |it| it.role = Role::WrongCluster);
            self.failover.has_met_wrong_cluster = true;
        }

        // Suspect connections take turns. Check: `calls_use_whichever_open_connection_recovers`.
        self.open[index..].rotate_left(1);
    }

    fn remove(&mut self, index: usize, closure: Closure) {
        let closed = self.close(index, closure.explanation());
        self.endpoints.update(&closed.address, |it| {
            it.has_drained = closure == Closure::Retired;
        });
        if index == 0 {
            self.failover.left = Some(closed.address);
        }
        if self.open.is_empty() {
            // The server may have restarted. Check: `a_long_outage_does_not_delay_the_dial`.
            self.shorten_handshake_backoff();
        }
    }
}
