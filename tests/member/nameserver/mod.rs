//! `keystead dns` with the programs that use it. `process` runs the command, and `dig` asks it.
//! `programs` finds the others and their recipes, and `forwarders` puts resolvers in front of it.

mod dig;
pub mod forwarders;
pub mod haproxy;
mod host_names;
mod outages;
pub mod process;
pub mod programs;
mod prometheus;
mod records;
mod sizes;
mod start;
mod tags;
mod transport;

use std::time::Duration;

use keystead_client::{CallOptions, Client, ConnectOptions};
use keystead_tests::{Server, on_each_with};
use serde_json::{Value, json};

/// The time limit of each step, with room for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Runs a test on a new server of each kind, at the same time.
pub async fn on_each(test: impl AsyncFn(&mut Server)) {
    on_each_with(&["--bcrypt-cost", "4"], test).await;
}

pub fn connect_options(server: &Server) -> ConnectOptions {
    ConnectOptions {
        call: CallOptions {
            deadline: TIMEOUT,
            ..CallOptions::default()
        },
        wait_for_server: true,
        keepalive_timeout: TIMEOUT,
        ..ConnectOptions::new([server.address().to_string()])
    }
}

pub fn client(server: &Server) -> Client {
    Client::lazy(connect_options(server)).expect("an address is an endpoint")
}

/// Writes a key below `services/`, and returns the revision.
async fn put(client: &Client, key: &str, value: Value) -> i64 {
    let put = client.put(format!("services/{key}"), value.to_string());
    put.await.expect("a write").header.revision
}

pub async fn delete(client: &Client, key: &str) -> i64 {
    let delete = client.delete(format!("services/{key}"));
    delete.await.expect("a deletion").header.revision
}

/// Adds an endpoint as Go's library does, without a lease.
pub async fn add(client: &Client, service: &str, address: &str, metadata: Value) -> i64 {
    let value = json!({"Op": 0, "Addr": address, "Metadata": metadata});
    put(client, &format!("{service}/{address}"), value).await
}

/// Adds an endpoint whose health check fails.
async fn add_failing(client: &Client, service: &str, address: &str) -> i64 {
    let value = json!({"Op": "failing", "Address": address, "Reason": "refused", "Since": 1});
    put(client, &format!("{service}#failing/{address}#1"), value).await
}
