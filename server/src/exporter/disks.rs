//! The member's condition and the metrics `keystead_disk_*`. etcd's histograms get a sample only
//! when a sync completes, so they do not reveal a stalled disk.

use keystead_metrics::Families;
use keystead_raft::{Condition, Disk};

use crate::member::local_member::LocalMember;

pub(super) fn collect(member: &LocalMember, families: &mut Families) {
    let consensus = &member.consensus;
    let current = consensus.condition();
    families.gauges(
        "keystead_member_condition",
        "1 for the condition that this member is in, and 0 for the others.",
        Condition::ALL.map(|it| {
            (
                [("condition", it.name().to_owned())],
                f64::from(u8::from(it == current)),
            )
        }),
    );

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
