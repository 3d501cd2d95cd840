//! Chooses an endpoint for a request, by reported failures, weights and zones. It does no I/O and
//! reads no clock. A choice, a report and the change of one endpoint each take logarithmic time.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Bound::{Excluded, Unbounded};
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;

use super::endpoint::Endpoint;
use super::weighted_set::WeightedSet;

/// How to choose an endpoint.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Pick {
    /// Each endpoint in turn, in key order, beginning with a random one.
    #[default]
    RoundRobin,
    /// A random endpoint, each with the same probability.
    Random,
    /// A random endpoint, with a probability in proportion to its [weight](Endpoint::weight).
    Weighted,
}

/// The addresses of a resolver, and what it remembers between two choices.
pub(super) struct Picker {
    zone: Option<String>,
    avoid_for: Duration,
    candidates: HashMap<String, Candidate>,
    /// The avoided addresses, by the time of their last report.
    reports: BTreeSet<(Instant, String)>,
    /// The keys of the candidates, once for each kind of [`Pick`].
    ordered: BTreeMap<Rank, BTreeSet<Bytes>>,
    uniform: BTreeMap<Rank, WeightedSet>,
    weighted: BTreeMap<Rank, WeightedSet>,
    /// The last choice of `Pick::RoundRobin`.
    turn: Option<Bytes>,
}

struct Candidate {
    key: Bytes,
    weight: f64,
    is_remote: bool,
    reported: Option<Instant>,
}

/// A choice considers only the candidates of the lowest rank.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    is_reported: bool,
    is_weightless: bool,
    is_remote: bool,
}

impl Picker {
    pub(super) fn new(zone: Option<String>, avoid_for: Duration) -> Picker {
        Picker {
            zone,
            avoid_for,
            candidates: HashMap::new(),
            reports: BTreeSet::new(),
            ordered: BTreeMap::new(),
            uniform: BTreeMap::new(),
            weighted: BTreeMap::new(),
            turn: None,
        }
    }

    /// Adds or replaces the endpoint of an address, which keeps its report. No other address may
    /// have this `key`.
    pub(super) fn set(&mut self, key: Bytes, endpoint: &Endpoint) {
        let candidate = Candidate {
            key,
            weight: endpoint.weight(),
            is_remote: self.zone.is_some() && endpoint.zone() != self.zone.as_deref(),
            reported: self.take(&endpoint.address).and_then(|it| it.reported),
        };
        self.add(&endpoint.address, candidate);
    }

    /// Removes an address and forgets its report.
    pub(super) fn remove(&mut self, address: &str) {
        self.take(address);
    }

    pub(super) fn avoid(&mut self, address: &str, now: Instant) {
        self.set_reported(address, Some(now));
    }

    /// Like [`Picker::avoid`], unless more than half of the addresses would then be avoided.
    pub(super) fn avoid_up_to_half(&mut self, address: &str, now: Instant) {
        self.expire_reports(now);
        if self.reports.len() < self.candidates.len() / 2 {
            self.avoid(address, now);
        }
    }

    /// The key of the chosen endpoint.
    pub(super) fn pick(&mut self, pick: Pick, now: Instant) -> Option<&Bytes> {
        self.expire_reports(now);
        let random = || self.uniform.values().find_map(WeightedSet::draw);
        match pick {
            Pick::Random => random(),
            Pick::Weighted => self.weighted.values().find_map(WeightedSet::draw),
            Pick::RoundRobin => {
                let keys = self.ordered.values().find(|keys| !keys.is_empty())?;
                let next = match &self.turn {
                    Some(last) => keys
                        .range::<Bytes, _>((Excluded(last), Unbounded))
                        .next()
                        .or(keys.first()),
                    // Short-lived processes must not all choose the first endpoint.
                    None => random(),
                };
                self.turn = next.cloned();
                next
            }
        }
    }

    fn expire_reports(&mut self, now: Instant) {
        while let Some((reported, address)) = self.reports.first()
            && now.duration_since(*reported) >= self.avoid_for
        {
            self.set_reported(&address.clone(), None);
        }
    }

    fn set_reported(&mut self, address: &str, reported: Option<Instant>) {
        if let Some(candidate) = self.take(address) {
            self.add(
                address,
                Candidate {
                    reported,
                    ..candidate
                },
            );
        }
    }

    fn add(&mut self, address: &str, candidate: Candidate) {
        let (key, [rank, by_weight]) = (&candidate.key, candidate.ranks());
        self.ordered.entry(rank).or_default().insert(key.clone());
        self.uniform
            .entry(rank)
            .or_default()
            .insert(key.clone(), 1.0);
        self.weighted
            .entry(by_weight)
            .or_default()
            .insert(key.clone(), candidate.weight);
        if let Some(reported) = candidate.reported {
            self.reports.insert((reported, address.to_owned()));
        }
        self.candidates.insert(address.to_owned(), candidate);
    }

    fn take(&mut self, address: &str) -> Option<Candidate> {
        let (address, candidate) = self.candidates.remove_entry(address)?;
        let (key, [rank, by_weight]) = (&candidate.key, candidate.ranks());
        self.ordered.entry(rank).or_default().remove(key);
        self.uniform.entry(rank).or_default().remove(key);
        self.weighted.entry(by_weight).or_default().remove(key);
        if let Some(reported) = candidate.reported {
            self.reports.remove(&(reported, address));
        }
        Some(candidate)
    }
}

impl Candidate {
    /// Its rank where weights do not count, and where they do.
    fn ranks(&self) -> [Rank; 2] {
        [false, self.weight == 0.0].map(|is_weightless| Rank {
            is_reported: self.reported.is_some(),
            is_weightless,
            is_remote: self.is_remote,
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const AVOID_FOR: Duration = Duration::from_secs(10);
    const PICKS: [Pick; 3] = [Pick::RoundRobin, Pick::Random, Pick::Weighted];

    /// The endpoints `a`, `b` and so on, with this metadata.
    fn picker(zone: Option<&str>, metadata: &[Value]) -> Picker {
        fastrand::seed(1);
        let mut picker = Picker::new(zone.map(str::to_owned), AVOID_FOR);
        for (address, metadata) in ('a'..).map(String::from).zip(metadata.to_vec()) {
            picker.set(address.clone().into(), &Endpoint { address, metadata });
        }
        picker
    }

    /// The addresses of 1,000 choices.
    fn choices(picker: &mut Picker, pick: Pick, now: Instant) -> Vec<String> {
        let choice = |_| {
            let key = picker.pick(pick, now).expect("there are endpoints");
            String::from_utf8_lossy(key).into_owned()
        };
        (0..1000).map(choice).collect()
    }

    fn chosen(picker: &mut Picker, pick: Pick, now: Instant) -> String {
        BTreeSet::from_iter(choices(picker, pick, now))
            .into_iter()
            .collect()
    }

    #[test]
    fn a_reported_address_is_avoided_for_a_while_unless_all_are() {
        for pick in PICKS {
            let mut picker = picker(None, &[Value::Null, Value::Null]);
            let start = Instant::now();
            assert_eq!(chosen(&mut picker, pick, start), "ab");
            picker.avoid("a", start);
            assert_eq!(chosen(&mut picker, pick, start), "b");
            picker.avoid("b", start + AVOID_FOR / 2);
            assert_eq!(chosen(&mut picker, pick, start + AVOID_FOR / 2), "ab");
            assert_eq!(chosen(&mut picker, pick, start + AVOID_FOR), "a");
            picker.avoid("b", start + AVOID_FOR);
            assert_eq!(chosen(&mut picker, pick, start + AVOID_FOR * 3 / 2), "a");
            assert_eq!(chosen(&mut picker, pick, start + AVOID_FOR * 2), "ab");
        }
    }

    #[test]
    fn timeouts_exclude_at_most_half_of_the_addresses() {
        for (count, left) in [(2, "b"), (3, "bc"), (4, "cd"), (5, "cde")] {
            let mut picker = picker(None, &vec![Value::Null; count]);
            let start = Instant::now();
            for now in [start, start + AVOID_FOR] {
                for address in ["a", "a", "b", "c"] {
                    picker.avoid_up_to_half(address, now);
                }
                assert_eq!(chosen(&mut picker, Pick::RoundRobin, now), left);
            }
        }
    }

    #[test]
    fn only_reports_of_current_addresses_are_kept() {
        let mut picker = picker(None, &[Value::Null, Value::Null]);
        for address in ["a", "b", "unknown"] {
            picker.avoid(address, Instant::now());
        }
        assert_eq!(picker.reports.len(), 2);
        picker.remove("b");
        assert_eq!(Vec::from_iter(picker.reports.iter().map(|it| &it.1)), ["a"]);
    }

    #[test]
    fn the_zone_is_preferred_while_it_has_a_usable_endpoint() {
        let zones = [json!({"zone": "x"}), json!({"zone": "y"}), Value::Null];
        for pick in PICKS {
            let now = Instant::now();
            assert_eq!(chosen(&mut picker(None, &zones), pick, now), "abc");
            assert_eq!(chosen(&mut picker(Some("z"), &zones), pick, now), "abc");
            let mut picker = picker(Some("x"), &zones);
            assert_eq!(chosen(&mut picker, pick, now), "a");
            picker.avoid("a", now);
            assert_eq!(chosen(&mut picker, pick, now), "bc");
        }
    }

    #[test]
    fn weights_decide_the_shares() {
        for (first, second, per_thousand) in [
            (json!(3), json!(1), 700..=800),
            (json!(0.25), Value::Null, 150..=250),
            (json!(0), json!(1), 0..=0),
            (json!(1), json!(0), 1000..=1000),
            (json!(0), json!(0), 450..=550),
            (json!(-5), json!("9"), 450..=550),
            (json!(f64::MAX), json!(f64::MAX), 450..=550),
        ] {
            let weights = [json!({"weight": first}), json!({"weight": second})];
            let choices = choices(&mut picker(None, &weights), Pick::Weighted, Instant::now());
            let count = choices.iter().filter(|address| *address == "a").count();
            assert!(per_thousand.contains(&count), "{weights:?}: {count}");
        }
    }
}
