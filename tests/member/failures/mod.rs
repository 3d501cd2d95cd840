//! Single faults at critical moments, on Keystead and, in the long run, on etcd. `chaos` tests
//! random faults.

mod auto_start;
mod bootstrap;
mod disk;
mod drain;
mod etcd_peers;
mod histories;
mod leader;
mod leases;
mod links;
mod log_lines;
mod majority;
mod one_disk;
mod probes;
mod refusals;
mod snapshot;
mod stalled_disk;
pub(crate) mod streams;
mod timeouts;
mod volumes;

use std::time::Duration;

use keystead_proto::etcdserverpb::{PutRequest, RangeRequest};
use keystead_tests::{Cluster, Server, Unary, eventually, kinds};
use tokio::time::timeout;
use tonic::Status;
use tonic::transport::Channel;

/// The time limit of each step, with room for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(90);
/// Longer than the timeout of a request on the member: 5 s and two election timeouts.
const RESPONSE_LIMIT: Duration = Duration::from_secs(15);

/// Short timers, so that an election takes less than a second.
const TIMING: [&str; 4] = ["--heartbeat-interval", "50", "--election-timeout", "500"];

/// Runs a test on a new cluster of three members of each program, one after the other.
async fn on_each(test: impl AsyncFn(&mut Cluster)) {
    for kind in kinds() {
        if let Some(mut cluster) = Cluster::start(kind, 3, &TIMING).await {
            println!("on {kind:?}");
            test(&mut cluster).await;
        }
    }
}

async fn put(channel: Channel, key: &str, value: &str) -> Result<i64, Status> {
    let request = PutRequest {
        key: key.to_owned().into(),
        value: value.to_owned().into(),
        ..Default::default()
    };
    let response = within(request.send(channel)).await?;
    Ok(response.header.map_or(0, |it| it.revision))
}

/// Reads the value of a key, linearizably or only from this member (serializable).
async fn get(channel: Channel, key: &str, serializable: bool) -> Result<Option<String>, Status> {
    let request = RangeRequest {
        key: key.to_owned().into(),
        serializable,
        ..Default::default()
    };
    let mut response = within(request.send(channel)).await?;
    let value = response.kvs.pop().map(|kv| kv.value);
    Ok(value.map(|it| String::from_utf8_lossy(&it).into_owned()))
}

/// Waits for a response and fails the test if there is none in time.
async fn within<T>(response: impl Future<Output = Result<T, Status>>) -> Result<T, Status> {
    let response = timeout(RESPONSE_LIMIT, response).await;
    response.expect("a member responds to every request, at the latest with a timeout")
}

/// Waits until the log of a server contains a text.
async fn logs(server: &Server, text: &str) {
    eventually(text, async || server.log().contains(text).then_some(())).await;
}

/// Repeats a write until the member accepts it.
async fn put_eventually(cluster: &Cluster, member: usize, key: &str, value: &str) {
    eventually("a write", async || {
        put(cluster.channel(member), key, value).await.ok()
    })
    .await;
}

/// Waits until one of these members leads that is not `old`, and returns it.
async fn leader_among(cluster: &Cluster, members: &[usize], old: usize) -> usize {
    eventually("a leader", async || {
        for member in members {
            let status = cluster.status(*member).await.ok()?;
            if status.leader != 0 && status.header?.member_id == status.leader && *member != old {
                return Some(*member);
            }
        }
        None
    })
    .await
}
