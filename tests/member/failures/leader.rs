//! Leaders that are paused, stopped or asked to transfer their leadership.

use std::time::{Duration, Instant};

use keystead_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use keystead_proto::etcdserverpb::{
    LeaseGrantRequest, LeaseTimeToLiveRequest, MoveLeaderRequest, PutRequest, StatusRequest,
};
use keystead_tests::{Cluster, Kind, Link, Unary, keep_alive, kinds};
use tokio::time::{sleep, timeout};
use tonic::Status;
use tonic::transport::Channel;

use super::{RESPONSE_LIMIT, eventually, get, leader_among, on_each, put, put_eventually, within};

pub(super) const TTL_SECS: i64 = 8;
/// The number of reads that wait in the sockets of the paused leader.
const PENDING_READS: usize = 8;

pub(super) async fn grant(cluster: &Cluster, member: usize, key: &str) -> i64 {
    let request = LeaseGrantRequest {
        ttl: TTL_SECS,
        id: 0,
    };
    let lease = within(request.send(cluster.channel(member))).await;
    let lease = lease.expect("a lease").id;
    let put = PutRequest {
        key: key.to_owned().into(),
        lease,
        ..Default::default()
    };
    within(put.send(cluster.channel(member)))
        .await
        .expect("a write");
    lease
}

pub(super) async fn time_to_live(channel: Channel, id: i64) -> Result<i64, Status> {
    let request = LeaseTimeToLiveRequest { id, keys: false };
    within(request.send(channel)).await.map(|it| it.ttl)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_resumed_old_leader_responds_to_no_stale_read_and_neither_revokes_nor_renews_leases() {
    on_each(async |cluster| {
        let old = cluster.leader().await;
        let others: Vec<usize> = (0..3).filter(|it| *it != old).collect();
        put(cluster.channel(old), "k", "old")
            .await
            .expect("a write");
        let renewed = grant(cluster, old, "kept").await;
        let expiring = grant(cluster, old, "left").await;
        // Open these connections before the leader is paused.
        let channels: Vec<Channel> = (0..PENDING_READS).map(|_| cluster.channel(old)).collect();
        for channel in &channels {
            get(channel.clone(), "k", false).await.expect("a read");
        }
        cluster.member(old).pause();
        let new = leader_among(cluster, &others, old).await;
        put_eventually(cluster, new, "k", "new").await;
        // One lease is renewed through the new leader until long after the old leader would have
        // revoked it. The other one expires.
        let renewals = tokio::spawn(renew_repeatedly(cluster.channel(new), renewed));
        sleep(Duration::from_secs(TTL_SECS as u64 + 1)).await;
        eventually("the other lease to expire", async || {
            let expiring = get(cluster.channel(new), "left", false).await.ok()?;
            expiring.is_none().then_some(())
        })
        .await;
        let ttl = time_to_live(cluster.channel(new), renewed).await;
        assert!(
            ttl.expect("a response") > 0,
            "the new leader did not renew the lease"
        );
        // These calls wait in the sockets of the paused leader. It handles them first when it is
        // resumed.
        let pending_reads: Vec<_> = channels
            .iter()
            .map(|channel| tokio::spawn(timeout(RESPONSE_LIMIT, read(channel.clone()))))
            .collect();
        let pending_renewal = tokio::spawn(timeout(
            RESPONSE_LIMIT,
            keep_alive(channels[0].clone(), expiring),
        ));
        sleep(Duration::from_millis(100)).await;
        cluster.member(old).resume();
        for response in pending_reads {
            let response = response.await.expect("the task does not panic");
            if let Ok(Ok(read)) = response {
                assert_eq!(read.as_deref(), Some("new"), "a stale read");
            }
        }
        let kept_alive = pending_renewal.await.expect("the task does not panic");
        if let Ok(Ok(ttl)) = kept_alive {
            assert_eq!(ttl, 0, "the old leader renewed a revoked lease");
        }
        // Wait until a write succeeds. A revocation by the old leader would be applied before it.
        cluster.ready().await;
        put_eventually(cluster, old, "k", "newer").await;
        for member in 0..3 {
            let ttl = eventually("an answer about the lease", async || {
                time_to_live(cluster.channel(member), renewed).await.ok()
            })
            .await;
            // In etcd 3.6, the old leader revokes the lease when it is resumed.
            assert!(
                ttl > 0 || cluster.kind() == Kind::Etcd,
                "member {member} reports a TTL of {ttl} s; member {old} was paused"
            );
            let ttl = time_to_live(cluster.channel(member), expiring).await;
            assert_eq!(ttl.expect("a response"), -1);
        }
        renewals.abort();
        cluster.assert_equal().await;
    })
    .await;
}

/// Renews a lease several times in each TTL.
async fn renew_repeatedly(channel: Channel, lease: i64) {
    loop {
        // The next renewal comes early enough if this one fails.
        let _ = timeout(Duration::from_secs(1), keep_alive(channel.clone(), lease)).await;
        sleep(Duration::from_millis(300)).await;
    }
}

async fn read(channel: Channel) -> Result<Option<String>, Status> {
    get(channel, "k", false).await
}

/// The default election timeout. Without a transfer, no member campaigns earlier.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(1);
/// The number of attempts: on a busy machine, a transfer may take too long.
const TRANSFERS: usize = 5;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_is_stopped_transfers_its_leadership_first() {
    for kind in kinds() {
        let Some(mut cluster) = Cluster::start(kind, 3, &[]).await else {
            continue;
        };
        let mut tries = Vec::new();
        while tries.len() < TRANSFERS {
            tries.push(transfer_leadership(&mut cluster).await);
            let (took, terms) = tries[tries.len() - 1];
            if terms == 1 && took < ELECTION_TIMEOUT {
                break;
            }
        }
        println!("{kind:?}: time and terms of each transfer: {tries:?}");
        let (took, terms) = tries[tries.len() - 1];
        assert!(
            terms == 1 && took < ELECTION_TIMEOUT,
            "no transfer took a single term and less than an election timeout: {tries:?}"
        );
    }
}

/// Stops the leader and restarts it. Returns the time from the signal until another member leads,
/// and the number of terms that this took.
async fn transfer_leadership(cluster: &mut Cluster) -> (Duration, u64) {
    let old = cluster.leader().await;
    let term = cluster
        .status(old)
        .await
        .expect("the member runs")
        .raft_term;
    cluster.assert_equal().await;
    let others = (0..3).filter(|it| *it != old);
    let watching: Vec<_> = others
        .map(|other| tokio::spawn(wait_until_leader(cluster.channel(other), term)))
        .collect();
    let begin = Instant::now();
    tokio::task::block_in_place(|| cluster.member(old).terminate());
    let (elected, _, rest) = futures::future::select_all(watching).await;
    let (at, later) = elected.expect("the task does not panic");
    rest.into_iter().for_each(|it| it.abort());
    put_eventually(cluster, (old + 1) % 3, "k", "v").await;
    cluster.member(old).restart().await;
    (at.duration_since(begin), later - term)
}

/// Waits until this member leads in a later term. Returns the time and that term.
async fn wait_until_leader(channel: Channel, term: u64) -> (Instant, u64) {
    loop {
        let status = StatusRequest {}.send(channel.clone()).await;
        if let Ok(status) = status {
            let own = status.header.map_or(0, |it| it.member_id);
            if status.raft_term > term && status.leader == own {
                return (Instant::now(), status.raft_term);
            }
        }
        sleep(Duration::from_millis(2)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_is_not_moved_to_an_unreachable_member() {
    on_each(async |cluster| {
        let leader = cluster.leader().await;
        let target = (leader + 1) % 3;
        let own = cluster.status(target).await.expect("the member runs");
        let target_id = own.header.expect("a header").member_id;
        // The target gets no messages, so it falls behind.
        cluster.network().set(leader, target, Link::Hold);
        for number in 0..50 {
            put_eventually(cluster, leader, "k", &number.to_string()).await;
        }
        let mut client = MaintenanceClient::new(cluster.channel(leader));
        let moving = client.move_leader(MoveLeaderRequest { target_id });
        // etcd responds only after the deadline of the client.
        let moved = timeout(Duration::from_secs(5), moving).await;
        assert!(
            !matches!(moved, Ok(Ok(_))),
            "an unreachable member cannot lead"
        );
        let third = (leader + 2) % 3;
        put_eventually(cluster, third, "k", "after").await;
        cluster.network().heal();
        cluster.ready().await;
        eventually("the transfer", async || {
            let leader = cluster.leader().await;
            if leader == target {
                return Some(());
            }
            let mut client = MaintenanceClient::new(cluster.channel(leader));
            let moved = client.move_leader(MoveLeaderRequest { target_id }).await;
            moved.ok().map(drop)
        })
        .await;
        assert_eq!(cluster.leader().await, target);
        cluster.assert_equal().await;
    })
    .await;
}
