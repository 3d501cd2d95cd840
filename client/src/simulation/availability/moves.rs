//! Checks that a client changes its member without any interruption when it is asked to.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::deployment::{Deployment, Health, Login, SITE_SIZE, Topology};
use super::events::drain;
use super::{Application, WAN, network};
use crate::simulation::{in_virtual_time, secs};
use crate::{Client, KeyRange, Notice, Watch};

/// The number of connections of each member of the first site.
fn spread(deployment: &Deployment) -> [usize; SITE_SIZE] {
    std::array::from_fn(|member| deployment.connections(Some(member)).len())
}

/// The member of the only client; `None` is the proxy.
fn member_in_use(deployment: &Deployment) -> Option<usize> {
    spread(deployment).iter().position(|it| *it > 0)
}

fn dials(deployment: &Deployment) -> usize {
    deployment.state.borrow().dials
}

/// Fails if an application can notice `event`, during which a key changes after each `interval`.
/// Returns the dials during the event.
async fn unnoticed(
    deployment: &Deployment,
    interval: Duration,
    event: impl Future<Output = ()>,
) -> usize {
    let client = deployment.client();
    let application = Application::start(client.clone(), 0)
        .await
        .expect("it is healthy");
    let event = async {
        sleep(secs(2)).await;
        let before = dials(deployment);
        event.await;
        sleep(secs(11)).await;
        dials(deployment) - before
    };
    let dials = tokio::select! {
        dials = event => dials,
        () = observe(deployment, &client, interval) => unreachable!(),
    };
    assert!(application.guard.held() && application.leadership.held());
    dials
}

async fn observe(deployment: &Deployment, client: &Client, interval: Duration) {
    let watcher = client
        .watch(Watch::new(KeyRange::key("k")))
        .await
        .expect("it is healthy");
    loop {
        deployment.shared.write(|store| store.set("k", ""));
        let notice = timeout(secs(2), watcher.next()).await;
        assert!(
            matches!(&notice, Ok(Ok(Some(Notice::Events { events, .. }))) if events.len() == 1),
            "{notice:?}"
        );
        sleep(interval).await;
        assert!(client.connection_status().connected && watcher.lag().connected);
    }
}

#[test]
fn a_drain_costs_one_dial_however_slow_and_interrupts_nothing() {
    for topology in [
        Topology::MemberList,
        Topology::ChangingName,
        Topology::OneAddress,
    ] {
        for delay in [secs(0), secs(9)] {
            in_virtual_time(async {
                let deployment = network::deploy(topology, Login::Password, WAN);
                let event = async {
                    let member = member_in_use(&deployment).expect("it is connected");
                    deployment.change(|state| {
                        state.handshake_delay = delay;
                        state.listed.retain(|it| *it != member);
                        state.tokens.fill(vec![member]);
                    });
                    let drained = timeout(delay + secs(2), drain(&deployment, Some(member)));
                    drained.await.expect("the client closes its connection");
                    deployment.set_health(member, Health::Down);
                };
                assert_eq!(unnoticed(&deployment, WAN, event).await, 1, "{topology:?}");
            });
        }
    }
}

#[test]
fn a_move_gets_past_a_silent_member_and_returns_if_no_other_works() {
    for health in [Health::Silent, Health::Down] {
        in_virtual_time(async {
            let deployment = network::deploy(Topology::MemberList, Login::Certificate, WAN);
            let event = async {
                let member = member_in_use(&deployment).expect("it is connected");
                deployment.set_health((member + 1) % SITE_SIZE, health);
                deployment.set_health((member + 2) % SITE_SIZE, Health::Down);
                let old = deployment.connections(Some(member)).remove(0);
                old.upgrade().expect("it is open").notify_one();
                sleep(secs(16)).await;
                assert_eq!(old.strong_count(), 0);
            };
            assert_eq!(unnoticed(&deployment, secs(1), event).await, 3);
        });
    }
}

#[test]
fn a_server_that_refuses_connections_after_its_goaway_renews_leases_until_it_restarts() {
    in_virtual_time(async {
        let deployment = network::deploy(Topology::MemberList, Login::None, WAN);
        let guard = deployment
            .client()
            .lock("x")
            .lock()
            .await
            .expect("it is free");
        sleep(secs(2)).await;
        let member = member_in_use(&deployment).expect("it is connected");
        deployment.change(|state| state.accepts_connections = false);
        let drained = timeout(secs(20), drain(&deployment, Some(member)));
        drained.await.expect_err("the client has nowhere to go");

        deployment.set_health(member, Health::Down);
        deployment.change(|state| state.accepts_connections = true);
        sleep(Duration::from_millis(500)).await;
        assert!(guard.held() && member_in_use(&deployment).is_some());
    });
}
