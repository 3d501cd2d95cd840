//! The nameserver as a process.

use std::net::SocketAddr;

use http::Request;
use keystead_tests::{Process, Server, eventually, free_address, http, keystead, metric};
use serde_json::Value;

/// A running `keystead dns`.
pub struct Nameserver {
    pub process: Process,
    pub dns: SocketAddr,
    pub http: SocketAddr,
}

impl Nameserver {
    /// Starts the command with further arguments, and waits until it listens. It looks up host
    /// names only if the arguments name an upstream server.
    pub async fn start(server: &Server, arguments: &[&str]) -> Nameserver {
        let (dns, http) = (free_address(), free_address());
        let addresses = [
            format!("--endpoints={}", server.address()),
            format!("--listen={dns}"),
            format!("--http={http}"),
        ];
        let addresses = addresses.each_ref().map(String::as_str);
        let mut words = [&["dns"], &addresses[..], arguments].concat();
        if !arguments.iter().any(|it| it.starts_with("--upstream")) {
            words.push("--no-lookups");
        }
        let mut process = Process::start(keystead(), &words);
        process.listens(http).await;
        Nameserver { process, dns, http }
    }

    /// Starts the command, and waits until it has read the registry.
    pub async fn ready(server: &Server, arguments: &[&str]) -> Nameserver {
        let nameserver = Nameserver::start(server, arguments).await;
        nameserver.reaches(1).await;
        nameserver
    }

    /// Waits until the responses include `revision`.
    pub async fn reaches(&self, revision: i64) {
        eventually("the revision", async || {
            let reached = self.json("/health").await["revision"].as_i64();
            reached.filter(|&reached| reached >= revision)
        })
        .await;
    }

    /// Waits until `/health` reports this state.
    pub async fn becomes(&self, state: &str) {
        let has_state = async || (self.json("/health").await["state"] == state).then_some(());
        eventually(state, has_state).await;
    }

    pub async fn json(&self, path: &str) -> Value {
        serde_json::from_str(&get(self.http, path).await.1).expect("the response is JSON")
    }

    /// The value of a series, which is named without the common prefix.
    pub async fn metric(&self, series: &str) -> f64 {
        metric(self.http, &format!("keystead_dns_{series}")).await
    }
}

/// The status and the body of the response.
pub async fn get(server: SocketAddr, path: &str) -> (u16, String) {
    let response = http(server, Request::get(path), "").await;
    let status = response.head()[..3].parse().expect("a status");
    (status, response.text().await)
}
