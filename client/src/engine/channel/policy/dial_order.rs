//! Decides which of the addresses that may be dialled comes first. No order excludes an address.

use tokio::time::Instant;

use super::Policy;
use super::endpoints::Endpoint;
use super::timing::SILENCE_MEMORY;
use crate::engine::channel::endpoint::address::Address;

/// What counts against dialling an address. An earlier field outweighs all later ones.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Drawbacks {
    /// Check: `a_lasting_outage_dials_the_endpoints_in_turn`.
    dialled: Dialled,
    /// Check: `a_move_gets_past_a_silent_member`.
    has_connection: bool,
    /// Checks: `frequent_goaways_do_not_each_stall`; `tried_again_and_standbys_last`.
    is_silent_or_standby: bool,
    /// This and the next alternate between IPv4 and IPv6. Check: `with_alternating_families`.
    dials_in_family: usize,
    is_other_family: bool,
    /// Check: `the_clients_of_a_failed_member_spread`.
    was_left: bool,
    /// In a rolling restart, a member that has not drained yet will make the client move again.
    /// Check: `a_rolling_restart_at_half_load`.
    may_drain_next: bool,
}

/// When an address was last dialled in this failover.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Dialled {
    Never,
    At(Instant),
}

impl Policy {
    /// The best of the allowed addresses. Chance decides between equal ones, so that clients spread
    /// over the members.
    pub(super) fn choose_address(
        &mut self,
        is_allowed: impl Fn(&Policy, &Endpoint) -> bool,
    ) -> Option<Address> {
        let mut order = Vec::from_iter(0..self.endpoints.all.len());
        self.rng.shuffle(&mut order);
        let candidates = order.iter().map(|it| &self.endpoints.all[*it]);
        let allowed = candidates.filter(|it| is_allowed(self, it));
        let best = allowed.min_by_key(|it| self.drawbacks(it));
        best.map(|it| it.address.clone())
    }

    fn drawbacks(&self, Endpoint { address, record }: &Endpoint) -> Drawbacks {
        let is_silent = self.is_before(record.unanswered.map(|it| it + SILENCE_MEMORY));
        Drawbacks {
            dialled: record
                .last_dial
                .map_or(Dialled::Never, |it| Dialled::At(it.time)),
            has_connection: self.open.iter().any(|it| it.address == *address),
            is_silent_or_standby: is_silent || record.is_wrong_cluster,
            dials_in_family: self.endpoints.dials_in_family(address),
            is_other_family: self.endpoints.is_other_family(address),
            was_left: self.failover.left.as_ref() == Some(address),
            may_drain_next: !record.has_drained,
        }
    }
}
