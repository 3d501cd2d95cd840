//! Clients of a cluster whose leader is killed, paused or cut off, and of a cluster whose members
//! are all replaced. No client loses a watch, a session or a lock, and every reported outcome is
//! correct. With the default TTL, a silent leader leaves too little time for a busy machine, so
//! those tests are in the long run.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use keystead_client::{Call, Client, ConnectOptions, Error, Member, Telemetry, TelemetrySink};
use keystead_tests::{Cluster, Kind, Link, Relay, is_long, kinds, skip_unless_long};
use tokio::task::block_in_place;
use tokio::time::sleep;

use super::workload::{TTL, Workload};
use super::{TIMEOUT, client_of, eventually};

/// The client promises ten seconds. The test allows twice that for a busy machine.
const RECOVERY_LIMIT: Duration = Duration::from_secs(20);
/// In the long run the fault outlasts the TTL, so a lock survives only if the client renews it
/// through another member.
const FAULT: Duration = TTL.saturating_add(Duration::from_secs(1));

/// Runs a test on a new cluster of three members of each kind, at the same time.
async fn on_each(test: impl AsyncFn(&mut Cluster)) {
    let run = async |kind| {
        if let Some(mut cluster) = Cluster::start(kind, 3, &[]).await {
            test(&mut cluster).await;
        }
    };
    futures::future::join_all(kinds().map(run)).await;
}

/// Runs the workload during a fault of the leader and after its repair. The clients reach each
/// member through a relay.
async fn with_fault_of_leader(
    fault: impl Fn(&mut Cluster, &[Relay; 3], usize),
    repair: impl AsyncFn(&mut Cluster, &[Relay; 3], usize),
) {
    on_each(async |cluster| {
        let mut relays = Vec::new();
        for member in cluster.members() {
            relays.push(Relay::before(member.address()).await);
        }
        let Ok(relays) = <[Relay; 3]>::try_from(relays) else {
            panic!("there are three members");
        };
        let leader = cluster.leader().await;
        let addresses = [0, 1, 2].map(|member: usize| relays[member].address());
        let workload = Workload::start(addresses, leader).await;
        workload.recovery_time(Instant::now()).await;
        let begin = Instant::now();
        fault(cluster, &relays, leader);
        let took = workload.recovery_time(begin).await;
        println!("{:?}: writes recovered after {took:?}", cluster.kind());
        assert!(
            took < RECOVERY_LIMIT,
            "writes recovered only after {took:?}"
        );
        workload.wait_for_renewal(begin).await;
        if is_long() {
            sleep(FAULT.saturating_sub(begin.elapsed())).await;
        }
        workload.assert_lock_held().await;
        repair(cluster, &relays, leader).await;
        cluster.ready().await;
        workload.assert_lock_held().await;
        workload.stop_and_check().await;
        cluster.assert_equal().await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_only_lose_time_when_the_leader_is_killed() {
    with_fault_of_leader(
        |cluster, _, leader| block_in_place(|| cluster.member(leader).kill()),
        async |cluster, _, leader| cluster.member(leader).launch(),
    )
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "only in the long run"]
async fn clients_only_lose_time_when_the_leader_is_paused() {
    if skip_unless_long() {
        return;
    }
    with_fault_of_leader(
        |cluster, _, leader| cluster.member(leader).pause(),
        async |cluster, _, leader| match cluster.kind() {
            Kind::Keystead => cluster.member(leader).resume(),
            // Restart an etcd leader instead of resuming it. A resumed one may revoke leases that
            // its successor has renewed (etcd issues 15247 and 16822), and the lock would really be
            // lost.
            Kind::Etcd => cluster.member(leader).launch(),
        },
    )
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "only in the long run"]
async fn clients_only_lose_time_when_the_leader_is_cut_off_silently() {
    if skip_unless_long() {
        return;
    }
    with_fault_of_leader(
        |cluster, relays, leader| {
            relays[leader].set(Link::Discard);
            cluster.network().isolate(leader, Link::Swallow);
        },
        async |cluster, relays, leader| {
            relays[leader].set(Link::Open);
            relays[leader].break_connections();
            cluster.network().heal();
        },
    )
    .await;
}

/// Counts the successful reads of the member list.
struct Syncs(Arc<AtomicU64>);

impl Telemetry for Syncs {
    fn call(&self, call: &Call<'_>) {
        let learned = call.rpc.ends_with("MemberList") && call.failure.is_none();
        self.0.fetch_add(u64::from(learned), Relaxed);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_with_one_endpoint_keeps_working_when_all_members_are_replaced() {
    on_each(async |cluster| {
        let first = cluster.member(0).address();
        let syncs = Arc::new(AtomicU64::new(0));
        let options = ConnectOptions {
            sync_interval: Some(Duration::from_millis(100)),
            telemetry: Some(TelemetrySink::new(Syncs(syncs.clone()))),
            ..ConnectOptions::new([format!("http://{first}")])
        };
        let client = Client::connect(options).await.expect("the member runs");
        let client = client.with_deadline(TIMEOUT);
        // A read that is in progress may return an old list. The second read from now on started
        // later.
        let sync_members = async || {
            let enough = syncs.load(Relaxed) + 2;
            let learned = async || (syncs.load(Relaxed) >= enough).then_some(());
            eventually("a new member list", learned).await;
        };
        client
            .put("before", "v")
            .await
            .expect("the member accepts writes");
        sync_members().await;
        for member in 0..3 {
            replace(cluster, member).await;
            sync_members().await;
        }
        // No member has the address that it had when the client was created.
        client
            .put("after", "v")
            .await
            .expect("the client uses the new members");
        let before = client.get("before").await.expect("a read");
        assert_eq!(before.expect("it exists").version, 1);
        cluster.assert_equal().await;
    })
    .await;
}

/// Removes a member and adds a new one with the same peer URL and another client address.
async fn replace(cluster: &mut Cluster, member: usize) {
    let others = [(member + 1) % 3, (member + 2) % 3];
    let client = client_of(others.map(|other| cluster.members()[other].address()));
    let peer_url = cluster.member(member).flag("--initial-advertise-peer-urls");
    let peer_url = peer_url.to_owned();
    let current_member = async || -> Result<Option<Member>, Error> {
        let members = client.members().await?.members;
        let mut members = members.into_iter();
        Ok(members.find(|it| it.peer_urls.contains(&peer_url)))
    };
    retry("the removal", async || match current_member().await? {
        Some(old) => client.remove_member(old.id).await.map(drop),
        None => Ok(()),
    })
    .await;
    block_in_place(|| cluster.member(member).kill());
    retry("the addition", async || match current_member().await? {
        Some(_) => Ok(()),
        None => {
            let added = client.add_member(vec![peer_url.clone()], false).await;
            added.map(drop)
        }
    })
    .await;
    let new = cluster.member(member);
    new.wipe();
    new.move_elsewhere();
    new.set_flag("--initial-cluster-state", "existing");
    new.launch();
    cluster.ready().await;
    let expected = format!("http://{}", cluster.member(member).address());
    eventually(
        "the address of the new member in the member list",
        async || {
            let current_member = current_member().await.ok()??;
            current_member.client_urls.contains(&expected).then_some(())
        },
    )
    .await;
}

/// Repeats a change until it succeeds: etcd refuses membership changes until all members were
/// connected for some seconds.
async fn retry(what: &str, mut ask: impl AsyncFnMut() -> Result<(), Error>) {
    let begin = Instant::now();
    while let Err(error) = ask().await {
        assert!(begin.elapsed() < TIMEOUT, "{what} fails: {error}");
        sleep(Duration::from_millis(100)).await;
    }
}
