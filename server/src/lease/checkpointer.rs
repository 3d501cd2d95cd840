//! Keeps checkpoints in the log of how much time leases have left. Without them, a new leader would
//! give every lease its whole TTL again.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use keystead_proto::etcdserverpb::LeaseCheckpoint;
use keystead_raft::Cadence;
use keystead_state::Refusal;

use super::lessor::Lessor;

/// How often to look for leases whose checkpoint is due, as in etcd.
const SCAN_INTERVAL: Duration = Duration::from_millis(500);

/// How many checkpoints share a record, as in etcd. A full record has about 20 KB.
const BATCH_LEASES: usize = 1000;

/// The most batches of one scan. After an election all checkpoints may be due at once. This limit
/// spreads a million of them over a minute, so that the log stays free for other proposals most of
/// the time.
const BATCHES_PER_SCAN: usize = 8;

/// Proposes checkpoints to the log.
pub trait Checkpoint {
    /// Proposes these checkpoints if this member still leads in `term`. Succeeds once they are
    /// applied. Calls reach the log in their order.
    fn checkpoint(
        &self,
        term: u64,
        checkpoints: Vec<LeaseCheckpoint>,
    ) -> impl Future<Output = Result<(), Refusal>>;
}

/// Proposes checkpoints and clears them, for ever. One task per member runs this. Nothing is due
/// while the member does not lead.
///
/// The task waits for each proposal before it makes the next, so a late checkpoint cannot follow
/// the record that clears it.
pub async fn checkpoint(lessor: Arc<Lessor>, log: impl Checkpoint, cadence: Cadence) {
    let mut scans = cadence.interval(SCAN_INTERVAL);
    loop {
        tokio::select! {
            _ = scans.tick() => {
                clear_requested(&lessor, &log).await;
                propose_due(&lessor, &log).await;
            }
            () = lessor.clear_requested() => clear_requested(&lessor, &log).await,
        }
    }
}

/// Runs one scan. If a proposal fails, the lease's next checkpoint replaces it.
async fn propose_due(lessor: &Lessor, log: &impl Checkpoint) {
    for _ in 0..BATCHES_PER_SCAN {
        let (term, due) = lessor.take_due_checkpoints(BATCH_LEASES);
        if due.is_empty() {
            break;
        }
        match log.checkpoint(term, due.clone()).await {
            Ok(()) => {}
            // The alarm would also refuse to clear them, which would block their renewals.
            Err(Refusal::Corrupt) => return lessor.checkpoints_refused(&due),
            Err(_) => break,
        }
    }
}

/// Clears the checkpoints that delay renewals. Those that fail are tried again with the next scan.
async fn clear_requested(lessor: &Lessor, log: &impl Checkpoint) {
    let (term, to_clear) = lessor.to_clear();
    for batch in to_clear.chunks(BATCH_LEASES) {
        if log.checkpoint(term, batch.to_vec()).await.is_err() {
            break;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::{Cell, RefCell};
    use std::task::{Context, Poll, Waker};

    use keystead_state::{LeaseChange, LeaseInfo};

    use super::super::clock::ManualClock;
    use super::super::lessor::Renewal;
    use super::*;

    const GRACE: Duration = Duration::from_secs(1);
    const INTERVAL: Duration = Duration::from_secs(300);
    const TERM: u64 = 3;

    /// What happens to proposals.
    #[derive(Clone, Copy, PartialEq)]
    enum Fate {
        Applied,
        Refused,
        /// Refused because of the CORRUPT alarm.
        Corrupt,
        /// Proposed but not applied. The test calls [`apply`] itself.
        Pending,
    }

    struct Log {
        lessor: Arc<Lessor>,
        fate: Cell<Fate>,
        proposed: RefCell<Vec<Vec<LeaseCheckpoint>>>,
    }

    impl Checkpoint for Log {
        async fn checkpoint(
            &self,
            term: u64,
            checkpoints: Vec<LeaseCheckpoint>,
        ) -> Result<(), Refusal> {
            assert!(term >= TERM);
            self.proposed.borrow_mut().push(checkpoints.clone());
            match self.fate.get() {
                Fate::Applied => apply(&self.lessor, &checkpoints),
                Fate::Refused => return Err(Refusal::Timeout),
                Fate::Corrupt => return Err(Refusal::Corrupt),
                Fate::Pending => std::future::pending().await,
            }
            Ok(())
        }
    }

    fn apply(lessor: &Lessor, checkpoints: &[LeaseCheckpoint]) {
        let changes = checkpoints.iter().map(|it| LeaseChange::Checkpointed {
            id: it.id,
            remaining_secs: (it.remaining_ttl > 0).then_some(it.remaining_ttl),
        });
        lessor.applied(&changes.collect::<Vec<_>>());
    }

    struct Fixture {
        clock: Arc<ManualClock>,
        lessor: Arc<Lessor>,
        log: Log,
    }

    impl Fixture {
        /// A member that leads.
        fn new(checkpoint_interval: Option<Duration>) -> Self {
            let clock = Arc::new(ManualClock::default());
            let lessor = Lessor::new(clock.clone(), GRACE, checkpoint_interval);
            let lessor = Arc::new(lessor);
            lessor.leader_changed(Some(TERM));
            let log = Log {
                lessor: lessor.clone(),
                fate: Cell::new(Fate::Applied),
                proposed: RefCell::default(),
            };
            Fixture { clock, lessor, log }
        }

        fn grant(&self, id: i64, ttl_secs: i64) {
            self.lessor
                .applied(&[LeaseChange::Granted { id, ttl_secs }]);
        }

        fn sleep_secs(&self, secs: u64) {
            self.clock.sleep(secs * 1000);
        }

        /// Runs one scan. Returns the leases and remaining seconds that it proposed.
        fn scan(&self) -> Vec<(i64, i64)> {
            now(clear_requested(&self.lessor, &self.log));
            now(propose_due(&self.lessor, &self.log));
            let proposed = self.log.proposed.take().into_iter().flatten();
            proposed.map(|it| (it.id, it.remaining_ttl)).collect()
        }

        fn reelect(&self) {
            self.lessor.leader_changed(None);
            self.lessor.leader_changed(Some(TERM));
        }

        fn left_secs(&self, id: i64) -> i64 {
            self.lessor.remaining(id).expect("it exists").remaining_secs
        }
    }

    fn now<T>(future: impl Future<Output = T>) -> Option<T> {
        match std::pin::pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(value) => Some(value),
            Poll::Pending => None,
        }
    }

    #[test]
    fn a_lease_gets_a_checkpoint_per_interval_and_none_if_its_ttl_is_shorter() {
        let member = Fixture::new(Some(INTERVAL));
        member.grant(1, 1000);
        member.grant(2, 300);
        member.sleep_secs(299);
        assert_eq!(member.scan(), []);
        member.sleep_secs(1);
        assert_eq!(member.scan(), [(1, 700)]);
        assert_eq!(member.scan(), []);
        member.sleep_secs(300);
        assert_eq!(member.scan(), [(1, 400)]);
        member.clock.sleep(300_500);
        assert_eq!(
            member.scan(),
            [(1, 100)],
            "the remaining time is rounded up"
        );
        member.sleep_secs(99);
        assert_eq!(
            member.scan(),
            [],
            "the lease ends before its next checkpoint"
        );
    }

    #[test]
    fn a_new_leader_continues_from_the_checkpoint_or_else_from_the_whole_ttl() {
        for (interval, left) in [(Some(INTERVAL), 500), (None, 1001)] {
            let member = Fixture::new(interval);
            member.grant(1, 1000);
            member.sleep_secs(300);
            member.scan();
            member.sleep_secs(200);
            assert_eq!(
                member.left_secs(1),
                500,
                "a checkpoint leaves the deadline as it is"
            );
            member.reelect();
            assert_eq!(member.left_secs(1), left);
        }
    }

    #[test]
    fn a_renewal_completes_after_the_checkpoint_is_cleared() {
        let member = Fixture::new(Some(INTERVAL));
        member.grant(1, 1000);
        member.sleep_secs(300);
        assert_eq!(member.scan(), [(1, 700)]);
        let mut renewal = std::pin::pin!(member.lessor.renew(1));
        let mut cx = Context::from_waker(Waker::noop());
        assert!(renewal.as_mut().poll(&mut cx).is_pending());
        assert_eq!(
            now(member.lessor.clear_requested()),
            Some(()),
            "the renewal does not wait for the next scan"
        );
        member.log.fate.set(Fate::Refused);
        assert_eq!(member.scan(), [(1, 0)]);
        assert!(renewal.as_mut().poll(&mut cx).is_pending());
        member.log.fate.set(Fate::Applied);
        assert_eq!(member.scan(), [(1, 0)], "a refused proposal is repeated");
        let alive = Renewal::Alive { ttl_secs: 1000 };
        assert_eq!(renewal.as_mut().poll(&mut cx), Poll::Ready(alive));
        assert_eq!(
            now(member.lessor.renew(1)),
            Some(alive),
            "no second clearing is needed"
        );
        member.reelect();
        assert_eq!(member.left_secs(1), 1001);
    }

    #[test]
    fn a_renewal_waits_for_a_pending_checkpoint() {
        let member = Fixture::new(Some(INTERVAL));
        member.grant(1, 1000);
        member.sleep_secs(300);
        member.log.fate.set(Fate::Pending);
        assert_eq!(member.scan(), [(1, 700)]);
        let mut renewal = std::pin::pin!(member.lessor.renew(1));
        let mut cx = Context::from_waker(Waker::noop());
        assert!(renewal.as_mut().poll(&mut cx).is_pending());
        apply(
            &member.lessor,
            &[LeaseCheckpoint {
                id: 1,
                remaining_ttl: 700,
            }],
        );
        assert!(renewal.as_mut().poll(&mut cx).is_pending());
        member.log.fate.set(Fate::Applied);
        assert_eq!(member.scan(), [(1, 0)]);
        let alive = Renewal::Alive { ttl_secs: 1000 };
        assert_eq!(renewal.as_mut().poll(&mut cx), Poll::Ready(alive));
    }

    #[test]
    fn a_renewed_lease_still_gets_checkpoints() {
        let member = Fixture::new(Some(INTERVAL));
        member.grant(1, 600);
        member.sleep_secs(300);
        // A lease renewed right now has its whole TTL, so it needs no checkpoint.
        assert!(now(member.lessor.renew(1)).is_some());
        assert_eq!(member.scan(), []);
        member.sleep_secs(300);
        assert_eq!(member.scan(), [(1, 300)]);
        assert!(
            now(member.lessor.renew(1)).is_none(),
            "the checkpoint delays the renewal"
        );
        assert_eq!(member.scan(), [(1, 0)]);
        assert!(now(member.lessor.renew(1)).is_some());
        member.sleep_secs(300);
        assert_eq!(member.scan(), [(1, 300)]);
    }

    #[test]
    fn a_member_that_loses_leadership_proposes_no_checkpoints_and_ends_waiting_renewals() {
        let member = Fixture::new(Some(INTERVAL));
        member.grant(1, 1000);
        member.sleep_secs(300);
        assert_eq!(member.scan(), [(1, 700)]);
        let mut renewal = std::pin::pin!(member.lessor.renew(1));
        let mut cx = Context::from_waker(Waker::noop());
        assert!(renewal.as_mut().poll(&mut cx).is_pending());
        member.lessor.leader_changed(None);
        let response = renewal.as_mut().poll(&mut cx);
        assert_eq!(response, Poll::Ready(Renewal::NotLeading));
        member.sleep_secs(300);
        assert_eq!(member.scan(), []);
    }

    #[test]
    fn a_leader_with_checkpoints_off_clears_those_of_an_earlier_leader() {
        let member = Fixture::new(None);
        let info = LeaseInfo {
            ttl_secs: 1000,
            remaining_secs: Some(10),
        };
        member.lessor.adopt(|| vec![(1, info)]);
        member.reelect();
        assert_eq!(member.left_secs(1), 11);
        assert!(now(member.lessor.renew(1)).is_none());
        assert_eq!(member.scan(), [(1, 0)]);
        assert!(now(member.lessor.renew(1)).is_some());
        assert_eq!(member.left_secs(1), 1000);
    }

    #[test]
    fn an_abandoned_lease_expires_however_short_the_terms_are() {
        let member = Fixture::new(None);
        member.grant(1, 10);
        for term in TERM + 1..=TERM + 110 {
            member.lessor.leader_changed(Some(term));
            assert_eq!(member.lessor.take_expired(1).1, [0; 0], "term {term}");
            member.scan();
            member.clock.sleep(100);
        }
        member.lessor.leader_changed(Some(TERM + 111));
        assert_eq!(member.lessor.take_expired(1).1, [1]);
    }

    #[test]
    fn only_leases_that_outlive_the_previous_term_get_checkpoints_until_they_are_renewed() {
        let member = Fixture::new(None);
        member.sleep_secs(60);
        member.grant(1, 10);
        member.grant(2, 100);
        member.lessor.leader_changed(Some(TERM + 1));
        assert_eq!(member.scan(), [(2, 101)]);
        let proposed = (0..9).flat_map(|_| {
            member.sleep_secs(1);
            member.scan()
        });
        assert_eq!(
            Vec::from_iter(proposed),
            [(2, 100), (2, 99), (2, 97), (2, 93)]
        );
        assert!(now(member.lessor.renew(2)).is_none());
        assert_eq!(member.scan(), [(2, 0)]);
        member.sleep_secs(60);
        assert_eq!(member.scan(), []);
    }

    #[test]
    fn time_without_a_leader_does_not_count_for_a_lease_with_a_checkpoint() {
        let member = Fixture::new(None);
        member.grant(1, 10);
        member.reelect();
        assert_eq!(member.scan(), [(1, 11)]);
        member.sleep_secs(4);
        member.lessor.observe_leader(None);
        member.sleep_secs(100);
        member.reelect();
        assert_eq!(member.left_secs(1), 7);
    }

    #[test]
    fn a_renewal_does_not_shorten_the_grace_period_after_an_election() {
        let member = Fixture::new(None);
        member.grant(1, 10);
        member.reelect();
        assert!(now(member.lessor.renew(1)).is_some());
        assert_eq!(member.left_secs(1), 11);
    }

    #[test]
    fn a_checkpoint_that_the_corrupt_alarm_refuses_blocks_no_renewal() {
        let member = Fixture::new(None);
        member.grant(1, 10);
        member.reelect();
        member.log.fate.set(Fate::Corrupt);
        assert_eq!(member.scan(), [(1, 11)]);
        assert!(now(member.lessor.renew(1)).is_some());
    }

    #[test]
    fn a_revoked_lease_leaves_no_checkpoint_due() {
        let member = Fixture::new(Some(INTERVAL));
        member.grant(1, 1000);
        member.lessor.applied(&[LeaseChange::Revoked { id: 1 }]);
        member.sleep_secs(100);
        member.grant(1, 1000);
        member.sleep_secs(299);
        assert_eq!(member.scan(), []);
        member.sleep_secs(1);
        assert_eq!(member.scan(), [(1, 700)]);
    }

    #[test]
    fn checkpoints_are_batched_and_a_scan_proposes_a_limited_number() {
        let member = Fixture::new(Some(INTERVAL));
        (0..10_500).for_each(|id| member.grant(id, 1000));
        member.sleep_secs(300);
        for records in [BATCHES_PER_SCAN, 3, 0] {
            now(propose_due(&member.lessor, &member.log)).expect("the log responds at once");
            let proposed = member.log.proposed.take();
            assert_eq!(proposed.len(), records);
            assert!(proposed.iter().all(|it| it.len() <= BATCH_LEASES));
        }
        (0..10_500).for_each(|id| assert!(now(member.lessor.renew(id)).is_none()));
        now(clear_requested(&member.lessor, &member.log)).expect("the log responds at once");
        assert_eq!(member.log.proposed.take().len(), 11);
    }
}
