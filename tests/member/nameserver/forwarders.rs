//! The resolvers of the manual in front of a nameserver, and a server that stands for the rest of
//! DNS. None of them asks another server.

use std::fs;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;

use hickory_resolver::proto::op::{Message, Query};
use hickory_resolver::proto::rr::{Name, RecordType};
use keystead_tests::{Process, free_address, skip_unless_long};
use rustix::process::Signal;
use tempfile::TempDir;
use tokio::net::UdpSocket;
use tokio::time::timeout;

use super::TIMEOUT;
use super::process::Nameserver;
use super::programs::{from_conda, installed, recipe};

/// A running resolver.
pub struct Forwarder {
    pub name: &'static str,
    pub address: SocketAddr,
    process: Process,
    directory: TempDir,
}

impl Forwarder {
    /// Starts a server that knows the names below `test` in `hosts`, which has the form of a hosts
    /// file.
    pub async fn upstream(hosts: &str) -> Option<Forwarder> {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let file = directory.path().join("hosts");
        fs::write(&file, hosts).expect("it can be written");
        let configuration = format!("local=/test/\naddn-hosts={}", file.display());
        Forwarder::dnsmasq(directory, &configuration).await
    }

    /// Replaces the names of an upstream server.
    pub fn set_hosts(&self, hosts: &str) {
        fs::write(self.directory.path().join("hosts"), hosts).expect("it can be written");
        self.process.signal(Signal::HUP);
    }

    /// Starts those of dnsmasq, BIND and CoreDNS that are installed, only in the long run.
    pub async fn all(nameserver: &Nameserver, upstream: &Forwarder) -> Vec<Forwarder> {
        if skip_unless_long() {
            return Vec::new();
        }
        let directory = || tempfile::tempdir().expect("a temporary directory");
        let recipe = |text| recipe(text).replace("8600", &nameserver.dns.port().to_string());
        let upstream_port = upstream.address.port();
        let dnsmasq = format!("{}server=127.0.0.1#{upstream_port}", recipe("server=/"));
        let all = [
            Forwarder::dnsmasq(directory(), &dnsmasq).await,
            Forwarder::bind(directory(), &recipe("type forward"), upstream_port).await,
            Forwarder::coredns(directory(), &recipe("forward . ")).await,
        ];
        all.into_iter().flatten().collect()
    }

    async fn dnsmasq(directory: TempDir, recipe: &str) -> Option<Forwarder> {
        let (program, address) = (installed("dnsmasq")?, free_address());
        let port = address.port();
        let own =
            format!("port={port}\nlisten-address=127.0.0.1\nbind-interfaces\nno-resolv\nno-hosts");
        let file = configure(directory.path(), &format!("{own}\n{recipe}\n"));
        let process = Process::start(program, &["--no-daemon", "-C", &file]);
        Some(Forwarder::listening("dnsmasq", address, process, directory).await)
    }

    async fn bind(directory: TempDir, recipe: &str, upstream_port: u16) -> Option<Forwarder> {
        let (program, address) = (installed("named")?, free_address());
        let (path, port) = (directory.path().display(), address.port());
        // The upstream server is the root too. It signs nothing, so no name is validated.
        let hints = ". 3600 NS root.test.\nroot.test. 3600 A 127.0.0.1\n";
        fs::write(directory.path().join("hints"), hints).expect("it can be written");
        let configuration = format!(
            r#"options {{
                directory "{path}"; pid-file none; session-keyfile none; max-cache-size 16m;
                listen-on port {port} {{ 127.0.0.1; }}; listen-on-v6 {{ none; }};
                port {upstream_port}; forward only; forwarders {{ 127.0.0.1 port {upstream_port}; }};
                dnssec-validation auto; validate-except {{ keystead; test; }};
            }};
            controls {{ }};
            zone "." {{ type hint; file "hints"; }};
            {recipe}"#
        );
        let file = configure(directory.path(), &configuration);
        let process = Process::start(program, &["-g", "-4", "-n", "1", "-c", &file]);
        process.logs(" running\n").await;
        Some(Forwarder::listening("BIND", address, process, directory).await)
    }

    async fn coredns(directory: TempDir, recipe: &str) -> Option<Forwarder> {
        let (program, address) = (from_conda("coredns", "1.8.4").await?, free_address());
        let file = configure(directory.path(), &recipe.replace('{', "{\nbind 127.0.0.1"));
        let port = address.port().to_string();
        let process = Process::start(program, &["-conf", &file, "-dns.port", &port]);
        process.logs("CoreDNS-").await;
        Some(Forwarder::listening("CoreDNS", address, process, directory).await)
    }

    async fn listening(
        name: &'static str,
        address: SocketAddr,
        mut process: Process,
        directory: TempDir,
    ) -> Forwarder {
        process.listens(address).await;
        Forwarder {
            name,
            address,
            process,
            directory,
        }
    }
}

/// Writes a configuration file, and returns its path.
pub fn configure(directory: &Path, text: &str) -> String {
    let file = directory.join("configuration");
    fs::write(&file, text).expect("it can be written");
    file.display().to_string()
}

/// The addresses that the simplest client finds: it has neither EDNS nor TCP, and follows no alias.
pub async fn look_up(server: SocketAddr, name: &str, kind: RecordType) -> Vec<IpAddr> {
    let mut query = Message::query();
    query.metadata.recursion_desired = true;
    query.add_query(Query::query(Name::from_ascii(name).expect("a name"), kind));
    let socket = UdpSocket::bind("127.0.0.1:0").await.expect("a socket");
    socket.connect(server).await.expect("an address");
    let sent = socket.send(&query.to_vec().expect("a query")).await;
    sent.expect("it is sent");
    let mut buffer = [0; 512];
    let received = timeout(TIMEOUT, socket.recv(&mut buffer)).await;
    let length = received.expect("a response").expect("a datagram");
    let response = Message::from_vec(&buffer[..length]).expect("a response");
    assert!(!response.metadata.truncation, "{name} is truncated");
    let records = response.answers.iter();
    records.filter_map(|it| it.data.ip_addr()).collect()
}
