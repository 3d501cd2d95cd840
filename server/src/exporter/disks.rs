//! The metrics `keystead_disk_*`. etcd's histograms get a sample only when a sync completes, so they do not reveal a
//! stalled disk.

use keystead_metrics::Families;
use keystead_raft::Disk;

use crate::member::local_member::LocalMember;

pub(super) fn collect(member: &LocalMember, families: &mut Families) {
    let consensus = &member.consensus;
    let labels = |disk: Disk| [("disk", disk.name().to_owned())];
    families.gauges(
        "keystead_disk_wait_seconds",
        "How long the operation in progress has waited for the disk.",
        Disk::ALL.map(|disk| (labels(disk), consensus.disk_wait(disk).as_secs_f64())),
    );
    let is_stalled = |disk| f64::from(u8::from(consensus.disk_problem(disk).is_some()));
    families.gauges(
        "keystead_disk_stalled",
        "1 while the disk is unresponsive, or is much slower than those of the other members.",
        Disk::ALL.map(|disk| (labels(disk), is_stalled(disk))),
    );
}
