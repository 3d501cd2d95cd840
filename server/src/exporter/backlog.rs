//! The metrics `keystead_oldest_*_entry_age_seconds`. etcd's counts of entries do not reveal that a
//! single one is stuck.

use keystead_metrics::Families;

use crate::member::local_member::LocalMember;

pub(super) fn collect(member: &LocalMember, families: &mut Families) {
    let (uncommitted, unapplied) = member.consensus.backlog_ages();
    families.gauge(
        "keystead_oldest_uncommitted_entry_age_seconds",
        "How long the oldest uncommitted entry in this member's log has waited for a quorum. 0 if there is none.",
        uncommitted.as_secs_f64(),
    );
    families.gauge(
        "keystead_oldest_unapplied_entry_age_seconds",
        "How long this member has known of a committed entry without applying it. 0 if there is none.",
        unapplied.as_secs_f64(),
    );
}
