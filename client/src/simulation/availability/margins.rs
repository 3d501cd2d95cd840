//! Checks that a client wastes none of the time that a lease or a deadline leaves for a failover.

use std::time::Duration;

use keystead_harness::seed;
use tokio::time::{sleep, timeout};

use super::deployment::{Health, Login, Topology};
use super::events::Event;
use super::{SITE_SIZE, network};
use crate::SessionState;
use crate::simulation::{millis, secs, with_seed};

const TTL: Duration = Duration::from_secs(10);
/// What docs/clients-failover.md says that a lease has left when its renewal is sent.
const LEFT_AT_RENEWAL: Duration = Duration::from_millis(5600);
/// For how long docs/clients-failover.md says that a lost quorum causes no dial.
const TIME_TO_ELECT: Duration = Duration::from_millis(3900);
const STEP: Duration = Duration::from_millis(10);

#[test]
fn a_slow_response_does_not_postpone_the_next_renewal() {
    let topologies = [Topology::MemberList, Topology::GrpcProxy];
    for (topology, seed) in topologies.repeat(10).into_iter().zip(seed()..) {
        with_seed(seed, async {
            let deployment = network::deploy(topology, Login::None, Duration::ZERO);
            let session = deployment.client().session(TTL).await;
            let session = session.expect("it is healthy");
            deployment.until_spares().await;

            deployment.costs.cpus[0].set_time_per_unit(millis(1000));
            sleep(millis(10_000)).await;
            deployment.costs.cpus[0].set_time_per_unit(Duration::ZERO);
            sleep(secs(2)).await;
            for _ in 0..500 {
                let left = session.remaining();
                assert!(left >= LEFT_AT_RENEWAL, "{left:?} with seed {seed}");
                sleep(STEP).await;
            }
        });
    }
}

#[test]
fn a_holder_whose_two_members_hang_dials_with_time_left_for_a_slow_handshake() {
    // The endpoints, whether a call waits too, and the milliseconds that the lease must have left.
    let cases = [
        (Topology::MemberList, false, 1500),
        (Topology::MemberList, true, 1700),
        (Topology::OneAddress, false, 1700),
        (Topology::TwoSites, false, 1700),
    ];
    for ((topology, calls, least_millis), seed) in cases.repeat(10).into_iter().zip(seed()..) {
        with_seed(seed, async {
            let deployment = network::deploy(topology, Login::Certificate, Duration::ZERO);
            let client = deployment.client();
            let session = client.session(TTL).await.expect("it is healthy");
            deployment.until_spares().await;
            sleep(millis(4000)).await;

            deployment.change(|state| state.dials = 0);
            for member in 0..SITE_SIZE {
                if !deployment.connections(Some(member)).is_empty() {
                    deployment.set_health(member, Health::Silent);
                }
            }
            if calls {
                session.changed(SessionState::Active).await;
                tokio::spawn(async move { client.get("k").await });
            }
            while deployment.state.borrow().dials == 0 {
                let left = session.remaining();
                assert!(
                    left.as_millis() >= least_millis,
                    "{left:?} with seed {seed}"
                );
                sleep(STEP).await;
            }
        });
    }
}

/// Handshakes during an election take the CPU that it needs. This counts dials, because a simulated
/// crowd is too small to lose sessions that way. `tests/bench/sessions` shows those losses.
#[test]
fn a_holder_leaves_three_members_time_to_elect_a_leader_before_it_dials() {
    for seed in (seed()..).take(20) {
        with_seed(seed, async {
            let deployment =
                network::deploy(Topology::MemberList, Login::Certificate, Duration::ZERO);
            let session = deployment.client().session(TTL).await;
            let session = session.expect("it is healthy");
            deployment.until_spares().await;
            // The dial comes soonest if the leader is lost just before a renewal is sent.
            while session.remaining() > secs(6) + STEP {
                sleep(STEP).await;
            }

            deployment.change(|state| (state.leader, state.dials) = (None, 0));
            sleep(TIME_TO_ELECT).await;
            assert_eq!(deployment.state.borrow().dials, 0, "with seed {seed}");
            deployment.elect(1);
            sleep(TTL).await;
            assert_eq!(session.state(), SessionState::Active, "with seed {seed}");
        });
    }
}

#[test]
fn a_call_does_not_wait_long_for_the_spare_of_a_former_session() {
    with_seed(seed(), async {
        let deployment = network::deploy(Topology::OneAddress, Login::None, Duration::ZERO);
        let client = deployment.client();
        deployment.change(|state| state.listed = vec![0]);
        let session = client.session(TTL).await.expect("it is healthy");
        deployment.change(|state| state.listed = vec![1]);
        deployment.until_spares().await;
        session.close().await.expect("it is healthy");
        drop(session);
        sleep(secs(1)).await;

        deployment.change(|state| (state.listed, state.health[1]) = (vec![2], Health::Silent));
        deployment.set_health(0, Health::Down);
        let hasty = client.with_deadline(Duration::from_millis(1500));
        hasty.get("k").await.expect("a member serves");
    });
}

#[test]
fn a_refused_probe_does_not_leave_a_holder_without_a_spare_for_long() {
    with_seed(seed(), async {
        let deployment = network::deploy(Topology::OneAddress, Login::None, Duration::ZERO);
        deployment.change(|state| state.listed = vec![0]);
        let session = deployment.client().session(TTL).await;
        let _session = session.expect("it is healthy");
        deployment.change(|state| (state.listed, state.cut_off) = (vec![1], vec![1]));
        while deployment.state.borrow().dials < 2 {
            sleep(STEP).await;
        }

        sleep(STEP).await;
        deployment.change(|state| state.listed = vec![2]);
        sleep(secs(3)).await;
        assert_eq!(deployment.connections(Some(2)).len(), 1);
    });
}

#[test]
fn a_session_behind_the_proxy_of_etcd_becomes_calm_again_after_a_fault() {
    let events = [Event::ProxyRestart, Event::QuorumLoss];
    for (event, seed) in events.repeat(5).into_iter().zip(seed()..) {
        with_seed(seed, async {
            let deployment = network::deploy(Topology::GrpcProxy, Login::None, Duration::ZERO);
            deployment.change(|state| state.is_etcd_proxy = true);
            let session = deployment.client().session(3 * TTL).await;
            let session = session.expect("it is healthy");
            sleep(millis(30_000)).await;

            event.happen(&deployment).await;
            sleep(secs(300)).await;
            let changed = timeout(secs(300), session.changed(SessionState::Active)).await;
            assert!(changed.is_err(), "{changed:?} after {event:?}, seed {seed}");
        });
    }
}
