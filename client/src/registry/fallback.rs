//! The endpoints to use while a service has none, shortly after a reader's own disconnection.
//!
//! An outage that cut off the reader may also have cut off the service. Its leases have then
//! expired, and the reader sees those deletions before the service has registered again. Resolvers,
//! DNS and xDS share this rule. It does no I/O and reads no clock.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use crate::lease::session_source::DEFAULT_TTL;

/// How long a fallback lasts. A dead process stays in the registry for as long by default.
const PERIOD: Duration = DEFAULT_TTL;

/// The endpoints `T` that may only have lost their lease, by their service `S`.
///
/// Times count only while the reader is connected. A second outage therefore does not end a
/// fallback, and a flapping connection does not prolong it.
#[derive(Debug)]
pub struct Fallback<S, T> {
    /// `None` while the reader is disconnected.
    connected_at: Option<Instant>,
    /// The total length of the earlier connections.
    connected_before: Duration,
    /// The end of the period after the last disconnection.
    period_end: Duration,
    /// The earliest end among `services`.
    first_end: Option<Duration>,
    services: BTreeMap<S, BTreeMap<String, Address<T>>>,
}

#[derive(Debug)]
struct Address<T> {
    end: Duration,
    /// `None` if the address was written since the disconnection, so that its state is known.
    endpoint: Option<T>,
}

impl<S: Clone + Ord, T> Fallback<S, T> {
    /// For a reader that has not been disconnected.
    pub fn new(now: Instant) -> Self {
        Fallback {
            connected_at: Some(now),
            connected_before: Duration::ZERO,
            period_end: Duration::ZERO,
            first_end: None,
            services: BTreeMap::new(),
        }
    }

    /// Records the state of the reader's watch. Repeating a state has no effect.
    pub fn set_connected(&mut self, is_connected: bool, now: Instant) {
        if is_connected {
            self.connected_at.get_or_insert(now);
        } else if let Some(since) = self.connected_at.take() {
            self.connected_before += now - since;
            self.period_end = self.connected_before + PERIOD;
            for addresses in self.services.values_mut() {
                addresses.retain(|_, it| it.endpoint.is_some());
            }
        }
    }

    /// Whether writes and deletions have any effect.
    pub fn is_recording(&self, now: Instant) -> bool {
        self.connected_time(now) < self.period_end
    }

    /// A key of the address was written: it is healthy again, failing or in maintenance.
    pub fn written(&mut self, service: &S, address: &str, now: Instant) {
        if let Some(known) = self.record(service, address, None, now) {
            known.endpoint = None;
        }
    }

    /// A healthy key that had a lease was deleted.
    pub fn deleted(&mut self, service: &S, address: &str, endpoint: T, now: Instant) {
        self.record(service, address, Some(endpoint), now);
    }

    /// The services that may have endpoints here.
    pub fn services(&self) -> impl Iterator<Item = &S> {
        self.services.keys()
    }

    /// What to use if the service has no healthy endpoint, as of the last [`Fallback::expire`].
    pub fn endpoints(&self, service: &S) -> impl Iterator<Item = &T> {
        let addresses = self.services.get(service).into_iter().flatten();
        addresses.filter_map(|(_, it)| it.endpoint.as_ref())
    }

    /// When to call [`Fallback::expire`].
    pub fn next_expiry(&self) -> Option<Instant> {
        Some(self.connected_at? + self.first_end?.saturating_sub(self.connected_before))
    }

    /// Drops the endpoints whose period has ended, and returns their services.
    pub fn expire(&mut self, now: Instant) -> Vec<S> {
        let (time, mut changed) = (self.connected_time(now), Vec::new());
        if self.first_end.is_none_or(|end| time < end) {
            return changed;
        }
        self.services.retain(|service, addresses| {
            let is_dropped = |it: &Address<T>| it.end <= time && it.endpoint.is_some();
            changed.extend(addresses.values().any(is_dropped).then(|| service.clone()));
            addresses.retain(|_, it| time < it.end);
            !addresses.is_empty()
        });
        self.first_end = self.services.values().flatten().map(|(_, it)| it.end).min();
        changed
    }

    /// Adds an address unless it is known.
    fn record(
        &mut self,
        service: &S,
        address: &str,
        endpoint: Option<T>,
        now: Instant,
    ) -> Option<&mut Address<T>> {
        let end = self.is_recording(now).then_some(self.period_end)?;
        self.first_end.get_or_insert(end);
        let addresses = self.services.entry(service.clone()).or_default();
        Some(
            addresses
                .entry(address.to_owned())
                .or_insert(Address { end, endpoint }),
        )
    }

    fn connected_time(&self, now: Instant) -> Duration {
        self.connected_before
            + self
                .connected_at
                .map_or(Duration::ZERO, |since| now - since)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_unexplained_deletion_soon_after_a_disconnection_counts() {
        // A number lets that many seconds pass.
        for (script, is_kept) in [
            ("delete", false),
            ("down 60 up delete 9", true),
            ("down 60 up delete 10", false),
            ("down up 9 delete", true),
            ("down up 10 delete", false),
            ("down up delete write", false),
            ("down up write delete", false),
            ("down up write down up delete", true),
            ("down up delete 5 down 60 down up 4", true),
            ("down up delete 5 down up 5", false),
            ("down up delete 10 down", false),
        ] {
            let mut now = Instant::now();
            let mut fallback = Fallback::new(now);
            for step in script.split(' ') {
                match step {
                    "up" | "down" => fallback.set_connected(step == "up", now),
                    "write" => fallback.written(&"api", "a:1", now),
                    "delete" => fallback.deleted(&"api", "a:1", (), now),
                    secs => now += Duration::from_secs(secs.parse().expect("a number")),
                }
            }
            fallback.expire(now);
            assert_eq!(fallback.endpoints(&"api").count() == 1, is_kept, "{script}");
        }
    }
}
