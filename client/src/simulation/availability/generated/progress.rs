//! The bound on progress. While a member with a quorum is reachable, the client *notices* a failure
//! within a fixed time, and then makes an attempt after each *pause* at the latest.
//!
//! So an attempt that meets a member which does not serve, a *miss*, starts the time again. Each
//! address excuses only one miss, unless chance could have led to a member that serves.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;

use super::super::deployment::{Address, Contact, ContactKind, Deployment, Route};
use super::STEP;
use super::faults::Change;
use super::workload::{Waiter, Workload};
use crate::simulation::secs;

/// The time in which calls and watches notice that their connection is silent.
const NOTICE: Duration = Duration::from_secs(10);
/// The same for a watch after a slow renewal, which an earlier fault may have caused.
const SLOW_NOTICE: Duration = Duration::from_secs(14);
/// It doubles with each further handshake of an outage.
const FIRST_PAUSE: Duration = Duration::from_secs(2);
const MAX_PAUSE: Duration = Duration::from_secs(16);
/// Those of a lookup, a handshake, a login and a request.
const ROUND_TRIPS: u32 = 8;
/// The client is more patient for this long after a failover.
const FAILOVER_WINDOW: Duration = Duration::from_secs(15);

pub(super) struct Progress<'a> {
    deployment: &'a Deployment,
    serving: Vec<Address>,
    /// The misses since `serving` has changed.
    excused: BTreeSet<(Address, Option<usize>)>,
    last_fault: Instant,
    last_silent_miss: Instant,
    /// It is also the last time at which `serving` changed or was empty.
    last_miss: Instant,
    outage: Option<Outage>,
}

/// A period of faults and long waits without a gap of [`FAILOVER_WINDOW`].
struct Outage {
    latest: Instant,
    faults: u32,
    handshakes: u32,
    slowest_handshake: Duration,
}

impl<'a> Progress<'a> {
    pub(super) fn new(deployment: &'a Deployment) -> Progress<'a> {
        let now = Instant::now();
        Progress {
            deployment,
            serving: Vec::new(),
            excused: BTreeSet::new(),
            last_fault: now,
            last_silent_miss: now,
            last_miss: now,
            outage: None,
        }
    }

    /// Follows the deployment into its next step.
    pub(super) fn follow(&mut self, change: Change) {
        let (now, serving) = (Instant::now(), self.deployment.serving_addresses());
        self.outage.take_if(|it| now > it.latest + FAILOVER_WINDOW);
        if change == Change::FaultBegan {
            self.last_fault = now;
            self.continue_outage().faults += 1;
        }
        if change != Change::None || serving != self.serving || serving.is_empty() {
            self.continue_outage();
            self.excused.clear();
            self.last_miss = now;
        }
        self.serving = serving;

        let delay = self.deployment.state.borrow().handshake_delay;
        if !delay.is_zero() {
            self.continue_outage().slowest_handshake = delay;
        }
    }

    pub(super) fn record(&mut self, contact: &Contact) {
        let Contact {
            time,
            kind,
            address,
            member,
        } = *contact;
        match (kind, &mut self.outage) {
            (ContactKind::Handshake, Some(outage)) => outage.handshakes += 1,
            (ContactKind::MissedDial | ContactKind::Miss | ContactKind::SilentMiss, _) => {
                // Only a gRPC proxy chooses anew for each request.
                let is_choice = kind == ContactKind::MissedDial
                    || self.deployment.routes[address.endpoint] == Route::GrpcProxy;
                let is_bad_luck = is_choice && self.serving.contains(&address);
                if self.excused.insert((address, member)) || is_bad_luck {
                    self.last_miss = time;
                    if kind == ContactKind::SilentMiss {
                        self.last_silent_miss = time;
                    }
                }
            }
            _ => {}
        }
    }

    pub(super) fn check(&mut self, workload: &Workload) -> Result<(), String> {
        for (waiter, since) in workload.waits() {
            if since.elapsed() > secs(1) {
                self.continue_outage();
            }
            if Instant::now() > self.deadline(waiter, since) {
                let (waited, serving) = (since.elapsed(), &self.serving);
                return Err(format!(
                    "{waiter:?} has waited for {waited:.1?}; these serve: {serving:?}"
                ));
            }
        }

        let failed_call = workload.failed_call.lock().take();
        match failed_call.is_some_and(|start| start > self.deadline(Waiter::Call, self.last_fault))
        {
            true => Err("a call has failed long after the last fault".to_owned()),
            false => Ok(()),
        }
    }

    /// When a waiter must have been served.
    fn deadline(&self, waiter: Waiter, since: Instant) -> Instant {
        let (faults, handshakes, slowest_handshake) = match &self.outage {
            Some(it) => (it.faults, it.handshakes, it.slowest_handshake),
            None => (0, 0, Duration::ZERO),
        };
        let failed = since.max(self.last_fault);
        let noticed = match waiter {
            // A member without a leader does not refuse a renewal, so each miss is silent.
            Waiter::Renewal { ttl } if faults > 1 => failed.max(self.last_miss) + ttl * 36 / 100,
            Waiter::Renewal { ttl } => failed.max(self.last_miss) + ttl * 15 / 100,
            Waiter::Watch if faults > 1 => failed.max(self.last_silent_miss) + SLOW_NOTICE,
            Waiter::Watch | Waiter::Call => failed.max(self.last_silent_miss) + NOTICE,
        };
        let pause = FIRST_PAUSE * (1 << handshakes.saturating_sub(1).min(8));
        let attempt = self.deployment.round_trip * ROUND_TRIPS + slowest_handshake;
        noticed.max(self.last_miss) + pause.min(MAX_PAUSE) + attempt + STEP
    }

    fn continue_outage(&mut self) -> &mut Outage {
        let now = Instant::now();
        let outage = self.outage.get_or_insert(Outage {
            latest: now,
            faults: 0,
            handshakes: 0,
            slowest_handshake: Duration::ZERO,
        });
        outage.latest = now;
        outage
    }
}
