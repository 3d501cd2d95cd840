//! Two clusters behind one name, and the outages between them and a client.

use std::future::pending;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use keystead_proto::etcdserverpb::{AuthenticateRequest, AuthenticateResponse};
use tokio::io::{DuplexStream, duplex};
use tokio::sync::watch;
use tokio::time::sleep;
use tonic::Code;

use crate::engine::channel::{Boxed, in_memory};
use crate::simulation::grpc::{self, Rpc, decode, framed};
use crate::simulation::server::{Host, Shared, call};
use crate::types::mutex::Mutex;
use crate::{Client, ConnectOptions};

pub(super) const ENDPOINT: &str = "http://store.invalid:1";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outage {
    Refused,
    Silent,
    NoQuorum,
    Http503,
    /// The member has moved, so a client's old address does not help.
    SilentDns,
}

impl Outage {
    pub(super) const ALL: [Outage; 5] = [
        Outage::Refused,
        Outage::Silent,
        Outage::NoQuorum,
        Outage::Http503,
        Outage::SilentDns,
    ];
}

#[derive(Clone)]
pub(super) struct Network {
    pub clusters: [Arc<Shared>; 2],
    pub settings: Arc<Mutex<Settings>>,
    /// The proxy has responded with 503 to a request that may write.
    pub proxied_write: Arc<Mutex<bool>>,
    outage: watch::Sender<Option<Outage>>,
}

pub(super) struct Settings {
    /// The cluster that DNS returns.
    pub answer: Result<u16, io::ErrorKind>,
    pub lookup_time: Duration,
    pub response_time: Duration,
    /// The only endpoint that accepts connections.
    pub endpoint: &'static str,
    pub other_endpoints: Outage,
    /// What the next dials meet, as behind a load balancer with a dead member.
    pub bad_dials: Vec<Outage>,
    /// If set, it is also the only valid token.
    pub password: Option<&'static str>,
}

impl Network {
    /// Becomes the network of this thread.
    pub(super) fn start() -> Network {
        let cluster = |()| {
            Arc::new(Shared {
                store: watch::Sender::default(),
                hosts: vec![Host::default()],
                loses_responses: Mutex::new(false),
                traffic: Arc::default(),
            })
        };
        let network = Network {
            clusters: [(); 2].map(cluster),
            settings: Arc::new(Mutex::new(Settings {
                answer: Ok(0),
                lookup_time: Duration::ZERO,
                response_time: Duration::ZERO,
                endpoint: ENDPOINT,
                other_endpoints: Outage::Refused,
                bad_dials: Vec::new(),
                password: None,
            })),
            proxied_write: Arc::default(),
            outage: watch::Sender::new(None),
        };
        in_memory::install(network.clone());
        network
    }

    pub(super) fn client(&self) -> Client {
        Client::lazy(ConnectOptions::new([ENDPOINT])).expect("it is valid")
    }

    /// Begins or ends an outage. The open connections break, or fall silent.
    pub(super) async fn set(&self, outage: Option<Outage>) {
        self.outage.send_replace(outage);
        sleep(Duration::from_millis(1)).await;
    }

    /// The number of keys in each cluster.
    pub(super) fn keys(&self) -> [usize; 2] {
        self.clusters
            .each_ref()
            .map(|it| it.store.borrow().keys.len())
    }

    async fn respond(&self, cluster: &Shared, mut rpc: Rpc) -> Option<()> {
        let delay = self.settings.lock().response_time;
        if !delay.is_zero() {
            sleep(delay).await;
        }
        let (outage, password) = (*self.outage.borrow(), self.settings.lock().password);
        match (outage, password) {
            (Some(Outage::Http503), _) => {
                let reads = ["LeaseKeepAlive", "Watch", "Range", "Status", "MemberList"];
                *self.proxied_write.lock() |= !reads.contains(&&*rpc.method);
                rpc.http_error(503)
            }
            (Some(Outage::NoQuorum), _) if rpc.headers.contains_key("hasleader") => {
                rpc.end((Code::Unavailable, "etcdserver: no leader"))
            }
            (Some(Outage::NoQuorum), _) => rpc.cancelled().await,
            (_, Some(password)) if rpc.method == "Authenticate" => {
                let token = decode::<AuthenticateRequest>(rpc.next().await?).password;
                match token == password {
                    true => rpc.finish(framed(&AuthenticateResponse {
                        header: None,
                        token,
                    })),
                    false => rpc.end((Code::InvalidArgument, "etcdserver: authentication failed")),
                }
            }
            (_, Some(password)) if rpc.headers.get("token").is_none_or(|it| it != password) => {
                rpc.end((Code::Unauthenticated, "etcdserver: invalid auth token"))
            }
            _ => call(cluster, &cluster.hosts[0], rpc, || false).await,
        }
    }

    async fn serve(self, cluster: usize, socket: DuplexStream) {
        let mut outage = self.outage.subscribe();
        let respond = |rpc| self.respond(&self.clusters[cluster], rpc);
        let mut serving = Box::pin(grpc::serve(socket, u32::MAX, respond));
        tokio::select! {
            _ = &mut serving => return,
            _ = outage.changed() => {}
        }
        let _ = outage.wait_for(|it| *it != Some(Outage::Silent)).await;
    }
}

/// The port of an address stands for the cluster.
impl in_memory::Network for Network {
    fn look_up<'a>(&'a self, _: &'a str) -> Boxed<'a, io::Result<Vec<SocketAddr>>> {
        Box::pin(async {
            let mut outage = self.outage.subscribe();
            let _ = outage.wait_for(|it| *it != Some(Outage::SilentDns)).await;
            let time = self.settings.lock().lookup_time;
            sleep(time).await;
            Ok(vec![([192, 0, 2, 1], self.settings.lock().answer?).into()])
        })
    }

    fn connect<'a>(
        &'a self,
        endpoint: &'a str,
        address: SocketAddr,
    ) -> Boxed<'a, io::Result<in_memory::Socket>> {
        let mut settings = self.settings.lock();
        let is_gone = endpoint != settings.endpoint;
        let outage = is_gone
            .then_some(settings.other_endpoints)
            .or(settings.bad_dials.pop())
            .or(*self.outage.borrow());
        Box::pin(async move {
            match outage {
                Some(Outage::Refused | Outage::SilentDns) => {
                    Err(io::ErrorKind::ConnectionRefused.into())
                }
                Some(Outage::Silent) => pending().await,
                _ => {
                    let (client, server) = duplex(1 << 16);
                    tokio::spawn(self.clone().serve(address.port().into(), server));
                    Ok((client, in_memory::SendQueue::Unknown))
                }
            }
        })
    }
}
