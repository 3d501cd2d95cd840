//! Decides where and when to dial. It does no I/O and reads no clock.
//!
//! The client stays with one endpoint until that fails. It then tries the others in random order,
//! each once: a *round*. Only a complete round is followed by a pause, which doubles with each
//! round. A lease that waits for its renewal shortens the pauses to fit its remaining time.
//!
//! Once a host name has been looked up, each of its addresses is an endpoint here, because each may
//! be another member.

use std::net::SocketAddr;
use std::time::Duration;

use tokio::time::Instant;

use crate::backoff::ATTEMPTS;
use crate::channel::endpoint::address::Address;

/// How long an urgent attempt runs at least before another one starts alongside it. RFC 8305
/// recommends this delay.
pub(crate) const HEDGE_DELAY: Duration = Duration::from_millis(250);

/// How long a GOAWAY does not lead to an endpoint that has left a dial unanswered. Proxies send
/// one every few seconds under load, and each would stall the calls for a dial timeout.
const SILENCE_MEMORY: Duration = Duration::from_secs(60);

/// How long to wait for one attempt when `remaining` is left for all of them. A lease with the
/// default TTL gets about ten attempts, and the early ones are long enough for a busy server.
pub(crate) fn attempt_budget(remaining: Duration) -> Duration {
    (remaining / 5).max(HEDGE_DELAY)
}

/// The endpoints, and what is known about each.
#[derive(Default)]
pub(super) struct Policy {
    /// The addresses of one name are adjacent.
    endpoints: Vec<Endpoint>,
    /// The endpoint that is in use or being dialled.
    current: Option<Address>,
    /// The address family to try first: the resolver's choice, then the one that has worked or has
    /// not just failed.
    prefers_ipv4: Option<bool>,
    /// Counts all failures.
    failures: u64,
    /// Complete rounds since an endpoint last worked.
    rounds: u32,
    paused_until: Option<Instant>,
    /// When the first lease that waits for a connection is lost.
    needed_by: Option<Instant>,
}

struct Endpoint {
    address: Address,
    /// It has failed in this round.
    tried: bool,
    /// The number of its last failure since an endpoint worked. Later rounds thus repeat the order
    /// of the first, and callers can rely on N attempts in a row to reach N endpoints.
    last_failure: Option<u64>,
    /// Why its last dial failed, since the client last connected to any endpoint.
    unreachable: Option<Unreachable>,
    /// Nothing listened there at some time since then.
    has_refused: bool,
    /// It has refused a call that only a primary serves.
    not_primary: bool,
    /// When a dial last failed without a refusal, unless one has succeeded since.
    silent_at: Option<Instant>,
}

impl Endpoint {
    fn new(address: Address) -> Endpoint {
        Endpoint {
            address,
            tried: false,
            last_failure: None,
            unreachable: None,
            has_refused: false,
            not_primary: false,
            silent_at: None,
        }
    }
}

/// Why a dial failed, ordered by how far it got.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Unreachable {
    NoRoute,
    /// Nothing listens there.
    Refused,
    Handshake,
}

/// What to do for a connection.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Next {
    Dial(Address),
    WaitUntil(Instant),
    /// There are no endpoints, because DNS has not responded yet.
    Resolve,
}

impl Policy {
    /// Replaces the endpoints. What is known about those that remain is kept.
    pub(super) fn replace(&mut self, addresses: Vec<Address>) {
        let mut before = std::mem::take(&mut self.endpoints);
        for address in addresses {
            if self.contains(&address) {
                continue;
            }
            let known = before.extract_if(.., |it| it.address.is_same_endpoint(&address));
            self.endpoints.extend(known);
            if !self.contains(&address) {
                self.endpoints.push(Endpoint::new(address));
            }
        }
        self.current = self.current.take().filter(|it| self.contains(it));
    }

    /// Replaces the addresses of `endpoint`, and chooses one of them. `None` if it has none, or was
    /// removed.
    pub(super) fn resolved(&mut self, endpoint: &Address, found: &[SocketAddr]) -> Option<Address> {
        self.prefers_ipv4.get_or_insert(found.first()?.is_ipv4());
        let first = self
            .addresses()
            .position(|it| it.is_same_endpoint(endpoint))?;
        let is_gone = |it: &mut Endpoint| {
            it.address.is_same_endpoint(endpoint)
                && it.address.resolved.is_none_or(|it| !found.contains(&it))
        };
        let mut gone = Vec::from_iter(self.endpoints.extract_if(.., is_gone));
        for address in found.iter().map(|it| endpoint.at(*it)) {
            if !self.addresses().any(|known| *known == address) {
                // It inherits the failures of the one that it replaces, so that rounds end however
                // often DNS changes.
                let added = match gone.pop() {
                    Some(replaced) => Endpoint {
                        address,
                        ..replaced
                    },
                    None => Endpoint::new(address),
                };
                self.endpoints.insert(first, added);
            }
        }

        if self.addresses().any(|known| known == endpoint) {
            return Some(endpoint.clone());
        }
        self.current = self.best(self.with_name_of(endpoint));
        self.current.clone()
    }

    /// The endpoints as the user wrote them.
    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        let names = self
            .endpoints
            .chunk_by(|a, b| a.address.is_same_endpoint(&b.address));
        names.map(|it| it[0].address.name())
    }

    pub(super) fn addresses(&self) -> impl ExactSizeIterator<Item = &Address> {
        self.endpoints.iter().map(|endpoint| &endpoint.address)
    }

    pub(super) fn contains(&self, address: &Address) -> bool {
        self.with_name_of(address).next().is_some()
    }

    /// Chooses the endpoint to dial. The choice holds until that endpoint fails.
    pub(super) fn next(&mut self, now: Instant) -> Next {
        if let Some(until) = self.pause_end(now) {
            return Next::WaitUntil(until);
        }
        if self.current.is_none() {
            self.current = self.best(self.endpoints.iter());
        }
        self.current.clone().map_or(Next::Resolve, Next::Dial)
    }

    fn best<'a>(&self, candidates: impl Iterator<Item = &'a Endpoint>) -> Option<Address> {
        let best = candidates.min_by_key(|it| {
            // Another address of a name that has failed a call probably leads to the same member.
            let reached = self
                .with_name_of(&it.address)
                .filter(|it| it.unreachable.is_none());
            let name_failure = reached.filter_map(|it| it.last_failure).max();
            let is_other_family =
                is_ipv4(&it.address).is_some_and(|it| Some(it) != self.prefers_ipv4);
            (
                it.last_failure,
                name_failure,
                it.not_primary,
                is_other_family,
                fastrand::u32(..),
            )
        });
        best.map(|endpoint| endpoint.address.clone())
    }

    /// Whether the name of `address` has another address that is untried in this round.
    pub(super) fn has_alternative(&self, address: &Address) -> bool {
        self.with_name_of(address)
            .any(|it| !it.tried && it.address != *address)
    }

    pub(super) fn has_refused(&self, address: &Address) -> bool {
        self.refusing().any(|it| it == address)
    }

    /// The addresses that have refused a dial since the client last connected.
    pub(super) fn refusing(&self) -> impl Iterator<Item = &Address> {
        let refusing = self.endpoints.iter().filter(|it| it.has_refused);
        refusing.map(|it| &it.address)
    }

    /// A dial has succeeded, even if the policy had already moved on.
    pub(super) fn connected(&mut self, address: &Address) {
        (self.current, self.paused_until) = (Some(address.clone()), None);
        self.update(address, |it| it.silent_at = None);
        self.prefers_ipv4 = is_ipv4(address).or(self.prefers_ipv4);
        for endpoint in &mut self.endpoints {
            (endpoint.unreachable, endpoint.has_refused) = (None, false);
        }
    }

    /// The endpoint has served the client, so earlier failures no longer count.
    pub(super) fn worked(&mut self, address: &Address) {
        self.rounds = 0;
        for endpoint in &mut self.endpoints {
            (endpoint.tried, endpoint.last_failure) = (false, None);
            endpoint.not_primary &= endpoint.address != *address;
        }
    }

    /// The endpoint has worked, and sent GOAWAY. The others come first, except for standbys and
    /// silent ones.
    pub(super) fn sent_away(&mut self, address: &Address, now: Instant) {
        if self.current.take_if(|it| it == address).is_none() {
            return;
        }
        self.worked(address);
        self.failures += 2;
        for it in &mut self.endpoints {
            if it.address == *address {
                it.last_failure = Some(self.failures - 1);
            } else if it.not_primary || it.silent_at.is_some_and(|at| now < at + SILENCE_MEMORY) {
                it.last_failure = Some(self.failures);
            }
        }
    }

    pub(super) fn reset_backoff(&mut self) {
        (self.rounds, self.paused_until) = (0, None);
    }

    /// Tries this endpoint after the others from now on.
    pub(super) fn mark_not_primary(&mut self, address: &Address) {
        self.update(address, |endpoint| endpoint.not_primary = true);
    }

    /// Returns whether the failure explains the endpoint's, because no other address of its name
    /// has got further.
    pub(super) fn mark_unreachable(&mut self, address: &Address, cause: Unreachable) -> bool {
        self.update(address, |endpoint| {
            endpoint.unreachable = Some(cause);
            endpoint.has_refused |= cause == Unreachable::Refused;
        });
        self.with_name_of(address)
            .all(|it| it.unreachable <= Some(cause))
    }

    pub(super) fn all_unreachable(&self) -> bool {
        self.endpoints.iter().all(|it| it.unreachable.is_some())
    }

    /// Like [`Policy::failed`], and the other address family comes next.
    pub(super) fn dial_failed(&mut self, address: &Address, since: Instant) {
        self.prefers_ipv4 = is_ipv4(address).map(|it| !it).or(self.prefers_ipv4);
        self.update(address, |it| {
            it.silent_at = (!it.has_refused).then_some(since)
        });
        self.failed(address, since);
    }

    /// Moves on from `address` if that is the current endpoint. A pause counts from `since`.
    pub(super) fn failed(&mut self, address: &Address, since: Instant) {
        if self.current.as_ref() != Some(address) {
            return;
        }
        self.current = None;
        self.failures += 1;
        let number = Some(self.failures);
        self.update(address, |it| (it.tried, it.last_failure) = (true, number));
        if self.endpoints.iter().all(|endpoint| endpoint.tried) {
            self.end_round(since);
        }
    }

    /// Begins a pause, after which all endpoints are tried again.
    pub(super) fn end_round(&mut self, since: Instant) {
        self.rounds = self.rounds.saturating_add(1);
        self.paused_until = Some(since + self.pause(self.rounds, since));
        for endpoint in &mut self.endpoints {
            endpoint.tried = false;
        }
    }

    /// The length of the pause after so many failures in a row.
    pub(super) fn pause(&self, failures: u32, now: Instant) -> Duration {
        let limit = self.budget(now).unwrap_or(Duration::MAX);
        ATTEMPTS.at_most(limit).after(failures)
    }

    /// When the running pause ends.
    pub(super) fn pause_end(&self, now: Instant) -> Option<Instant> {
        self.paused_until.filter(|&until| until > now)
    }

    /// A lease is lost unless it is renewed within `remaining`.
    pub(super) fn need_within(&mut self, remaining: Duration, now: Instant) {
        let remaining = remaining.min(self.remaining(now).unwrap_or(Duration::MAX));
        self.needed_by = now.checked_add(remaining);
        if let Some(until) = self.pause_end(now) {
            self.paused_until = Some(now + attempt_budget(remaining).min(until - now));
        }
    }

    /// How long one attempt may delay the next. `None` unless a lease waits.
    pub(super) fn budget(&self, now: Instant) -> Option<Duration> {
        self.remaining(now).map(attempt_budget)
    }

    pub(super) fn remaining(&self, now: Instant) -> Option<Duration> {
        self.needed_by?.checked_duration_since(now)
    }

    fn with_name_of(&self, address: &Address) -> impl Iterator<Item = &Endpoint> {
        self.endpoints
            .iter()
            .filter(|it| it.address.is_same_endpoint(address))
    }

    fn update(&mut self, address: &Address, change: impl FnOnce(&mut Endpoint)) {
        if let Some(endpoint) = self.endpoints.iter_mut().find(|it| it.address == *address) {
            change(endpoint);
        }
    }
}

fn is_ipv4(address: &Address) -> Option<bool> {
    address.resolved.map(|it| it.is_ipv4())
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    fn address(number: usize) -> Address {
        Address::parse(&format!("m{number}")).expect("it is valid")
    }

    fn policy(endpoints: usize) -> Policy {
        let mut policy = Policy::default();
        policy.replace((0..endpoints).map(address).collect());
        policy
    }

    /// Fails every dial up to the next pause. Returns the endpoints and the end of that pause.
    fn fail_round(policy: &mut Policy, now: Instant) -> (Vec<Address>, Instant) {
        let mut dialled = Vec::new();
        loop {
            match policy.next(now) {
                Next::Dial(address) => {
                    policy.dial_failed(&address, now);
                    dialled.push(address);
                }
                Next::WaitUntil(end) => return (dialled, end),
                Next::Resolve => panic!("it has endpoints"),
            }
        }
    }

    #[test]
    fn each_round_tries_every_endpoint_once_and_standbys_last() {
        let (mut policy, mut now) = (policy(6), Instant::now());
        let standbys = [0, 2, 4].map(address);
        standbys.iter().for_each(|it| policy.mark_not_primary(it));
        let mut first = None;
        for _ in 0..20 {
            let dialled;
            (dialled, now) = fail_round(&mut policy, now);
            assert_eq!(dialled.len(), 6);
            assert_eq!(dialled, *first.get_or_insert(dialled.clone()));
            assert!(policy.addresses().all(|it| dialled.contains(it)));
            assert!(dialled[3..].iter().all(|it| standbys.contains(it)));
        }
    }

    #[test]
    fn the_clients_of_a_failed_member_spread_over_the_others_however_late_they_dial() {
        let now = Instant::now();
        let chosen = (0..100).map(|_| {
            let mut policy = policy(3);
            policy.connected(&address(0));
            policy.failed(&address(0), now);
            fail_round(&mut policy, now + Duration::from_secs(60)).0[0].to_string()
        });
        let others = [1, 2].map(|number| address(number).to_string());
        assert_eq!(HashSet::from_iter(chosen), HashSet::from(others));
    }

    #[test]
    fn a_goaway_leads_to_the_others_then_back_and_last_to_a_silent_endpoint() {
        let (mut policy, now) = (policy(3), Instant::now());
        policy.dial_failed(&address(2), now);
        policy.connected(&address(0));
        policy.sent_away(&address(0), now);
        assert_eq!(fail_round(&mut policy, now).0, [1, 0, 2].map(address));
    }

    fn dual_stack() -> [SocketAddr; 4] {
        ["[::1]:1", "[::2]:1", "10.0.0.1:1", "10.0.0.2:1"]
            .map(|it| it.parse().expect("it is valid"))
    }

    #[test]
    fn the_addresses_of_a_name_are_tried_in_random_order_with_alternating_families() {
        let firsts = (0..100).filter_map(|_| {
            let mut policy = policy(1);
            policy.resolved(&address(0), &dual_stack());
            let (dialled, _) = fail_round(&mut policy, Instant::now());
            assert!(
                dialled
                    .iter()
                    .filter_map(is_ipv4)
                    .eq([false, true, false, true])
            );
            assert_eq!(policy.names().count(), 1);
            dialled[0].resolved
        });
        assert_eq!(firsts.collect::<HashSet<_>>().len(), 2);
    }

    #[test]
    fn a_refusal_at_one_address_does_not_hide_the_handshake_error_at_another() {
        let mut policy = policy(1);
        policy.resolved(&address(0), &dual_stack());
        let [ipv6, .., ipv4] = dual_stack().map(|it| address(0).at(it));
        assert!(policy.mark_unreachable(&ipv4, Unreachable::Handshake));
        assert!(!policy.mark_unreachable(&ipv6, Unreachable::Refused));
    }

    #[test]
    fn pauses_grow_until_a_lease_limits_them_or_an_endpoint_works() {
        let (mut policy, mut now) = (policy(1), Instant::now());
        for _ in 0..10 {
            now = fail_round(&mut policy, now).1;
        }
        assert!(fail_round(&mut policy, now).1 - now >= Duration::from_secs(1));

        policy.need_within(Duration::from_secs(2), now);
        for _ in 0..4 {
            let end = fail_round(&mut policy, now).1;
            assert!(end - now <= Duration::from_millis(400));
            now = end;
        }

        policy.worked(&address(0));
        assert!(fail_round(&mut policy, now).1 - now <= Duration::from_millis(25));
    }
}
