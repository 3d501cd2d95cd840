//! Steady requests through each entrance, and a record of who responded to them.

use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use hickory_resolver::proto::rr::RecordType;
use keystead_client::mutex::Mutex;
use keystead_tests::eventually;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::instance::Instance;
use crate::nameserver::forwarders::look_up;

/// The clients of each entrance, and the pause between a client's requests.
const CLIENTS: usize = 2;
const PAUSE: Duration = Duration::from_millis(20);
/// A front has stopped using an instance if this many requests of each client in a row go
/// elsewhere.
const WINDOW: usize = 25;

/// How a client reaches the service.
#[derive(Clone, Copy)]
pub enum Entrance {
    Proxy(SocketAddr),
    /// It asks this resolver for each request, and connects to that port of the first address.
    Resolver(SocketAddr, u16),
}

/// For each request, the instance that served it or else what went wrong.
type Outcomes = Arc<Mutex<Vec<Result<SocketAddr, String>>>>;

pub struct Load {
    clients: Vec<(&'static str, Outcomes)>,
    _tasks: JoinSet<()>,
}

impl Load {
    pub fn start(entrances: &[(&'static str, Entrance)]) -> Load {
        let (mut clients, mut tasks) = (Vec::new(), JoinSet::new());
        for (name, entrance) in entrances.repeat(CLIENTS) {
            let outcomes = Outcomes::default();
            clients.push((name, outcomes.clone()));
            tasks.spawn(async move {
                loop {
                    let response = entrance.request().await.unwrap_or_else(|it| it.to_string());
                    outcomes.lock().push(served_by(&response).ok_or(response));
                    sleep(PAUSE).await;
                }
            });
        }
        Load {
            clients,
            _tasks: tasks,
        }
    }

    /// Waits until every client's latest requests, all made after this call, have reached exactly
    /// these instances.
    pub async fn reaches_only(&self, instances: &[Instance]) {
        let expected = BTreeSet::from_iter(instances.iter().map(|it| it.address));
        let marks = Vec::from_iter(self.clients.iter().map(|it| it.1.lock().len()));
        for ((name, outcomes), mark) in self.clients.iter().zip(marks) {
            eventually(&format!("{name} to use {expected:?}"), async || {
                let outcomes = outcomes.lock();
                let latest = outcomes[mark..].last_chunk::<WINDOW>()?;
                let reached = BTreeSet::from_iter(latest.iter().flatten().copied());
                (reached == expected).then_some(())
            })
            .await;
        }
    }

    /// Forgets the requests that came before the fronts knew the service.
    pub fn forget_losses(&self) {
        for (_, outcomes) in &self.clients {
            outcomes.lock().retain(Result::is_ok);
        }
    }

    pub fn assert_no_loss(&self) {
        for (name, outcomes) in &self.clients {
            let outcomes = outcomes.lock();
            let lost = Vec::from_iter(outcomes.iter().filter(|it| it.is_err()));
            println!("{name}: {} requests, {} lost", outcomes.len(), lost.len());
            assert_eq!(lost.first(), None, "{name}");
        }
    }
}

impl Entrance {
    /// The whole response to one request.
    pub async fn request(self) -> io::Result<String> {
        let address = match self {
            Entrance::Proxy(address) => address,
            Entrance::Resolver(resolver, port) => {
                let found = look_up(resolver, "api.keystead.", RecordType::A).await;
                (*found.first().ok_or(io::Error::other("no address"))?, port).into()
            }
        };
        let mut stream = TcpStream::connect(address).await?;
        stream
            .write_all(b"GET / HTTP/1.0\r\nhost: api\r\n\r\n")
            .await?;
        let mut response = String::new();
        stream.read_to_string(&mut response).await?;
        Ok(response)
    }
}

fn served_by(response: &str) -> Option<SocketAddr> {
    let (head, body) = response.split_once("\r\n\r\n")?;
    body.parse().ok().filter(|_| head.contains(" 200 OK"))
}
