//! The manual's recipes for DNS and templates, with their real programs. All `fronts` stand before
//! the same `instance`s, and each is under `load` while the instances change.

mod fronts;
mod instance;
mod load;

use std::time::{Duration, Instant};

use keystead_tests::{Process, Server, free_address, keystead, skip_unless_long};
use tokio::time::sleep;

use crate::nameserver::client;
use crate::nameserver::process::Nameserver;
use fronts::Fronts;
use instance::Instance;
use load::{Entrance, Load};

/// The default of `keystead register` with a program.
const DRAIN: Duration = Duration::from_secs(5);
/// Less than the 30 s for which HAProxy keeps a response unless it is told otherwise.
const LAST_WITHDRAWAL: Duration = Duration::from_secs(25);
/// A value that ends its quotes or runs as a template in Traefik, unless it is quoted properly.
const RELEASE: &str = r#"a "b"; } # 'c' \ {{ env "HOME" }}"#;

#[tokio::test]
#[ignore = "only in the long run"]
async fn a_rolling_deploy_and_the_maintenance_of_a_host_lose_no_request() {
    if skip_unless_long() {
        return;
    }
    let server = &Server::keystead().await;
    let put = client(server).put("config/release", RELEASE).await;
    put.expect("a write");
    let nameserver = Nameserver::ready(server, &[]).await;
    // Some recipes need the same port on all hosts.
    let port = free_address().port();
    let start = async |host: u8| Instance::start(server, ([127, 0, 0, host], port).into()).await;
    let mut instances = [start(2).await, start(3).await];
    let fronts = Fronts::start(server, &nameserver, port).await;
    fronts
        .send_header(&format!("x-release: {RELEASE}\r\n"))
        .await;
    let load = Load::start(&fronts.entrances);
    load.reaches_only(&instances).await;
    load.forget_losses();

    for (slot, host) in [(0, 4), (1, 5)] {
        let mut old = std::mem::replace(&mut instances[slot], start(host).await);
        old.withdraw().await;
        drain(&old, &load, &instances).await;
    }

    let host = instances[0].address.ip().to_string();
    maintenance(server, "start", &host).await;
    drain(&instances[0], &load, &instances[1..]).await;
    instances[0].withdraw().await;
    instances[0].register(server, "failing").await;
    load.reaches_only(&instances[1..]).await;
    instances[0].set_serving(true);
    maintenance(server, "end", &host).await;
    load.reaches_only(&instances).await;
    load.assert_no_loss();
    fronts.prometheus_scrapes(&instances).await;

    // The last healthy instance leaves while a failing one remains.
    let began = Instant::now();
    maintenance(server, "start", &host).await;
    instances[1].withdraw().await;
    load.reaches_only(&[]).await;
    assert!(began.elapsed() < LAST_WITHDRAWAL, "{:?}", began.elapsed());
}

#[tokio::test]
#[ignore = "only in the long run"]
async fn proxies_lose_no_request_to_a_killed_instance_that_is_still_registered() {
    if skip_unless_long() {
        return;
    }
    let server = &Server::keystead().await;
    let nameserver = Nameserver::ready(server, &[]).await;
    let port = free_address().port();
    let start = async |host: u8| Instance::start(server, ([127, 0, 0, host], port).into()).await;
    let instances = [start(2).await, start(3).await];
    let mut fronts = Fronts::start(server, &nameserver, port).await;
    fronts
        .entrances
        .retain(|it| matches!(it.1, Entrance::Proxy(_)));
    Load::start(&fronts.entrances)
        .reaches_only(&instances)
        .await;

    // The load pauses, because no proxy can save a request that the instance has already accepted.
    let [killed, survivor] = instances;
    killed.kill().await;

    let load = Load::start(&fronts.entrances);
    load.reaches_only(&[survivor]).await;
    load.assert_no_loss();
}

/// Stops an instance that has left the registry, and waits until the load goes to the `others`.
async fn drain(leaving: &Instance, load: &Load, others: &[Instance]) {
    sleep(DRAIN).await;
    leaving.set_serving(false);
    load.reaches_only(others).await;
}

async fn maintenance(server: &Server, verb: &str, host: &str) {
    let endpoints = format!("--endpoints={}", server.address());
    let words = [
        &endpoints,
        "--command-timeout=60s",
        "maintenance",
        verb,
        "--host",
        host,
    ];
    assert!(Process::start(keystead(), &words).ended().await.success());
}
