//! An instance of the service: a small HTTP server, and the `keystead register` beside it.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use keystead_tests::{Process, Server, eventually, keystead};
use rustix::process::Signal;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;

use crate::nameserver::client;

pub struct Instance {
    pub address: SocketAddr,
    is_serving: Arc<AtomicBool>,
    registration: Option<Process>,
    listening: JoinHandle<()>,
}

impl Instance {
    /// Starts an instance and registers it. Its port stays open until it is killed or the test
    /// ends.
    pub async fn start(server: &Server, address: SocketAddr) -> Instance {
        let listener = TcpListener::bind(address).await.expect("a free port");
        let is_serving = Arc::new(AtomicBool::new(true));
        let shared = is_serving.clone();
        let listening = tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(respond(stream, address, shared.clone()));
            }
        });
        let mut instance = Instance {
            address,
            is_serving,
            registration: None,
            listening,
        };
        instance.register(server, "healthy").await;
        instance
    }

    /// Waits until the registry lists it as `healthy` or as `failing`.
    pub async fn register(&mut self, server: &Server, health: &str) {
        let endpoints = format!("--endpoints={}", server.address());
        let address = self.address.to_string();
        let words = [&endpoints, "register", "services/api", &address, "--ttl=2m"];
        self.registration = Some(Process::start(keystead(), &words));
        let client = client(server);
        eventually(health, async || {
            let service = client.service("services/api").await.expect("a read");
            let entries = if health == "healthy" {
                service.healthy
            } else {
                service.failing
            };
            entries
                .into_iter()
                .find(|it| it.endpoint.address == address)
        })
        .await;
    }

    pub async fn withdraw(&mut self) {
        let mut registration = self.registration.take().expect("it is registered");
        registration.signal(Signal::TERM);
        assert!(registration.ended().await.success());
    }

    /// Closes the port and kills `keystead register`, so that the address stays registered.
    pub async fn kill(self) {
        self.listening.abort();
        self.listening.await.expect_err("it was aborted");

        let mut registration = self.registration.expect("it is registered");
        registration.stop(Signal::KILL);
    }

    /// A stopped instance responds with an error. Proxies would hide a refused connection by trying
    /// another instance.
    pub fn set_serving(&self, is_serving: bool) {
        self.is_serving.store(is_serving, SeqCst);
    }
}

async fn respond(mut stream: TcpStream, address: SocketAddr, is_serving: Arc<AtomicBool>) {
    let mut lines = BufReader::new(&mut stream).lines();
    while lines
        .next_line()
        .await
        .is_ok_and(|it| it.is_some_and(|it| !it.is_empty()))
    {}
    let status = if is_serving.load(SeqCst) {
        "200 OK"
    } else {
        "500 Stopped"
    };
    let body = address.to_string();
    let length = body.len();
    let response =
        format!("HTTP/1.1 {status}\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{body}");
    let _ = stream.write_all(response.as_bytes()).await;
}
