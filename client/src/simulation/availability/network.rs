//! Routes connections and calls to the members of a deployment, delays them, and applies the state
//! of each member.

use std::io;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use keystead_proto::etcdserverpb::{
    AuthenticateResponse, LeaseRevokeResponse, Member, MemberListResponse, ResponseHeader,
};
use prost::Message as _;
use tokio::io::{
    AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, ReadHalf, WriteHalf, duplex, split,
};
use tokio::sync::{Notify, mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, sleep_until};
use tonic::Code;

use super::SITE_SIZE;
use super::costs::{HANDSHAKE_UNITS, LOGIN_UNITS, Resource};
use super::deployment::{Deployment, Health, Login, Proxy, State, Topology};
use crate::channel::Boxed;
use crate::channel::in_memory::{self, Network};
use crate::simulation::cluster::{Cluster, Faults};
use crate::simulation::grpc::{self, Rpc, framed};
use crate::simulation::server;
use crate::simulation::store::Refusal;

const PIPE_BYTES: usize = 1 << 16;
/// How long a stream that requires a leader outlives it: three election timeouts, as in etcd.
const LEADERLESS_STREAM: Duration = Duration::from_secs(3);
const PASSWORD_CHECK: Duration = Duration::from_millis(100);

/// Starts a healthy deployment, which becomes the network of this thread.
pub(super) fn deploy(topology: Topology, login: Login, round_trip: Duration) -> Deployment {
    let cluster = Cluster::start(Faults::Mild);
    let deployment = Deployment {
        topology,
        login,
        round_trip,
        shared: cluster.shared.clone(),
        costs: Arc::default(),
        state: watch::Sender::new(State::healthy()),
    };
    tokio::spawn(async move { cluster.pass(Duration::MAX).await });
    in_memory::install(deployment.clone());
    deployment
}

/// Where a name has an address for each member, the port stands for the member.
impl Network for Deployment {
    fn look_up(&self) -> Boxed<'_, io::Result<Vec<SocketAddr>>> {
        Box::pin(async {
            let time = self.state.borrow().lookup_time;
            sleep(time.ok_or(io::ErrorKind::TimedOut)?).await;
            let state = self.state.borrow();
            let members = match self.topology {
                Topology::ChangingName => &state.listed[..],
                _ => &[0],
            };
            let ipv6 = state
                .has_broken_ipv6
                .then_some(IpAddr::V6(Ipv6Addr::LOCALHOST));
            let hosts = ipv6.into_iter().chain([IpAddr::from([192, 0, 2, 1])]);
            Ok(hosts
                .flat_map(|host| {
                    members
                        .iter()
                        .map(move |it| SocketAddr::new(host, *it as u16))
                })
                .collect())
        })
    }

    fn connect<'a>(
        &'a self,
        endpoint: &'a str,
        address: SocketAddr,
    ) -> Boxed<'a, io::Result<DuplexStream>> {
        Box::pin(async move {
            if address.is_ipv6() {
                return std::future::pending().await;
            }
            let socket = self.accept(endpoint, address);
            self.record(|state| {
                state.dials += 1;
                state.accepted += usize::from(socket.is_ok());
            });
            socket
        })
    }
}

impl Deployment {
    fn accept(&self, endpoint: &str, address: SocketAddr) -> io::Result<DuplexStream> {
        let state = self.state.borrow();
        let member = match self.topology {
            Topology::MemberList | Topology::TwoSites => endpoint[..1].parse().ok(),
            Topology::OneAddress => state.pick(),
            Topology::ChangingName => Some(address.port().into()),
            Topology::GrpcProxy => None,
        };
        let is_down = match member {
            Some(member) => state.health[member] == Health::Down,
            None => self.topology != Topology::GrpcProxy,
        };
        if is_down || state.proxy == Proxy::Down || !state.accepts_connections {
            return Err(io::ErrorKind::ConnectionRefused.into());
        }
        drop(state);

        let (client, server, upstream) = pipe(
            self.round_trip / 2,
            self.costs.cpu(member),
            &self.costs.link,
        );
        let (this, endpoint) = (self.clone(), endpoint.to_owned());
        tokio::spawn(async move {
            tokio::select! {
                _ = this.run_on(member, false, this.serve(&endpoint, member, server, upstream)) => {}
                () = this.until(|state| state.proxy == Proxy::Down) => {}
            }
        });
        Ok(client)
    }

    /// Runs `work`, except while `member` is silent or lacks a needed leader, and after it went
    /// down. `None` stands for the proxy.
    async fn run_on(
        &self,
        member: Option<usize>,
        needs_leader: bool,
        work: impl Future<Output = Option<()>>,
    ) -> Option<()> {
        let (mut work, mut state) = (pin!(work), self.state.subscribe());
        loop {
            let health = member.map_or(Health::Up, |it| state.borrow().health[it]);
            if health == Health::Down {
                return None;
            }
            let waits = needs_leader && state.borrow().leader.is_none();
            tokio::select! {
                biased;
                _ = state.changed() => {}
                ended = &mut work, if health == Health::Up && !waits => return ended,
            }
        }
    }

    async fn serve(
        &self,
        endpoint: &str,
        member: Option<usize>,
        socket: DuplexStream,
        upstream: Forwarding,
    ) -> Option<()> {
        let handshakes = if self.login == Login::None { 1 } else { 2 };
        let delay = self.state.borrow().handshake_delay;
        sleep(delay + self.round_trip * handshakes + self.round_trip / 2).await;
        if self.login != Login::None {
            let _turn = self.costs.handshakes[member.unwrap_or(2 * SITE_SIZE)]
                .turn()
                .await;
            if upstream.is_finished() {
                return None;
            }
            self.record(|state| state.handshakes += 1);
            // In steps, between which the member serves its connections.
            for _ in 0..HANDSHAKE_UNITS {
                self.costs.cpu(member).consume(1).await;
            }
        }
        let max_streams = self.state.borrow().max_streams;
        let go_away = Arc::new(Notify::new());
        self.record(|state| {
            state.connections.push((member, Arc::downgrade(&go_away)));
        });
        grpc::serve_until(socket, max_streams, go_away.notified(), |rpc| {
            self.route(endpoint, member, rpc)
        })
        .await
    }

    async fn route(&self, endpoint: &str, member: Option<usize>, mut rpc: Rpc) -> Option<()> {
        if member.is_none() && self.state.borrow().proxy == Proxy::WithoutRoutes {
            return rpc.http_error(404);
        }
        let member = member.or_else(|| self.state.borrow().pick())?;
        let method = rpc.method.clone();
        if self.state.borrow().health[member] == Health::Silent
            && ["LeaseKeepAlive", "Authenticate"].contains(&&*method)
        {
            self.record(|state| *state.silent_picks.entry(endpoint.to_owned()).or_default() += 1);
        }
        let requires_leader = rpc.headers.contains_key("hasleader");
        let refusal = |state: &State| state.refusal(member, &method, requires_leader);
        if let Some(refusal) = refusal(&self.state.borrow()) {
            return rpc.end(refusal);
        }
        if !rpc.headers.contains_key("keystead-spare") {
            self.record(|state| _ = state.in_use.insert(endpoint[1..].to_owned(), member));
        }
        let needs_leader = method == "LeaseKeepAlive" || (requires_leader && method != "Watch");
        let is_refused = async {
            while refusal(&self.state.borrow()).is_none() {
                self.until(|state| refusal(state).is_some()).await;
                if self
                    .state
                    .borrow()
                    .refusal(member, &method, false)
                    .is_none()
                {
                    sleep(LEADERLESS_STREAM).await;
                }
            }
        };
        tokio::select! {
            ended = self.run_on(Some(member), needs_leader, self.call(member, rpc)) => ended,
            () = is_refused => None,
        }
    }

    async fn call(&self, member: usize, mut rpc: Rpc) -> Option<()> {
        const STALE_TOKEN: Refusal = (Code::Unauthenticated, "etcdserver: invalid auth token");
        let header = Some(ResponseHeader {
            cluster_id: 1,
            member_id: member as u64 + 1,
            ..ResponseHeader::default()
        });
        rpc.suffix = LeaseRevokeResponse { header }.encode_to_vec();
        if rpc.method == "Authenticate" {
            return self.log_in(member, rpc).await;
        }
        if rpc.method == "MemberList" && self.state.borrow().is_single_member {
            let members = vec![Member::default()];
            return rpc.finish(framed(&MemberListResponse { header, members }));
        }
        if let Some(token) = rpc.headers.get("token") {
            let token: usize = token.to_str().ok()?.parse().ok()?;
            if !self.state.borrow().tokens[token].contains(&member) {
                return rpc.end(STALE_TOKEN);
            }
        }
        server::call(&self.shared, &self.shared.hosts[0], rpc).await
    }

    async fn log_in(&self, member: usize, mut rpc: Rpc) -> Option<()> {
        if self.state.borrow().lost_logins > 0 {
            self.change(|state| state.lost_logins -= 1);
            return std::future::pending().await;
        }
        sleep(PASSWORD_CHECK).await;
        self.costs.cpu(Some(member)).consume(LOGIN_UNITS).await;
        let token = self.state.borrow().tokens.len().to_string();
        let first = member - member % SITE_SIZE;
        self.change(|state| state.tokens.push(Vec::from_iter(first..first + SITE_SIZE)));
        rpc.finish(framed(&AuthenticateResponse {
            header: None,
            token,
        }))
    }
}

/// The task of one direction of a connection. It ends when its sender has left.
type Forwarding = JoinHandle<io::Result<()>>;

/// A connection on which data takes `delay` in each direction. Returns its ends, and the direction
/// towards the server.
fn pipe(
    delay: Duration,
    cpu: &Resource,
    link: &Resource,
) -> (DuplexStream, DuplexStream, Forwarding) {
    let ((client, near), (far, server)) = (duplex(PIPE_BYTES), duplex(PIPE_BYTES));
    let (near, far) = (split(near), split(far));
    let upstream = tokio::spawn(forward(near.0, far.1, delay, cpu.clone(), |_| 1));
    tokio::spawn(forward(far.0, near.1, delay, link.clone(), |bytes| bytes));
    (client, server, upstream)
}

/// `units` says how much of `resource` a packet of so many bytes needs.
async fn forward(
    mut from: ReadHalf<DuplexStream>,
    mut to: WriteHalf<DuplexStream>,
    delay: Duration,
    resource: Resource,
    units: fn(u32) -> u32,
) -> io::Result<()> {
    let (sent, mut in_flight) = mpsc::unbounded_channel();
    tokio::spawn(async move {
        let mut buffer = [0; 4096];
        while let Ok(length @ 1..) = from.read(&mut buffer).await {
            resource.consume(units(length as u32)).await;
            if sent
                .send((Instant::now() + delay, buffer[..length].to_vec()))
                .is_err()
            {
                return;
            }
        }
    });
    while let Some((arrival, data)) = in_flight.recv().await {
        sleep_until(arrival).await;
        to.write_all(&data).await?;
    }
    to.shutdown().await
}
