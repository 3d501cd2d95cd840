//! The leader's process is killed while clients use it. The election timeout is so long that only a
//! failover can explain a new leader. etcd waits for the timeout, so this runs only on Keystead.

use std::time::Duration;

use keystead_client::{Client, KeyRange, Notice, Watch, Watcher};
use keystead_tests::{Cluster, Kind, eventually};
use tokio::time::timeout;

use super::{client, client_of};

const TIMEOUT_FLAG: &str = "--election-timeout";
/// The longest election timeout.
const LONGEST_MS: &str = "50000";
/// Less than that.
const FAILOVER_LIMIT: Duration = Duration::from_secs(40);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_watches_and_leases_continue_before_the_election_timeout() {
    let mut cluster = Cluster::start_direct(Kind::Keystead, 3, &[TIMEOUT_FLAG, "1000"])
        .await
        .expect("Keystead is built");
    lengthen_the_timeout(&mut cluster).await;
    let old = cluster.leader().await;
    let term = cluster.status(old).await.expect("it runs").raft_term;
    let addresses = [0, 1, 2].map(|member| cluster.members()[member].address());
    // A client chooses its endpoint at random. One of these uses the leader, and one a follower.
    let mut users = Vec::new();
    for uses_leader in [true, false] {
        let leader = cluster.status(old).await.expect("it runs").leader;
        let user = eventually("a client of that member", async || {
            let client = client_of(addresses);
            let member = client.put("start", "").await.ok()?.header.member_id;
            ((member == leader) == uses_leader).then_some(client)
        });
        users.push(User::of(user.await).await);
    }
    // The followers have the leader's entries, so they know its connections.
    cluster.assert_equal().await;

    cluster.member(old).kill();
    let continuing = async {
        for (nth, user) in users.iter().enumerate() {
            user.continues(&format!("k/{nth}")).await;
        }
    };
    let continued = timeout(FAILOVER_LIMIT, continuing).await;
    continued.expect("the clients do not wait for the election timeout");
    let status = cluster.status((old + 1) % 3).await.expect("it runs");
    assert_eq!(status.raft_term, term + 1, "the vote was split");
}

/// A new cluster may need the timeout for its first election.
async fn lengthen_the_timeout(cluster: &mut Cluster) {
    for member in 0..cluster.size() {
        let server = cluster.member(member);
        server.terminate();
        server.set_flag(TIMEOUT_FLAG, LONGEST_MS);
        server.restart().await;
        client(server).put("start", "").await.expect("a write");
    }
}

/// A client with a lease and a watch.
struct User {
    client: Client,
    lease: i64,
    watcher: Watcher,
}

impl User {
    async fn of(client: Client) -> User {
        let granted = client.grant(Duration::from_secs(300)).await;
        let watcher = client.watch(Watch::new(KeyRange::prefix("k/"))).await;
        User {
            lease: granted.expect("a lease").lease,
            watcher: watcher.expect("a watch"),
            client,
        }
    }

    async fn continues(&self, key: &str) {
        // A write that meets the dying leader has an unknown outcome.
        while self.client.put(key.to_owned(), "v").await.is_err() {}
        let renewed = self.client.keep_alive_once(self.lease).await;
        renewed.expect("the new leader renews the lease");
        loop {
            let notice = self.watcher.next().await.expect("the watch resumes");
            if let Notice::Events { events, .. } = notice.expect("the watch is not cancelled")
                && events.iter().any(|event| event.kv.key == key)
            {
                return;
            }
        }
    }
}
