//! Disks of a cluster that fill together or one after another. `failures/one_disk.rs` tests a
//! single one.

use keystead_proto::etcdserverpb::DefragmentRequest;
use keystead_tests::{Cluster, Kind, Server, SmallDisk, Unary, eventually};

use super::{KEYS, LIMITS, NO_SPACE, alarms, compact, delete_range, put, range};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs root"]
async fn disks_that_fill_together_raise_the_alarm_and_recover() {
    fill_and_recover([40, 40, 40]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs root"]
async fn disks_that_fill_one_after_another_raise_the_alarm_with_the_second_and_recover() {
    let written_mib = fill_and_recover([24, 48, 72]).await;
    assert!(written_mib.is_none_or(|it| it > 24), "{written_mib:?}");
}

/// Returns how many MiB were written before the alarm.
async fn fill_and_recover(sizes_mib: [u64; 3]) -> Option<usize> {
    let disks: Vec<_> = sizes_mib
        .into_iter()
        .map(SmallDisk::tmpfs)
        .collect::<Option<_>>()?;
    let mut cluster = Cluster::prepare(Kind::Keystead, 3, &LIMITS).await?;
    for (member, disk) in disks.iter().enumerate() {
        let data = disk.path().join("data").display().to_string();
        cluster.member(member).set_flag("--data-dir", &data);
        cluster.member(member).launch();
    }
    cluster.ready().await;

    let (value, mut written) = ("v".repeat(100_000), 0);
    let servers = cluster.members();
    loop {
        let request = put(&format!("k{}", written % KEYS), &value);
        match at_any(servers, request).await {
            Some(_) => written += 1,
            None => break,
        }
    }
    let read = at_any(servers, range("k", "l")).await.expect("a read");
    assert_eq!(read.kvs.len(), KEYS);
    let deleted = at_any(servers, delete_range("k", "l"))
        .await
        .expect("a deletion");
    at_any(servers, compact(deleted.header.expect("a header").revision))
        .await
        .expect("a compaction");

    // A member that ran out of space long before the others cannot receive the deletion, and needs
    // a larger disk.
    if sizes_mib[0] < sizes_mib[1] {
        disks[0].remount("size=72m");
    }
    eventually("writes through every member", async || {
        for server in servers {
            DefragmentRequest {}.send(server.channel()).await.ok();
        }
        for server in servers {
            put("after", "v").send(server.channel()).await.ok()?;
        }
        Some(())
    })
    .await;
    assert_eq!(alarms(&servers[2]).await, []);
    cluster.assert_equal().await;
    Some((written * value.len()) >> 20)
}

/// The response of the first member that serves the request. `None` if the alarm refuses it.
async fn at_any<R: Unary + Clone>(servers: &[Server], request: R) -> Option<R::Response> {
    eventually("a response", async || {
        for server in servers.iter().rev() {
            match request.clone().send(server.channel()).await {
                Err(refused) if refused.message() != NO_SPACE => {}
                response => return Some(response.ok()),
            }
        }
        None
    })
    .await
}
