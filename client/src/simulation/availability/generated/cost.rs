//! The bound on cost. The start and the end of a fault may each cause a burst of dials, handshakes and
//! probes. Apart from those, each has a rate that holds whatever happens.

use tokio::time::Instant;

use super::super::deployment::{Contact, ContactKind, Deployment};
use super::faults::Change;

pub(super) struct Cost([Budget; 3]);

/// A token bucket.
struct Budget {
    kind: ContactKind,
    burst: f64,
    per_second: f64,
    left: f64,
    updated: Instant,
}

impl Cost {
    pub(super) fn new(deployment: &Deployment) -> Cost {
        let state = deployment.state.borrow();
        let addresses = deployment
            .routes
            .iter()
            .flat_map(|it| state.ports(*it))
            .count() as f64;
        Cost([
            Budget::new(ContactKind::Dial, 10.0 * addresses, 4.0 * addresses),
            Budget::new(ContactKind::Handshake, addresses + 5.0, 1.0 / 8.0),
            Budget::new(ContactKind::Probe, 6.0, 1.0),
        ])
    }

    pub(super) fn follow(&mut self, change: Change) {
        if change != Change::None {
            self.0.iter_mut().for_each(|it| it.left = it.burst);
        }
    }

    pub(super) fn charge(&mut self, contact: &Contact) -> Result<(), String> {
        let budget = self.0.iter_mut().find(|it| it.kind == contact.kind);
        budget.map_or(Ok(()), |it| it.spend(contact.time))
    }
}

impl Budget {
    fn new(kind: ContactKind, burst: f64, per_second: f64) -> Budget {
        Budget {
            kind,
            burst,
            per_second,
            left: burst,
            updated: Instant::now(),
        }
    }

    fn spend(&mut self, time: Instant) -> Result<(), String> {
        let Budget {
            kind,
            burst,
            per_second,
            ..
        } = *self;
        let earned = (time - self.updated).as_secs_f64() * per_second;
        (self.left, self.updated) = ((self.left + earned).min(burst) - 1.0, time);
        match self.left < 0.0 {
            true => Err(format!(
                "{kind:?} exceeds a burst of {burst} and {per_second} per second"
            )),
            false => Ok(()),
        }
    }
}
