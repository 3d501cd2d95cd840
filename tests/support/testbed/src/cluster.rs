//! A cluster of real processes on this machine, of Keystead or etcd. Each member has a data
//! directory, free ports and a relay through which the other members reach it. The cluster stops
//! when it is dropped.

use std::time::{Duration, Instant};

use keystead_proto::etcdserverpb::kv_client::KvClient;
use keystead_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use keystead_proto::etcdserverpb::{
    HashKvRequest, MoveLeaderRequest, RangeRequest, StatusRequest, StatusResponse,
};
use tokio::time::{sleep, timeout};
use tonic::transport::Channel;
use tonic::{Response, Status};

use crate::network::Network;
use crate::ports::free_addresses;
use crate::server::{Kind, Server};

/// How long a cluster may take to agree once no fault is left.
const TIMEOUT: Duration = Duration::from_secs(90);
/// The time limit of a request to a single member.
const RESPONSE_LIMIT: Duration = Duration::from_secs(10);

/// Members that know each other from a static `--initial-cluster`.
pub struct Cluster {
    kind: Kind,
    members: Vec<Server>,
    network: Network,
}

/// How members reach each other.
enum Route {
    Relayed,
    Direct,
}

impl Cluster {
    /// Starts a new cluster and waits until every member responds to a linearizable read. Returns
    /// `None` if etcd is not installed.
    pub async fn start(kind: Kind, members: usize, arguments: &[&str]) -> Option<Cluster> {
        let cluster = Cluster::prepare(kind, members, arguments).await?;
        Some(cluster.launch().await)
    }

    /// Like [`start`](Self::start), but the members bypass the relays, which accept connections for
    /// a dead member too. [`network`](Self::network) has no effect.
    pub async fn start_direct(kind: Kind, members: usize, arguments: &[&str]) -> Option<Cluster> {
        let cluster = Cluster::configure(kind, members, 0, Route::Direct, arguments).await?;
        Some(cluster.launch().await)
    }

    async fn launch(mut self) -> Cluster {
        for member in &mut self.members {
            member.launch();
        }
        self.ready().await;
        self
    }

    /// Prepares a cluster without starting its members.
    pub async fn prepare(kind: Kind, members: usize, arguments: &[&str]) -> Option<Cluster> {
        Cluster::prepare_with_spares(kind, members, 0, arguments).await
    }

    /// Prepares a cluster and `spares` more members that do not belong to it yet. A test can add
    /// and start them later; each spare knows all members before it.
    pub async fn prepare_with_spares(
        kind: Kind,
        founders: usize,
        spares: usize,
        arguments: &[&str],
    ) -> Option<Cluster> {
        Cluster::configure(kind, founders, spares, Route::Relayed, arguments).await
    }

    /// Like [`Cluster::prepare_with_spares`], without relays, so the peer URL of a stopped member
    /// refuses connections.
    pub async fn prepare_direct(
        kind: Kind,
        founders: usize,
        spares: usize,
        arguments: &[&str],
    ) -> Option<Cluster> {
        Cluster::configure(kind, founders, spares, Route::Direct, arguments).await
    }

    async fn configure(
        kind: Kind,
        founders: usize,
        spares: usize,
        route: Route,
        arguments: &[&str],
    ) -> Option<Cluster> {
        kind.build().await;
        let members = founders + spares;
        let (relays, peers) = (free_addresses(members), free_addresses(members));
        let advertised = match route {
            Route::Relayed => &relays,
            Route::Direct => &peers,
        };
        let listed: Vec<String> = (0..members)
            .map(|member| format!("{}=http://{}", name(member), advertised[member]))
            .collect();
        let server = |member: usize| {
            let known = founders.max(member + 1);
            let mut all = vec!["--initial-cluster".to_owned(), listed[..known].join(",")];
            all.extend(arguments.iter().map(|&argument| argument.to_owned()));
            if member >= founders {
                all.extend(["--initial-cluster-state", "existing"].map(str::to_owned));
            }
            let url = format!("http://{}", advertised[member]);
            Server::member(kind, &name(member), peers[member], &url, &all)
        };
        let servers: Option<Vec<Server>> = (0..members).map(server).collect();
        let servers = servers?;
        let pids = servers.iter().map(Server::watched_pid).collect();
        Some(Cluster {
            kind,
            network: Network::start(&relays, &peers, pids).await,
            members: servers,
        })
    }

    /// The program that the members run.
    pub fn kind(&self) -> Kind {
        self.kind
    }

    /// The number of members, including spares.
    pub fn size(&self) -> usize {
        self.members.len()
    }

    /// A member, to start, stop or pause it.
    pub fn member(&mut self, member: usize) -> &mut Server {
        &mut self.members[member]
    }

    /// All members.
    pub fn members(&self) -> &[Server] {
        &self.members
    }

    /// The links between the members.
    pub fn network(&self) -> &Network {
        &self.network
    }

    /// A connection to a member, opened on first use.
    pub fn channel(&self, member: usize) -> Channel {
        self.members[member].channel()
    }

    /// Waits until every started member responds to a linearizable read.
    pub async fn ready(&mut self) {
        for (member, server) in self.members.iter_mut().enumerate() {
            if server.is_started()
                && let Err(ended) = server.response_or_end().await
            {
                panic!(
                    "member {member} exited unexpectedly ({ended}):\n{}",
                    server.log()
                );
            }
        }
    }

    /// The status that a member reports.
    pub async fn status(&self, member: usize) -> Result<StatusResponse, Status> {
        within(MaintenanceClient::new(self.channel(member)).status(StatusRequest {})).await
    }

    /// Waits until all started members report the same leader, and returns its index.
    pub async fn leader(&self) -> usize {
        let begin = Instant::now();
        loop {
            if let Some(leader) = self.agreed_leader().await {
                return leader;
            }
            self.assert_within_timeout(begin, "the members do not agree on a leader");
            sleep(Duration::from_millis(20)).await;
        }
    }

    /// Repeats `move-leader` until this member leads.
    pub async fn move_leader(&self, member: usize) {
        let attempt = async || {
            let target_id = self.status(member).await.ok()?.header?.member_id;
            let mut leader = MaintenanceClient::new(self.channel(self.leader().await));
            within(leader.move_leader(MoveLeaderRequest { target_id }))
                .await
                .ok()
        };
        let begin = Instant::now();
        while attempt().await.is_none() {
            self.assert_within_timeout(begin, "the leadership does not move");
            sleep(Duration::from_millis(20)).await;
        }
    }

    async fn agreed_leader(&self) -> Option<usize> {
        let (mut own, mut named) = (Vec::new(), Vec::new());
        for member in (0..self.size()).filter(|it| self.members[*it].is_started()) {
            let status = self.status(member).await.ok()?;
            own.push((status.header?.member_id, member));
            named.push((status.leader, status.raft_term));
        }
        let (leader, term) = *named.first()?;
        let agreed = leader != 0 && named.iter().all(|it| *it == (leader, term));
        let place = own.iter().find(|(id, _)| *id == leader);
        place.filter(|_| agreed).map(|(_, member)| *member)
    }

    /// Waits until all started members are at the same revision, and fails unless HashKV returns
    /// the same hash on each. Returns that revision.
    pub async fn assert_equal(&self) -> i64 {
        let revision = self.settled().await;
        let mut hashes = Vec::new();
        for member in (0..self.size()).filter(|it| self.members[*it].is_started()) {
            let request = HashKvRequest { revision };
            let response =
                within(MaintenanceClient::new(self.channel(member)).hash_kv(request)).await;
            let response = response.unwrap_or_else(|status| panic!("member {member}: {status}"));
            hashes.push((
                response.hash,
                response.compact_revision,
                response.hash_revision,
            ));
        }
        assert!(
            hashes.iter().all(|it| it.0 == hashes[0].0),
            "the members differ at revision {revision}: hash, compacted, hashed {hashes:?}"
        );
        revision
    }

    async fn settled(&self) -> i64 {
        let begin = Instant::now();
        loop {
            let mut revisions = Vec::new();
            for member in (0..self.size()).filter(|it| self.members[*it].is_started()) {
                let read = RangeRequest {
                    key: "ready".into(),
                    serializable: true,
                    ..Default::default()
                };
                let response = within(KvClient::new(self.channel(member)).range(read)).await;
                revisions.push(response.ok().and_then(|it| it.header).map(|it| it.revision));
            }
            if let Some(revision) = revisions[0]
                && revisions.iter().all(|it| *it == Some(revision))
            {
                return revision;
            }
            self.assert_within_timeout(
                begin,
                &format!("the members are at different revisions: {revisions:?}"),
            );
            sleep(Duration::from_millis(20)).await;
        }
    }

    fn assert_within_timeout(&self, begin: Instant, what: &str) {
        assert!(begin.elapsed() < TIMEOUT, "{what} after {TIMEOUT:?}");
    }
}

fn name(member: usize) -> String {
    format!("m{member}")
}

async fn within<T>(call: impl Future<Output = Result<Response<T>, Status>>) -> Result<T, Status> {
    match timeout(RESPONSE_LIMIT, call).await {
        Ok(response) => response.map(Response::into_inner),
        Err(_) => Err(Status::deadline_exceeded("no answer from the member")),
    }
}
