//! A member on a full disk keeps all acknowledged writes, serves reads and refuses writes that need
//! space, also after a kill -9. An operator frees space as with etcd: delete, compact, defragment,
//! `etcdctl alarm disarm`.

mod auto_defrag;
mod auto_disarm;
mod cluster;
mod early_compaction;
mod readers;
mod restarts;

use std::fs::File;
use std::process::Command;
use std::time::{Duration, Instant};

use keystead_proto::etcdserverpb::alarm_request::AlarmAction;
use keystead_proto::etcdserverpb::{
    AlarmMember, AlarmRequest, AlarmType, DefragmentRequest, RangeResponse,
};
use keystead_tests::{Server, SmallDisk, Unary, is_long, optional_oracle};
use rustix::fs::{IFlags, ioctl_getflags};
use tonic::Code;

use crate::conformance::requests::{compact, delete_range, put, range};

/// The error while the alarm is raised, with etcd's text.
const NO_SPACE: &str = "etcdserver: mvcc: database space exceeded";
/// Limits small enough that the disk is full after a few hundred writes.
const LIMITS: [&str; 8] = [
    "--wal-segment-bytes",
    "1048576",
    "--flush-bytes",
    "262144",
    "--unflushed-limit-bytes",
    "1048576",
    "--flush-interval",
    "20ms",
];
const TIMEOUT: Duration = Duration::from_secs(60);
const KEYS: usize = 32;

#[tokio::test]
#[ignore = "needs root"]
async fn a_member_on_a_full_disk_keeps_its_data_and_accepts_writes_after_space_was_freed() {
    if let Some(disk) = SmallDisk::tmpfs(40) {
        fill_and_recover(&disk).await;
    }
}

#[tokio::test]
async fn a_member_on_a_full_copy_on_write_disk_keeps_its_data_and_accepts_writes_after_space_was_freed()
 {
    if is_long()
        && let Some(disk) = SmallDisk::btrfs()
    {
        fill_and_recover(&disk).await;
    }
}

/// New files inherit the flag of their directory. Without it, space that was reserved for the log
/// does not stay reserved.
#[tokio::test]
#[ignore = "needs root and mkfs.btrfs"]
async fn copy_on_write_is_off_for_the_log_and_the_store() {
    let Some(disk) = SmallDisk::btrfs() else {
        return;
    };
    let data = disk.path().join("data");
    let mut server = Server::keystead_at(&data, &LIMITS);
    server.restart().await;
    for part in ["member/wal", "member/store"] {
        let directory = File::open(data.join(part)).expect("the member created it");
        let flags = ioctl_getflags(&directory).expect("btrfs has flags");
        assert!(flags.contains(IFlags::NOCOW), "{part}: {flags:?}");
    }
}

async fn fill_and_recover(disk: &SmallDisk) {
    let data = disk.path().join("data");
    let mut server = Server::keystead_at(&data, &LIMITS);
    server.restart().await;
    assert!(data.join("member/BALLAST").exists(), "{}", server.log());

    let full = fill(&server).await;
    assert_eq!(revisions(&server).await, full, "reads must still work");
    assert!(
        !data.join("member/BALLAST").exists(),
        "the reserved space must be in use"
    );
    server.kill();
    server.restart().await;
    assert_eq!(
        revisions(&server).await,
        full,
        "all data must survive a kill -9"
    );
    wait_for_alarm(&server, true).await;

    // If the alarm is disarmed before space was freed, the member raises it again, early enough to
    // keep room for its own writes.
    disarm(&server).await;
    let newest = fill(&server).await;
    wait_for_alarm(&server, true).await;

    let half = format!("k{:02}", KEYS / 2);
    let deleted = retry_while_busy(&server, delete_range("k", &half)).await;
    let revision = deleted.header.expect("a header").revision;
    retry_while_busy(&server, compact(revision)).await;
    retry_while_busy(&server, DefragmentRequest {}).await;
    wait_for_alarm(&server, false).await;
    retry_while_busy(&server, put("after", "v")).await;
    let begin = Instant::now();
    while !data.join("member/BALLAST").exists() {
        assert!(begin.elapsed() < TIMEOUT, "{}", server.log());
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    assert_eq!(revisions(&server).await, newest[KEYS / 2..]);
}

/// Writes until the member refuses a write for lack of space. Returns the revision of each key.
async fn fill(server: &Server) -> Vec<i64> {
    let value = "v".repeat(40_000);
    let mut newest = revisions(server).await;
    newest.resize(KEYS, 0);
    for number in 0..5000 {
        let key = format!("k{:02}", number % KEYS);
        match put(&key, &value).send(server.channel()).await {
            Ok(response) => newest[number % KEYS] = response.header.expect("a header").revision,
            Err(refused) if refused.message() == NO_SPACE => {
                assert_eq!(refused.code(), Code::ResourceExhausted);
                assert!(
                    !newest.contains(&0),
                    "the disk was full after only {number} writes"
                );
                return newest;
            }
            Err(refused) => assert!(is_busy(&refused), "{refused}"),
        }
    }
    panic!("the disk is never full; the log:\n{}", server.log());
}

/// Repeats a request while it times out because too much data waits for the disk.
async fn retry_while_busy<R: Unary + Clone>(server: &Server, request: R) -> R::Response {
    let begin = Instant::now();
    loop {
        match request.clone().send(server.channel()).await {
            Ok(response) => return response,
            Err(refused) => {
                let wait = is_busy(&refused) && begin.elapsed() < TIMEOUT;
                assert!(wait, "{request:?}: {refused}; the log:\n{}", server.log());
            }
        }
    }
}

fn is_busy(refused: &tonic::Status) -> bool {
    refused.message().contains("request timed out")
}

/// The revisions of the keys that `fill` writes, in the order of the keys.
async fn revisions(server: &Server) -> Vec<i64> {
    let read: RangeResponse = retry_while_busy(server, range("k", "l")).await;
    read.kvs.iter().map(|kv| kv.mod_revision).collect()
}

/// Disarms all alarms, with etcdctl if it is installed.
async fn disarm(server: &Server) {
    if let Some(etcdctl) = optional_oracle("etcdctl") {
        let mut command = Command::new(etcdctl);
        command.args(["--endpoints", &server.address().to_string()]);
        let output = command.args(["alarm", "disarm"]).output();
        let output = output.expect("etcdctl can be run");
        assert!(output.status.success(), "{output:?}");
        let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
        assert!(stdout.contains("alarm:NOSPACE"), "{stdout}");
        return;
    }
    for AlarmMember { member_id, alarm } in alarms(server).await {
        let request = AlarmRequest {
            action: AlarmAction::Deactivate.into(),
            member_id,
            alarm,
        };
        retry_while_busy(server, request).await;
    }
}

async fn alarms(server: &Server) -> Vec<AlarmMember> {
    retry_while_busy(server, AlarmRequest::default())
        .await
        .alarms
}

async fn wait_for_alarm(server: &Server, raised: bool) {
    let begin = Instant::now();
    loop {
        let now = alarms(server).await;
        let no_space = |alarm: &AlarmMember| alarm.alarm() == AlarmType::Nospace;
        if now.len() == usize::from(raised) && now.iter().all(no_space) {
            break;
        }
        assert!(begin.elapsed() < TIMEOUT, "{now:?}: {}", server.log());
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}
