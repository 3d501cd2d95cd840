//! Servers with certificates, tested with etcdctl and the Rust client. Tests whose flags exist in
//! etcd run there, too, and expect the same.

mod checks;
mod clients;
mod ended;
mod handshake_errors;
mod http;
mod members;
mod recipe;
mod refused;
mod reload;
mod users;

use std::time::Duration;

use keystead_client::{Client, ConnectOptions, Identity, Tls};
use keystead_tests::{Authority, Issued, Kind, Server, keystead, optional_oracle};
use tempfile::TempDir;
use tokio::process::Command;

/// The time limit of calls that must succeed, with room for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Starts a server that listens with TLS, and waits until it responds to a client with the
/// certificate `identity`. `None` if `kind` is etcd and etcd is not installed.
async fn start(
    kind: Kind,
    arguments: &[&str],
    ca: &str,
    identity: Option<&Issued>,
) -> Option<Server> {
    let mut server = Server::prepare(kind, arguments, &[])?;
    server.listen_encrypted();
    server.launch();
    let client = client(&server, ca, identity).with_deadline(TIMEOUT);
    if let Err(error) = client.get("ready").await {
        panic!("{kind:?}: {error}; its log:\n{}", server.log());
    }
    Some(server)
}

/// A Rust client that trusts `ca` and shows the certificate `identity`.
fn client(server: &Server, ca: &str, identity: Option<&Issued>) -> Client {
    let tls = Tls {
        ca: Some(ca.into()),
        identity: identity.map(|issued| Identity {
            certificate: issued.certificate.clone().into(),
            key: issued.key.clone().into(),
        }),
        ..Tls::default()
    };
    let options = ConnectOptions {
        tls,
        ..ConnectOptions::new([format!("https://{}", server.address())])
    };
    Client::lazy(options).expect("an address is an endpoint")
}

/// Runs etcdctl, or `keystead` if that is missing, and returns its output. `None` if it fails.
async fn etcdctl(server: &Server, certificates: &[&str], words: &[&str]) -> Option<String> {
    let mut command = Command::new(optional_oracle("etcdctl").unwrap_or_else(keystead));
    command
        .arg(format!("--endpoints=https://{}", server.address()))
        .args(["--command-timeout=60s", "--dial-timeout=60s"])
        .args(certificates)
        .args(words)
        .env_clear()
        .kill_on_drop(true);
    let output = command.output().await.expect("etcdctl runs");
    let written = String::from_utf8_lossy(&output.stdout).into_owned();
    output.status.success().then_some(written)
}

/// An authority and a server certificate that it issued.
struct Secured {
    _directory: TempDir,
    authority: Authority,
    server: Issued,
}

impl Secured {
    fn new() -> Secured {
        let directory = tempfile::tempdir().expect("a directory");
        let authority = Authority::new(directory.path(), "authority");
        Secured {
            server: authority.issue("server"),
            authority,
            _directory: directory,
        }
    }

    /// The flags for a server with this certificate.
    fn flags(&self) -> Vec<&str> {
        let Issued { certificate, key } = &self.server;
        vec!["--cert-file", certificate, "--key-file", key]
    }

    /// Like `flags`, and the server requires a certificate from every client.
    fn flags_with_client_auth(&self) -> Vec<&str> {
        let ca = [
            "--client-cert-auth",
            "--trusted-ca-file",
            &self.authority.ca,
        ];
        [self.flags(), ca.to_vec()].concat()
    }
}
