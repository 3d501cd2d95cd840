//! How the command starts and stops.

use std::net::{TcpListener, UdpSocket};

use keystead_tests::{Process, Server, free_address, keystead};
use rustix::process::Signal;

use super::process::Nameserver;

#[tokio::test]
async fn bad_options_are_refused_with_their_cause() {
    let (tcp, udp) = (free_address(), free_address());
    let _taken = (
        TcpListener::bind(tcp).expect("a free port"),
        UdpSocket::bind(udp).expect("a free port"),
    );
    let endpoints = format!("--endpoints={}", free_address());
    for (option, code, cause) in [
        ("--domain=my domain", 1, "' ' is not an ASCII letter"),
        ("--domain=.", 1, "the name or a part of it is empty"),
        ("--listen=8600", 1, "invalid socket address"),
        ("--max-addresses=0", 1, "0 is not in 1.."),
        ("--upstream=dns.example.com", 1, "invalid socket address"),
        ("--ttl=1500ms", 128, "a whole number of seconds"),
        ("--ttl=600000h", 128, "at most 2147483647"),
        (&format!("--listen={tcp}"), 1, "listen for DNS over TCP"),
        (&format!("--listen={udp}"), 1, "listen for DNS over UDP"),
        (&format!("--http={tcp}"), 1, "listen for HTTP on 127.0.0.1"),
    ] {
        let arguments = ["dns", &endpoints, "--listen=127.0.0.1:0", option];
        let mut process = Process::start(keystead(), &arguments);
        assert_eq!(process.ended().await.code(), Some(code), "{option}");
        assert!(process.log().contains(cause), "{option}");
    }
}

#[tokio::test]
async fn sigterm_ends_it_without_an_error() {
    let server = Server::keystead().await;
    let mut nameserver = Nameserver::ready(&server, &[]).await;
    nameserver.process.signal(Signal::TERM);
    assert!(nameserver.process.ended().await.success());
}
