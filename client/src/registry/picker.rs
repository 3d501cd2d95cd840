//! Chooses an endpoint for a request, by reported failures, weights and zones. It does no I/O and reads no clock.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::endpoint::Endpoint;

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

/// The endpoints of a resolver, and what it remembers between two choices.
pub(super) struct Picker {
    zone: Option<String>,
    avoid_for: Duration,
    endpoints: Arc<[Endpoint]>,
    /// When each avoided address was last reported. It has only addresses of `endpoints`, which bounds it.
    reported: HashMap<String, Instant>,
    /// `None` after a change, until the next choice.
    candidates: Option<Candidates>,
    /// Counts the choices for `Pick::RoundRobin`.
    turn: usize,
}

/// The indexes of the endpoints to choose from. They are kept so that a choice does not visit every endpoint.
struct Candidates {
    unweighted: Vec<usize>,
    /// Each index with the sum of the weights up to and including its own.
    weighted: Vec<(usize, f64)>,
    /// The candidates change when this report expires.
    oldest_report: Option<Instant>,
}

impl Picker {
    pub(super) fn new(zone: Option<String>, avoid_for: Duration) -> Picker {
        Picker {
            zone,
            avoid_for,
            endpoints: Arc::default(),
            reported: HashMap::new(),
            candidates: None,
            // Random, so that short-lived processes do not all choose the first endpoint.
            turn: usize::from(fastrand::u16(..)),
        }
    }

    pub(super) fn endpoints(&self) -> &Arc<[Endpoint]> {
        &self.endpoints
    }

    /// Sets the endpoints, and forgets the reports of addresses that have left.
    pub(super) fn replace(&mut self, endpoints: Arc<[Endpoint]>) {
        let remaining = endpoints
            .iter()
            .filter_map(|it| self.reported.remove_entry(&it.address));
        self.reported = remaining.collect();
        self.endpoints = endpoints;
        self.candidates = None;
    }

    pub(super) fn avoid(&mut self, address: &str, now: Instant) {
        if let Some(reported) = self.reported.get_mut(address) {
            *reported = now;
        } else if self.endpoints.iter().any(|it| it.address == address) {
            self.reported.insert(address.to_owned(), now);
            self.candidates = None;
        }
    }

    /// The index of the chosen endpoint.
    pub(super) fn pick(&mut self, pick: Pick, now: Instant) -> Option<usize> {
        if self.endpoints.is_empty() {
            return None;
        }
        let avoid_for = self.avoid_for;
        let in_force = |reported: Instant| now.duration_since(reported) < avoid_for;
        let candidates = match self.candidates.take() {
            Some(candidates) if candidates.oldest_report.is_none_or(in_force) => candidates,
            _ => {
                self.reported.retain(|_, reported| in_force(*reported));
                self.find_candidates()
            }
        };
        let Candidates {
            unweighted,
            weighted,
            ..
        } = self.candidates.insert(candidates);
        let index = match pick {
            Pick::RoundRobin => {
                let turn = self.turn;
                self.turn = turn.wrapping_add(1);
                unweighted[turn % unweighted.len()]
            }
            Pick::Random => unweighted[fastrand::usize(..unweighted.len())],
            Pick::Weighted => {
                let (&(last, total), others) = weighted.split_last()?;
                let point = fastrand::f64() * total;
                let chosen = others.get(others.partition_point(|&(_, sum)| sum <= point));
                chosen.map_or(last, |&(index, _)| index)
            }
        };
        Some(index)
    }

    fn find_candidates(&self) -> Candidates {
        let all = (0..self.endpoints.len()).collect();
        let usable = self.prefer(all, |it| !self.reported.contains_key(&it.address));
        let in_zone = |it: &Endpoint| self.zone.is_none() || it.zone() == self.zone.as_deref();
        let weighted = self.prefer(self.prefer(usable.clone(), |it| it.weight() > 0.0), in_zone);
        // Weights count relative to the largest, so that their sum is finite. If all are 0, they count as equal.
        let weight = |index: usize| self.endpoints[index].weight();
        let largest = weighted
            .iter()
            .map(|&index| weight(index))
            .fold(0.0, f64::max);
        let sums = weighted.into_iter().scan(0.0, |sum, index| {
            *sum += if largest > 0.0 {
                weight(index) / largest
            } else {
                1.0
            };
            Some((index, *sum))
        });
        Candidates {
            weighted: sums.collect(),
            unweighted: self.prefer(usable, in_zone),
            oldest_report: self.reported.values().min().copied(),
        }
    }

    /// Keeps the endpoints that are `preferred`, or all if none is.
    fn prefer(&self, mut indexes: Vec<usize>, preferred: impl Fn(&Endpoint) -> bool) -> Vec<usize> {
        let preferred = |index: &usize| preferred(&self.endpoints[*index]);
        if indexes.iter().any(preferred) {
            indexes.retain(preferred);
        }
        indexes
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use serde_json::{Value, json};

    use super::*;

    const AVOID_FOR: Duration = Duration::from_secs(10);
    const PICKS: [Pick; 3] = [Pick::RoundRobin, Pick::Random, Pick::Weighted];

    /// The endpoints `a`, `b` and so on, with this metadata.
    fn endpoints(metadata: &[Value]) -> Arc<[Endpoint]> {
        let endpoint = |(address, metadata): (char, &Value)| Endpoint {
            address: address.to_string(),
            metadata: metadata.clone(),
        };
        ('a'..).zip(metadata).map(endpoint).collect()
    }

    fn picker(zone: Option<&str>, metadata: &[Value]) -> Picker {
        fastrand::seed(1);
        let mut picker = Picker::new(zone.map(str::to_owned), AVOID_FOR);
        picker.replace(endpoints(metadata));
        picker
    }

    /// The addresses of 1,000 choices.
    fn choices(picker: &mut Picker, pick: Pick, now: Instant) -> Vec<String> {
        let choice = |_| {
            let index = picker.pick(pick, now).expect("there are endpoints");
            picker.endpoints[index].address.clone()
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
    fn only_reports_of_current_addresses_are_kept() {
        let mut picker = picker(None, &[Value::Null, Value::Null]);
        for address in ["a", "b", "unknown"] {
            picker.avoid(address, Instant::now());
        }
        assert_eq!(picker.reported.len(), 2);
        picker.replace(endpoints(&[Value::Null]));
        assert_eq!(Vec::from_iter(picker.reported.keys()), ["a"]);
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
