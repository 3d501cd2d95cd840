//! Disk errors while a member starts or works: one operation fails, or all after it too. The member
//! may exit with an error or continue, but when the disk works again it must have every
//! acknowledged write. `KEYSTEAD_DISK_FAULTS` sets the number of faults per test.

use std::time::{Duration, Instant};

use keystead_lossyfs::{Errno, Fault};
use keystead_proto::etcdserverpb::alarm_request::AlarmAction;
use keystead_proto::etcdserverpb::{AlarmMember, AlarmRequest};
use keystead_tests::{Random, TINY_LIMITS, Unary, is_long, seed, times};
use tonic::transport::Channel;

use super::disk::OnLossyDisk;
use super::history::History;
use super::load::Load;

const FAULTS: u64 = 8;
const LONG_FAULTS: u64 = 250;
/// The fault hits one of this many operations after the begin of a start. A start takes about 20
/// operations.
const OPERATIONS: u64 = 400;
/// The duration of the load, unless all writers fail earlier.
const LOAD: Duration = Duration::from_millis(300);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs FUSE"]
async fn an_io_error_loses_no_acknowledged_write() {
    fail_and_check(Errno::EIO, false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs FUSE"]
async fn a_disk_that_is_full_for_a_moment_loses_no_acknowledged_write() {
    fail_and_check(Errno::ENOSPC, false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs FUSE"]
async fn a_full_disk_loses_no_acknowledged_write() {
    fail_and_check(Errno::ENOSPC, true).await;
}

async fn fail_and_check(errno: Errno, lasting: bool) {
    let Some(mut member) = OnLossyDisk::prepare(&TINY_LIMITS) else {
        return;
    };
    let faults = times("KEYSTEAD_DISK_FAULTS", FAULTS, LONG_FAULTS);
    let mut random = Random::new(seed());
    let mut history = History::default();
    let (mut failed_starts, mut exits, mut survived) = (0, 0, 0);
    for number in 0..faults {
        // Half of the faults hit the start, because its few operations all differ.
        let after = random.below(*random.clone().pick(&[40, OPERATIONS]));
        let hit = member.directory.disk.operations() + after;
        member.directory.disk.fail(Some(Fault {
            after,
            errno,
            lasting,
        }));
        let what = format!("operation {after} of round {number} fails");
        let round = match member.server.try_restart().await {
            Err(ended) => {
                assert_eq!(ended.code(), Some(1), "{what}: {}", member.server.log());
                failed_starts += 1;
                Default::default()
            }
            Ok(()) => {
                let channel = member.server.channel();
                let load = Load::start(&channel, number, history.leases(), &mut random);
                let begin = Instant::now();
                while begin.elapsed() < LOAD && !load.has_failed() {
                    tokio::time::sleep(Duration::from_millis(5)).await;
                }
                match member.server.ended() {
                    Some(ended) => {
                        assert_eq!(ended.code(), Some(1), "{what}: {}", member.server.log());
                        exits += 1;
                    }
                    None => survived += u64::from(member.directory.disk.operations() > hit),
                }
                // A write may hang. Killing the member closes the load's connections, so that the
                // load can stop.
                member.server.kill();
                load.stop().await
            }
        };
        member.directory.disk.fail(None);
        if random.one_in(2) {
            member.cut(random.bits());
        }
        member.server.restart().await;
        let channel = member.server.channel();
        disarm(&channel).await;
        history.check(round, &channel, &mut random).await;
    }
    println!(
        "{faults} faults {errno:?}, lasting {lasting}: {failed_starts} starts failed, {exits} members exited, {survived} \
         continued; {} acknowledged writes were found",
        history.acknowledged
    );
    let hits = if errno == Errno::ENOSPC && !lasting {
        // Members usually wait until a short lack of space is over, so any outcome counts.
        [exits + failed_starts + survived; 2]
    } else {
        [exits, failed_starts]
    };
    assert!(!hits.contains(&0) || !is_long(), "no fault had this effect");
}

/// Disarms all alarms, as an operator does when the disk has space again.
pub(super) async fn disarm(channel: &Channel) {
    let raised = AlarmRequest::default().send(channel.clone()).await;
    for AlarmMember { member_id, alarm } in raised.expect("a healthy member responds").alarms {
        let disarm = AlarmRequest {
            action: AlarmAction::Deactivate.into(),
            member_id,
            alarm,
        };
        disarm
            .send(channel.clone())
            .await
            .expect("a healthy member disarms alarms");
    }
}
