//! Measures what applications suffer in a situation, and what they cost the cluster. It knows no
//! timer of the client.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::super::deployment::{ContactKind, Deployment};
use super::STEP;
use super::faults::Faults;
use super::situation::Situation;
use super::workload::{Waiter, Workload};

/// A run ends once its last fault is this old, and no call or watch waits.
const AFTERMATH: Duration = Duration::from_secs(10);
/// Nothing may wait for longer than this after the aftermath.
const RECOVERY_LIMIT: Duration = Duration::from_secs(60);
/// A call or a watch that has waited for longer is stalled.
const PATIENCE: Duration = Duration::from_secs(1);

/// Less of each is better.
#[derive(Clone, Copy, Debug)]
pub(super) enum Harm {
    SessionsLost,
    /// How far leases had fallen below half their TTL when they were renewed or lost, in percent.
    LeaseUsed,
    /// The steps in which a call was stalled, although a member could have served it.
    StalledCalls,
    /// The same for a watch.
    StaleWatches,
    Handshakes,
    Dials,
}

impl Harm {
    pub(super) const ALL: [Harm; 6] = [
        Harm::SessionsLost,
        Harm::LeaseUsed,
        Harm::StalledCalls,
        Harm::StaleWatches,
        Harm::Handshakes,
        Harm::Dials,
    ];
}

/// The amount of each [`Harm`], in the order of [`Harm::ALL`].
#[derive(Default)]
pub(super) struct Score(pub [u32; Harm::ALL.len()]);

impl Score {
    /// Runs the clients of a situation until they have recovered.
    pub(super) async fn measure(situation: &Situation) -> Score {
        let (deployment, mut workloads) = (situation.deploy(), Vec::new());
        let mut faults = Faults::new(&deployment, &situation.faults);
        for _ in 0..situation.clients {
            workloads.push(Workload::start(&deployment, &situation.work));
            // The clients of a crowd do not renew in step.
            sleep(STEP).await;
        }

        let (start, end) = (Instant::now(), faults.end() + AFTERMATH);
        let (mut score, mut leases) = (Score::default(), BTreeMap::new());
        while start.elapsed() < end || workloads.iter().any(|it| it.is_stalled()) {
            assert!(
                start.elapsed() < end + RECOVERY_LIMIT,
                "a client never recovers"
            );
            faults.advance(start.elapsed());
            sleep(STEP).await;

            let can_be_served = !deployment.serving_addresses().is_empty();
            for (client, workload) in workloads.iter().enumerate() {
                workload.assert_running();
                if can_be_served {
                    score.add_waits(workload);
                }
                for (ttl, session) in workload.sessions.lock().iter() {
                    let left = session.remaining().div_duration_f64(*ttl);
                    let before = leases.insert((client, *ttl), left);
                    score.add_lease(before.unwrap_or(0.0), left);
                }
            }
        }
        score.add_contacts(&deployment);
        score
    }

    fn add_waits(&mut self, workload: &Workload) {
        for (waiter, since) in workload.waits() {
            let harm = match waiter {
                Waiter::Call => Harm::StalledCalls,
                Waiter::Watch => Harm::StaleWatches,
                Waiter::Renewal { .. } => continue,
            };
            self.add(harm, u32::from(since.elapsed() >= PATIENCE));
        }
    }

    /// Follows a lease through a step. The arguments are the parts of its TTL that were left.
    fn add_lease(&mut self, before: f64, after: f64) {
        let (was_held, is_lost, is_renewed) = (before > 0.0, after == 0.0, after > before);
        if was_held && (is_lost || is_renewed) {
            let below_half = (0.5 - before.min(after)).max(0.0);
            self.add(Harm::LeaseUsed, (below_half * 100.0) as u32);
            self.add(Harm::SessionsLost, u32::from(is_lost));
        }
    }

    fn add_contacts(&mut self, deployment: &Deployment) {
        for contact in &deployment.state.borrow().contacts {
            self.add(Harm::Dials, u32::from(contact.kind == ContactKind::Dial));
            self.add(
                Harm::Handshakes,
                u32::from(contact.kind == ContactKind::Handshake),
            );
        }
    }

    fn add(&mut self, harm: Harm, amount: u32) {
        self.0[harm as usize] += amount;
    }
}
