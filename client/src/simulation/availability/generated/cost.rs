//! The bound on cost. The start and the end of a fault may each cause a burst of dials, handshakes and
//! probes. Apart from those, each has a rate that holds whatever happens.

use tokio::time::Instant;

use super::super::deployment::{Contact, ContactKind, Deployment, Route};
use super::faults::Change;

pub(super) struct Cost<'a> {
    deployment: &'a Deployment,
    budgets: [Budget; 3],
}

/// A token bucket.
struct Budget {
    kind: ContactKind,
    burst: f64,
    per_second: f64,
    left: f64,
    updated: Instant,
}

impl<'a> Cost<'a> {
    pub(super) fn new(deployment: &'a Deployment) -> Cost<'a> {
        let state = deployment.state.borrow();
        let addresses = deployment
            .routes
            .iter()
            .flat_map(|it| state.ports(*it))
            .count() as f64;
        let budgets = [
            Budget::new(ContactKind::Dial, 10.0 * addresses, 4.0 * addresses),
            Budget::new(ContactKind::Handshake, addresses + 6.0, 1.0 / 7.0),
            Budget::new(ContactKind::Probe, 6.0, 1.0),
        ];
        Cost {
            deployment,
            budgets,
        }
    }

    pub(super) fn follow(&mut self, change: Change) {
        if change != Change::None {
            self.refill();
        }
    }

    pub(super) fn charge(&mut self, contact: &Contact) -> Result<(), String> {
        // A gRPC proxy can give any call to a failed member. To the client, each is a new fault.
        let is_miss = matches!(contact.kind, ContactKind::Miss | ContactKind::SilentMiss);
        if is_miss
            && self.deployment.routes[contact.address.endpoint] == Route::GrpcProxy
            && self
                .deployment
                .serving_addresses()
                .contains(&contact.address)
        {
            self.refill();
        }

        let budget = self.budgets.iter_mut().find(|it| it.kind == contact.kind);
        budget.map_or(Ok(()), |it| it.spend(contact.time))
    }

    fn refill(&mut self) {
        self.budgets.iter_mut().for_each(|it| it.left = it.burst);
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
