//! HAProxy finds its servers by SRV records, with the manual's configuration.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::SocketAddr;

use keystead_tests::{Process, eventually, free_address, skip_unless_long};
use serde_json::json;
use tempfile::NamedTempFile;

use super::process::{Nameserver, get};
use super::programs::{installed, recipe};
use super::{add, client, delete, on_each};

pub const DEFAULTS: &str = "
global
    maxconn 100
    nbthread 1
defaults
    mode http
    timeout connect 60s
    timeout client 60s
    timeout server 60s
";

/// The address and the weight of each server that HAProxy uses.
async fn servers(proxy: SocketAddr) -> BTreeMap<String, String> {
    let (_, table) = get(proxy, "/stats;csv").await;
    let mut rows = table.lines().map(|it| Vec::from_iter(it.split(',')));
    let titles = rows.next().expect("a row of titles");
    let column = |title| titles.iter().position(|it| *it == title).expect("a column");
    let [status, address, weight] = ["status", "addr", "weight"].map(column);
    rows.filter(|row| row[0] == "api" && row[status] == "no check")
        .map(|row| (row[address].to_owned(), row[weight].to_owned()))
        .collect()
}

async fn wait_for_servers(proxy: SocketAddr, expected: &[(&str, &str)]) {
    let expected = expected.iter();
    let expected = BTreeMap::from_iter(expected.map(|it| (it.0.to_owned(), it.1.to_owned())));
    let has_them = async || (servers(proxy).await == expected).then_some(());
    eventually(&format!("{expected:?}"), has_them).await;
}

/// The ports of the servers that respond to some requests.
async fn responding(proxy: SocketAddr) -> BTreeSet<String> {
    let mut ports = BTreeSet::new();
    for _ in 0..12 {
        ports.insert(get(proxy, "/").await.1);
    }
    ports
}

#[tokio::test]
#[ignore = "only in the long run"]
async fn haproxy_follows_a_service_with_its_weights() {
    if skip_unless_long() {
        return;
    }
    let Some(program) = installed("haproxy") else {
        return;
    };
    on_each(async |server| {
        let client = &client(server);
        let nameserver = Nameserver::ready(server, &[]).await;
        let [proxy, one, two] = [(); 3].map(|()| free_address());
        let ports = [one, two].map(|it| it.port().to_string());
        let (one, two) = (&one.to_string(), &two.to_string());
        // HAProxy also plays the two endpoints.
        let frontends = format!(
            "
frontend proxy
    bind {proxy}
    stats uri /stats
    stats show-legends
    default_backend api
frontend endpoints
    bind {one},{two}
    http-request return content-type text/plain lf-string %[dst_port]
"
        );
        let recipe =
            recipe("server-template").replace("127.0.0.1:8600", &nameserver.dns.to_string());
        let file = NamedTempFile::new().expect("a temporary file");
        fs::write(&file, [DEFAULTS, &recipe, &frontends].concat()).expect("it can be written");
        let mut haproxy = Process::start(&program, &["-f", &file.path().to_string_lossy()]);
        haproxy.listens(proxy).await;

        add(client, "api", one, json!({"weight": 3})).await;
        add(client, "api", &format!("http://{two}/"), json!({})).await;
        wait_for_servers(proxy, &[(one, "3"), (two, "1")]).await;
        let are_used = async |ports: &[String]| responding(proxy).await.iter().eq(ports);
        let mut sorted = ports.clone();
        sorted.sort();
        eventually("both to answer", async || {
            are_used(&sorted).await.then_some(())
        })
        .await;

        delete(client, &format!("api/{one}")).await;
        wait_for_servers(proxy, &[(two, "1")]).await;
        eventually("one to answer", async || {
            are_used(&ports[1..]).await.then_some(())
        })
        .await;

        delete(client, &format!("api/http://{two}/")).await;
        wait_for_servers(proxy, &[]).await;
    })
    .await;
}
