//! Tests of the Rust client against whole members. Each test runs on Keystead, and in the long run
//! also on etcd, and expects the same from both. There is one file per part of the client.

mod api;
mod auth;
mod balanced_channel;
mod budget;
mod cache;
mod deadline;
mod election;
mod endpoints;
mod failover;
mod faults;
mod go;
mod grpc_proxy;
mod health_checks;
mod holder;
mod job;
mod kill;
mod kv;
mod leaks;
mod lifecycle;
mod live_config;
mod lock;
mod lock_oracle;
mod maintenance;
mod namespace;
mod once;
mod pause;
mod recipes;
mod registry;
mod rotation;
mod scan;
mod session;
mod stm;
mod telemetry;
mod tls;
mod txn;
mod unix;
mod users;
mod watch;
mod workload;

use std::net::SocketAddr;
use std::time::Duration;

use keystead_client::{Client, ConnectOptions, KeyRange, Range};
use keystead_tests::{Server, eventually, on_each_with};

/// The time limit of each step, with room for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Runs a test on a new server of each kind, at the same time.
async fn on_each(test: impl AsyncFn(&mut Server)) {
    on_each_with(&[], test).await;
}

/// A client of one server.
fn client(server: &Server) -> Client {
    client_of([server.address()])
}

/// A client with several endpoints.
pub(crate) fn client_of<const N: usize>(addresses: [SocketAddr; N]) -> Client {
    let endpoints = addresses.map(|address| format!("http://{address}"));
    Client::lazy(ConnectOptions::new(endpoints)).expect("addresses are endpoints")
}

/// The number of keys that begin with `prefix`.
async fn keys_below(client: &Client, prefix: &str) -> i64 {
    let count = Range {
        count_only: true,
        ..Range::new(KeyRange::prefix(prefix.to_owned()))
    };
    client.range(count).await.expect("a read").count
}

/// Reads a counter and writes the next number without a condition, so concurrent calls lose counts.
async fn increment(client: &Client, key: &'static str) {
    let now = number(client, key).await;
    client
        .put(key, (now + 1).to_string())
        .await
        .expect("a write");
}

/// The number that a key holds.
async fn number(client: &Client, key: &'static str) -> u64 {
    let kv = client.get(key).await.expect("a read");
    kv.map_or(0, |kv| {
        String::from_utf8_lossy(&kv.value)
            .parse()
            .expect("a number")
    })
}
