//! Detects that the cluster commits entries which this member does not apply, for example because its disk hangs.
//!
//! To a client that waits for events, such a member looks like a cluster without writes. So the member closes these
//! calls, and refuses new ones until it has caught up. A member that has withdrawn because of its disk does the same.

use std::sync::Arc;
use std::time::Duration;

use keystead_state::Refusal;

use super::local_member::LocalMember;

/// The shortest time between two samples. It grows with the election timeout.
const SHORTEST_INTERVAL: Duration = Duration::from_millis(500);
/// A member is behind if an entry is still not applied after this many samples: 5 s by default, as for a stalled disk.
/// Counting samples makes a freeze of the whole process count as one.
const LATE_SAMPLES: u32 = 10;

/// The oldest commit position that was sampled and is not applied yet.
#[derive(Default)]
struct Lag {
    goal: u64,
    samples: u32,
    /// The previous goal was reached late, and there is more to apply.
    was_late: bool,
}

impl Lag {
    /// Returns whether the member is behind.
    fn sample(&mut self, applied: u64, committed: u64) -> bool {
        if applied >= self.goal {
            self.was_late = self.samples >= LATE_SAMPLES && applied < committed;
            (self.goal, self.samples) = (committed, 0);
        } else {
            self.samples = self.samples.saturating_add(1);
        }
        self.was_late || self.samples >= LATE_SAMPLES
    }
}

/// Updates [`LocalMember::is_behind`] and [`LocalMember::backlog`]. Runs until it is dropped.
pub(crate) async fn monitor(member: Arc<LocalMember>) {
    let interval = SHORTEST_INTERVAL.max(member.config.consensus.election_timeout / 2);
    let mut lag = Lag::default();
    loop {
        member.consensus.cadence().tick(interval).await;
        let (applied, committed) = (
            member.consensus.applied(),
            member.consensus.leader_committed(),
        );
        let status = member.consensus.status();
        member.backlog.lock().sample(interval, &status, committed);
        let is_behind = lag.sample(applied, committed) || member.consensus.withdrawn().is_some();
        if is_behind == *member.is_behind.borrow() {
            continue;
        }
        member.is_behind.send_replace(is_behind);
        if is_behind {
            tracing::warn!(
                entries = committed.saturating_sub(applied),
                "this member lags behind the cluster; closing its streams, so that clients use other members"
            );
        } else {
            tracing::info!("this member is applying entries again, and accepts streams");
        }
    }
}

impl LocalMember {
    /// Returns when the member is behind, at once if it already is.
    pub(crate) async fn behind(&self) -> Refusal {
        // It cannot fail, because the member holds the sender.
        self.is_behind.subscribe().wait_for(|it| *it).await.ok();
        Refusal::Behind
    }

    /// Returns when the member next falls behind.
    pub(crate) async fn falls_behind(&self) -> Refusal {
        self.is_behind.subscribe().wait_for(|it| !*it).await.ok();
        self.behind().await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_is_behind_only_while_one_entry_stays_unapplied_for_long() {
        let mut lag = Lag::default();
        assert!(
            !(0..100).any(|applied| lag.sample(applied, applied + 5)),
            "busy"
        );
        assert!(!(0..100).any(|_| lag.sample(200, 200)), "idle");
        let slow = (0..).position(|step| lag.sample(200 + step, 300));
        assert_eq!(slow, Some(LATE_SAMPLES as usize));
        assert!(lag.sample(300, 400), "it has yet to reach a goal in time");
        assert!(!lag.sample(400, 401));
    }
}
