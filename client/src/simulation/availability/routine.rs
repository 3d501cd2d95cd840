//! Checks that no routine operation costs a client anything, for each topology, login, round-trip
//! time and event.
//!
//! Invariants, for clients with default settings:
//! - They keep their locks, leaderships and registrations, and waiters keep their places.
//! - Their watches, caches and resolvers become current again.

use std::time::Duration;

use futures::future::join_all;
use keystead_harness::{is_long, seed};
use tokio::time::{sleep, timeout};

use super::application::Application;
use super::deployment::{Deployment, Health, Login, Route, Topology};
use super::events::Event;
use super::{SITE_SIZE, WAN, network};
use crate::Result;
use crate::simulation::{SETTLE, in_virtual_time, millis, secs, with_seed};

/// No client outlasts unlimited bad luck: the guarantee ends when a gRPC proxy gives its renewals
/// to a silent member this often. A test below bounds the losses from that.
const BAD_LUCK: usize = 5;

async fn outlast(deployment: &Deployment, event: Event, clients: usize) {
    let clients = Vec::from_iter((0..clients).map(|_| deployment.client()));
    let starts = clients.iter().enumerate();
    let starts = starts.map(|(number, client)| Application::start(client.clone(), number));
    let applications = Result::<Vec<_>>::from_iter(join_all(starts).await).expect("it is healthy");
    deployment.until_spares().await;
    let keys = || deployment.shared.store.borrow().keys.clone();
    let mut before = keys();

    event.happen(deployment).await;
    sleep(secs(11)).await;

    // Bad luck excuses only the client that had it.
    let (mut after, mut survivors) = (keys(), Vec::new());
    for (number, (client, application)) in clients.iter().zip(applications).enumerate() {
        let has_lost = client.connection_status().lost_sessions > 0;
        if has_lost
            && deployment.routes == [Route::GrpcProxy]
            && deployment.silent_picks(client) >= BAD_LUCK
        {
            println!("client {number} lost a session to bad luck");
            for keys in [&mut before, &mut after] {
                keys.retain(|key, _| !Application::owns(number, key));
            }
        } else {
            survivors.push(application);
        }
    }
    assert!(!survivors.is_empty(), "every client lost a session");
    assert_eq!(after, before);

    deployment
        .shared
        .write(|store| store.set("api/a:1", r#"{"Addr":"a:1"}"#));
    let current = timeout(
        SETTLE,
        join_all(survivors.into_iter().map(Application::catch_up)),
    )
    .await;
    Result::<()>::from_iter(current.expect("an object stays stale")).expect("an object has ended");
}

fn outlast_every_event(topology: Topology) {
    let mut seeds = seed()..;
    for login in [Login::None, Login::Certificate, Login::Password] {
        for round_trip in [Duration::ZERO, WAN] {
            for (event, seed) in Event::all_for(topology).zip(&mut seeds) {
                println!("{topology:?}, {login:?}, {round_trip:?}, {event:?}");
                with_seed(seed, async {
                    let deployment = network::deploy(topology, login, round_trip);
                    outlast(&deployment, event, if is_long() { 20 } else { 2 }).await;
                });
            }
        }
    }
}

#[test]
fn clients_with_a_member_list_outlast_every_event() {
    outlast_every_event(Topology::MemberList);
}

#[test]
fn clients_with_one_address_outlast_every_event() {
    outlast_every_event(Topology::OneAddress);
}

#[test]
fn clients_with_a_changing_name_outlast_every_event() {
    outlast_every_event(Topology::ChangingName);
}

#[test]
fn clients_behind_a_grpc_proxy_outlast_every_event() {
    outlast_every_event(Topology::GrpcProxy);
}

#[test]
fn clients_of_two_sites_outlast_every_event() {
    outlast_every_event(Topology::TwoSites);
}

#[test]
fn clients_outlast_a_rolling_upgrade_while_dns_is_slow_or_down() {
    for topology in [Topology::MemberList, Topology::ChangingName] {
        for lookup_time in [Some(secs(5)), Some(secs(30)), None] {
            in_virtual_time(async {
                let deployment = network::deploy(topology, Login::Certificate, WAN);
                let guard = deployment
                    .client()
                    .lock("x")
                    .lock()
                    .await
                    .expect("it is free");
                sleep(secs(2)).await;
                deployment.change(|state| state.lookup_time = lookup_time);
                Event::RollingUpgrade.happen(&deployment).await;
                assert!(guard.held(), "{topology:?}, {lookup_time:?}");
            });
        }
    }
}

#[test]
fn a_hundred_holders_behind_one_address_outlast_a_silent_member() {
    in_virtual_time(async {
        let deployment = network::deploy(Topology::OneAddress, Login::Certificate, WAN);
        let lock = async |number| {
            let lock = deployment.client().lock(format!("locks/{number}"));
            lock.lock().await.expect("it is free")
        };
        let _guards = join_all((0..100).map(lock)).await;

        for member in 0..if is_long() { SITE_SIZE } else { 1 } {
            deployment.until_spares().await;
            deployment.set_health(member, Health::Silent);
            sleep(secs(12)).await;
            deployment.set_health(member, Health::Up);
            assert_eq!(deployment.lost_sessions(), 0);
        }
    });
}

#[test]
fn a_silent_leader_behind_a_random_grpc_proxy_costs_at_most_one_session_in_a_hundred() {
    in_virtual_time(async {
        let deployment = network::deploy(Topology::GrpcProxy, Login::Password, WAN);
        let start = async |_| {
            sleep(millis(3000)).await;
            let client = deployment.client();
            let session = client.session(secs(10)).await;
            (client, session.expect("it is healthy"))
        };
        let sessions = join_all((0..300).map(start)).await;
        Event::LostLeader(Health::Silent).happen(&deployment).await;

        let lost = sessions.iter().filter(|(_, it)| it.remaining().is_zero());
        let picks = Vec::from_iter(lost.map(|(client, _)| deployment.silent_picks(client)));
        println!("sessions were lost after {picks:?} picks of the silent member");
        assert!(picks.iter().all(|it| *it >= BAD_LUCK));
        // Five such picks in a row have a chance of 3^-5, which is 1.2 of these clients.
        assert!(picks.len() <= 3);
    });
}
