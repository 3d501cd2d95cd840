//! Checks that calls get a connection when DNS is slow, streams are scarce, or members do not serve.

use std::time::Duration;

use futures::future::join_all;
use keystead_harness::seed;
use tokio::time::sleep;

use super::application::Application;
use super::deployment::{Health, Login, Route, Topology};
use super::events::Event;
use super::{WAN, network};
use crate::simulation::{assert_outage, in_virtual_time, secs, with_seed};
use crate::{KeyRange, Range};

#[test]
fn a_new_client_connects_in_spite_of_slow_dns_and_dropped_ipv6() {
    for topology in [Topology::MemberList, Topology::ChangingName] {
        for (lookup_time, limit) in [(secs(0), secs(1)), (secs(5), secs(9))] {
            in_virtual_time(async {
                let deployment = network::deploy(topology, Login::Certificate, WAN);
                deployment.change(|state| {
                    (state.lookup_time, state.has_broken_ipv6) = (Some(lookup_time), true)
                });
                let client = deployment.client().with_deadline(limit);
                client.ready().await.expect("IPv4 works");
            });
        }
    }
}

#[test]
fn a_new_client_keeps_dialling_a_load_balancer_that_picks_a_frozen_member() {
    in_virtual_time(async {
        let deployment = network::deploy(Topology::OneAddress, Login::Certificate, WAN);
        deployment.change(|state| (state.listed, state.health[0]) = (vec![0], Health::Silent));
        let unlist = async {
            sleep(Duration::from_millis(6500)).await;
            deployment.change(|state| state.listed = vec![1]);
        };
        let client = deployment.client();
        let (read, ()) = tokio::join!(client.get("k"), unlist);
        read.expect("a dial reaches the other member");
    });
}

#[test]
fn resolvers_leave_streams_for_keepalives_and_calls() {
    for (max_streams, resolvers, connections) in [(100, 120, 2), (4, 10, 4), (1, 3, 6)] {
        in_virtual_time(async {
            let deployment = network::deploy(Topology::GrpcProxy, Login::None, WAN);
            deployment.change(|state| state.max_streams = max_streams);
            let client = deployment.client();
            let resolvers = join_all((0..resolvers).map(|_| client.resolve("api"))).await;
            let guard = client.lock("x").lock().await.expect("it is free");
            // Before the search for a spare.
            sleep(Duration::from_millis(1500)).await;
            assert_eq!(deployment.state.borrow().dials, connections);
            sleep(secs(10)).await;

            Event::ProxyRestart.happen(&deployment).await;
            sleep(secs(11)).await;
            assert!(guard.held());
            client
                .put("api/a:1", r#"{"Addr":"a:1"}"#)
                .await
                .expect("a stream is left");
            sleep(secs(1)).await;
            for resolver in resolvers {
                let endpoints = resolver.and_then(|it| it.endpoints());
                assert_eq!(endpoints.expect("it works").len(), 1);
            }
        });
    }
}

#[test]
fn calls_use_whichever_open_connection_recovers_when_no_new_one_can_be_made() {
    for (case, seed) in (0..8).cycle().take(32).zip(seed()..) {
        let (hangs, recovering) = ([case & 1 != 0, case & 2 != 0], case / 4);
        with_seed(seed, async {
            let routes = vec![Route::Member(0), Route::Member(1)];
            let deployment = network::deploy_routes(routes, Login::None, WAN);
            let client = deployment.client();
            let _session = client.session(secs(60)).await.expect("it is healthy");
            sleep(secs(5)).await;

            deployment.change(|state| state.accepts_connections = false);
            for (member, hangs) in hangs.into_iter().enumerate() {
                match hangs {
                    true => deployment.set_health(member, Health::Silent),
                    false => deployment.change(|state| state.cut_off.push(member)),
                }
            }
            let hasty = client.with_deadline(secs(1));
            for _ in 0..3 {
                hasty.put("k", "").await.expect_err("neither member serves");
            }

            deployment.set_health(recovering, Health::Up);
            deployment.change(|state| state.cut_off.retain(|it| *it != recovering));
            let put = client.with_deadline(secs(4)).put("k", "").await;
            assert!(put.is_ok(), "{hangs:?}, {recovering}: {put:?}");
        });
    }
}

#[test]
fn without_a_leader_dials_back_off_and_serializable_reads_do_not_wait() {
    in_virtual_time(async {
        let deployment = network::deploy(Topology::MemberList, Login::None, Duration::ZERO);
        let client = deployment.client();
        let _application = Application::start(client.clone(), 0)
            .await
            .expect("it is healthy");
        deployment.change(|state| state.leader = None);
        for _ in 0..60 {
            sleep(secs(1)).await;
            let read = Range {
                serializable: true,
                ..Range::new(KeyRange::key("k"))
            };
            let hasty = client.with_deadline(Duration::from_millis(200));
            hasty.range(read).await.expect("it needs no leader");
        }
        let dials = deployment.state.borrow().dials;
        // The pauses double from a second or two to 16 s.
        assert!(dials <= 3 + 7, "{dials} dials in a minute");
    });
}

#[test]
fn no_call_reports_an_invalid_token_while_connections_to_two_sites_take_turns() {
    for seed in (seed()..).take(20) {
        with_seed(seed, async {
            let round_trip = Duration::from_millis(100);
            let routes = vec![Route::Member(0), Route::Member(3)];
            let deployment = network::deploy_routes(routes, Login::Password, round_trip);
            let client = deployment.client();
            client.put("k", "").await.expect("it is healthy");

            deployment.change(|state| state.leader = None);
            for _ in 0..3 {
                let client = client.with_deadline(secs(60));
                tokio::spawn(async move { client.put("k", "").await });
            }
            for _ in 0..40 {
                let read = Range {
                    serializable: true,
                    ..Range::new(KeyRange::key("k"))
                };
                if let Err(error) = client.range(read).await {
                    assert_outage(&error);
                }
            }
        });
    }
}

#[test]
fn a_call_waits_for_a_busy_member_instead_of_dialling() {
    in_virtual_time(async {
        let deployment = network::deploy(Topology::MemberList, Login::None, WAN);
        let client = deployment.client_with(|it| it.spare_connection(false));
        let _session = client.session(secs(120)).await.expect("it is healthy");
        // A renewal in this time shows that the member is busy.
        deployment.change(|state| state.response_delay = Duration::from_millis(900));
        for _ in 0..50 {
            client.get("k").await.expect("it is only slow");
        }

        deployment.change(|state| state.response_delay = secs(5));
        client.get("k").await.expect("it is only slow");
        assert_eq!(deployment.state.borrow().dials, 1);
    });
}
