//! A member that stops on SIGTERM serves its clients until they have moved, and no longer.

use keystead_client::{Client, ConnectOptions, KeyRange, Watch};
use keystead_tests::{Cluster, Kind, Link, Relay, Server, eventually};
use rustix::process::{Pid, Signal, kill_process};
use tokio::time::timeout;
use tonic::Code;

use super::stalled_disk::page;
use super::streams::{end, watch};
use super::{TIMEOUT, leader_among, logs, put_eventually};

/// A cluster whose drain would outlast the test, and a client of its leader.
struct Scene {
    cluster: Cluster,
    leader: usize,
    client: Client,
    /// The client's only endpoint.
    proxy: Relay,
    /// The proxy's link to another member. It holds all new connections.
    way_out: Relay,
}

impl Scene {
    async fn new() -> Self {
        let cluster = Cluster::start(Kind::Keystead, 3, &["--drain-timeout=1h"]).await;
        let cluster = cluster.expect("only etcd may be missing");
        let leader = cluster.leader().await;
        let address = |member: usize| cluster.members()[member % 3].address();
        let proxy = Relay::before(address(leader)).await;
        let way_out = Relay::before(address(leader + 1)).await;
        way_out.set(Link::Hold);
        let client = Client::lazy(ConnectOptions::new([proxy.address().to_string()]));
        Self {
            client: client.expect("an endpoint").with_deadline(TIMEOUT),
            cluster,
            leader,
            proxy,
            way_out,
        }
    }

    async fn begin_drain(&mut self) {
        self.proxy.balance(vec![self.way_out.address()]);
        terminate(self.stopping());
        logs(self.stopping(), "moving clients to other members").await;
        page(self.stopping(), "/readyz", "503").await;
        let others = [(self.leader + 1) % 3, (self.leader + 2) % 3];
        leader_among(&self.cluster, &others, self.leader).await;
    }

    fn stopping(&mut self) -> &mut Server {
        self.cluster.member(self.leader)
    }

    async fn exits(&mut self) {
        eventually("the member's exit", async || self.stopping().ended()).await;
    }
}

fn terminate(server: &Server) {
    let pid = Pid::from_raw(server.pid() as i32).expect("it runs");
    kill_process(pid, Signal::TERM).expect("it runs");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_member_waits_only_for_clients_that_move_their_streams() {
    let mut scene = Scene::new().await;
    let guard = scene.client.lock("lock").lock().await.expect("it is free");
    let watcher = scene.client.watch(Watch::new(KeyRange::prefix("k"))).await;
    let watcher = watcher.expect("a watch");
    let foreign = watch(scene.stopping().channel(), false).await;
    let mut foreign = foreign.expect("a stream");

    scene.begin_drain().await;
    let ended = timeout(TIMEOUT, end(&mut foreign)).await.expect("it ends");
    assert_eq!(ended.map(|it| it.code()), Some(Code::Unavailable));
    let mut before = guard.time_left();
    eventually("a renewal", async || {
        let now = guard.time_left();
        (std::mem::replace(&mut before, now) < now).then_some(())
    })
    .await;
    let sees = async |scene: &Scene, value: &str| {
        put_eventually(&scene.cluster, (scene.leader + 1) % 3, "k", value).await;
        let notice = timeout(TIMEOUT, watcher.next()).await;
        assert!(format!("{notice:?}").contains(value), "{notice:?}");
    };
    sees(&scene, "before").await;

    scene.way_out.set(Link::Open);
    scene.exits().await;
    sees(&scene, "after").await;
    assert!(guard.held());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_second_signal_or_the_loss_of_the_other_quorum_ends_the_drain() {
    for next in [0, 1] {
        let mut scene = Scene::new().await;
        let watcher = scene.client.watch(Watch::new(KeyRange::all())).await;
        let _watcher = watcher.expect("a watch");
        scene.begin_drain().await;
        terminate(scene.cluster.member((scene.leader + next) % 3));
        scene.exits().await;
        assert!(scene.stopping().log().contains(r#""remaining":1"#));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_that_is_silent_or_has_no_other_member_does_not_prolong_the_drain() {
    for link in [Link::Discard, Link::Open] {
        let mut scene = Scene::new().await;
        let watcher = scene.client.watch(Watch::new(KeyRange::all())).await;
        let _watcher = watcher.expect("a watch");
        scene.proxy.set(link);
        terminate(scene.stopping());
        scene.exits().await;
        assert!(scene.stopping().log().contains("finished moving clients"));
    }
}
