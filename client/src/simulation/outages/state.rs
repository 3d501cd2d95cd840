//! The connection state follows each outage, and everything that starts during one reads it.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::network::{ENDPOINT, Network, Outage};
use crate::simulation::{in_virtual_time, secs, with_seed};
use crate::{
    Client, ConnectOptions, ConnectionStatus, Credentials, Endpoint, KeyRange, Kind, Watch,
};

/// Polls like a scraper of metrics.
async fn until(client: &Client, connected: bool) -> ConnectionStatus {
    for _ in 0..20 {
        let status = client.connection_status();
        if status.connected == connected {
            return status;
        }
        sleep(secs(1)).await;
    }
    panic!("{:?}", client.connection_status());
}

#[test]
fn an_idle_client_reports_each_outage_with_its_cause_and_then_its_end() {
    let causes = ["refused", "no response", "no leader", "503", "refused"];
    for (outage, cause) in Outage::ALL.into_iter().zip(causes) {
        in_virtual_time(async {
            let network = Network::start();
            let client = network.client();
            assert!(!client.connection_status().connected);
            assert_eq!(
                until(&client, true).await.endpoint.as_deref(),
                Some(ENDPOINT)
            );

            network.set(Some(outage)).await;
            let first = until(&client, false).await;
            assert!(
                first.cause.as_ref().is_some_and(|it| it.contains(cause)),
                "{first:?}"
            );
            for _ in 0..60 {
                sleep(Duration::from_millis(500)).await;
                let status = client.connection_status();
                assert_eq!((status.connected, status.since), (false, first.since));
            }

            network.set(None).await;
            assert_eq!(until(&client, true).await.calls, 0);
        });
    }
}

#[test]
fn calls_failures_reconnections_and_lost_sessions_are_counted() {
    in_virtual_time(async {
        let network = Network::start();
        let client = network.client();
        let closed = client.session(secs(10)).await.expect("it is healthy");
        closed.close().await.expect("it is healthy");
        let lost = client.session(secs(10)).await.expect("it is healthy");

        network.set(Some(Outage::Refused)).await;
        client.get("k").await.expect_err("it is down");
        lost.lost().await;
        network.set(None).await;
        let status = until(&client, true).await;
        assert_eq!(
            [
                status.calls,
                status.failures,
                status.reconnections,
                status.lost_sessions
            ],
            [4, 1, 1, 1]
        );
    });
}

#[test]
fn only_the_first_object_of_an_offline_start_waits() {
    for outage in Outage::ALL {
        in_virtual_time(async {
            let network = Network::start();
            network.set(Some(outage)).await;
            let (client, began) = (network.client().with_offline_start(), Instant::now());
            let _cache = client.cache(KeyRange::key("k")).await.expect("it starts");
            let first = began.elapsed();
            assert!(first < secs(3), "{outage:?}: {first:?}");

            let _resolver = client.resolve("api").await.expect("it starts");
            let _watch = client
                .watch(Watch::new(KeyRange::key("k")))
                .await
                .expect("it starts");
            let _registration = client
                .register("api", Endpoint::new("a:1"))
                .await
                .expect("it starts");
            assert_eq!(began.elapsed(), first, "{outage:?}");
        });
    }
}

#[test]
fn one_round_in_any_order_shows_whether_the_last_member_can_serve() {
    let seeds = (keystead_harness::seed()..).take(12);
    for (seed, outage) in seeds.flat_map(|it| [(it, None), (it, Some(Outage::NoQuorum))]) {
        with_seed(seed, async {
            let (network, began) = (Network::start(), Instant::now());
            network.settings.lock().other_endpoints = Outage::Silent;
            network.set(outage).await;
            let options = ConnectOptions::new([ENDPOINT, "a.invalid:1", "b.invalid:1"]);
            let client = Client::lazy(options).expect("it is valid");
            let cache = client.with_offline_start().cache(KeyRange::key("k")).await;
            assert_eq!(
                cache.expect("it starts").error().is_some(),
                outage.is_some()
            );
            assert!(began.elapsed() < secs(5), "seed {seed}");
        });
    }
}

#[test]
fn the_first_connection_gets_past_a_dead_member_behind_its_address() {
    for dead in [Outage::Refused, Outage::Silent] {
        in_virtual_time(async {
            let network = Network::start();
            network.settings.lock().bad_dials = vec![dead; 3];
            network.client().ready().await.expect("a dial succeeds");
        });
    }
}

#[test]
fn a_closed_port_or_an_explicit_dial_timeout_ends_the_first_connection() {
    let outages = [Outage::Refused, Outage::Silent, Outage::SilentDns];
    // The second limit equals the default.
    for (outage, limit) in outages
        .into_iter()
        .flat_map(|it| [(it, secs(1)), (it, secs(2))])
    {
        in_virtual_time(async {
            let (network, began) = (Network::start(), Instant::now());
            network.set(Some(outage)).await;
            if outage == Outage::Silent {
                network.settings.lock().lookup_time = Duration::from_millis(700);
            }
            let mut options = ConnectOptions::new([ENDPOINT]);
            options.set_dial_timeout(limit);
            Client::connect(options).await.expect_err("it is down");
            assert!(
                began.elapsed() < limit + Duration::from_millis(10),
                "{outage:?}"
            );
        });
    }
}

#[test]
fn the_first_probe_after_each_change_is_right() {
    for outage in Outage::ALL {
        in_virtual_time(async {
            let network = Network::start();
            let client = network.client().timing_silence();
            for outage in [None, Some(outage), None] {
                network.set(outage).await;
                sleep(secs(90)).await;
                let began = Instant::now();
                let ready = client.ready_within(secs(1)).await;
                assert_eq!(ready.is_ok(), outage.is_none(), "{outage:?}: {ready:?}");
                assert!(began.elapsed() <= secs(1));
            }
        });
    }
}

#[test]
fn a_client_with_a_rejected_password_is_neither_ready_nor_connected() {
    in_virtual_time(async {
        let network = Network::start();
        let mut options = ConnectOptions::new([ENDPOINT]);
        options.credentials = Some(Credentials::new("app", "mine"));
        let client = Client::lazy(options).expect("it is valid");
        for _ in 0..2 {
            network.settings.lock().password = Some("mine");
            until(&client, true).await;
            client.ready_within(secs(1)).await.expect("it is accepted");

            network.settings.lock().password = Some("another");
            let cause = until(&client, false).await.cause;
            assert!(cause.is_some_and(|it| it.contains("authentication failed")));
            let error = client
                .ready_within(secs(1))
                .await
                .expect_err("it is rejected");
            assert_eq!(error.kind, Kind::Unauthenticated);
        }
    });
}

#[test]
fn an_endpoint_that_connects_but_serves_nothing_is_an_outage() {
    for earlier in [None, Some(Outage::Refused)] {
        in_virtual_time(async {
            let network = Network::start();
            let client = network.client();
            network.set(earlier).await;
            assert_eq!(client.get("k").await.is_ok(), earlier.is_none());

            network.settings.lock().response_time = secs(3600);
            network.set(None).await;
            until(&client, false).await;
            for _ in 0..30 {
                sleep(secs(1)).await;
                assert!(!client.connection_status().connected, "{earlier:?}");
            }
        });
    }
}
