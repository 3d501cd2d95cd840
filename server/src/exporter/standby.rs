//! The metrics of the cluster's role, and of how far a standby is behind its source.

use keystead_metrics::Families;
use keystead_mvcc::Read;
use keystead_proto::internal::Role;

use crate::member::local_member::LocalMember;

pub(super) fn collect(member: &LocalMember, families: &mut Families) {
    let current = member.role();
    let roles = [Role::Primary, Role::Standby, Role::Loading, Role::Demoted].map(|role| {
        let labels = [("role", role.as_str_name().to_lowercase())];
        (labels, f64::from(u8::from(role == current)))
    });
    families.gauges(
        "keystead_cluster_role",
        "1 for the cluster's current role, 0 for the other roles.",
        roles,
    );
    let role_status = member.role_status();
    families.gauge(
        "keystead_standby_two_primaries",
        "1 while this member detects split brain: its cluster and another with the same history are both primaries.",
        f64::from(u8::from(role_status.two_primaries)),
    );
    let has_problem = f64::from(u8::from(role_status.problem.is_some()));
    match (current, member.config.replicator.is_some()) {
        (Role::Primary, true) => {
            families.gauge(
                "keystead_standby_source_unconfirmed",
                "1 while this primary cannot confirm that the cluster in its --standby-of serves no clients.",
                has_problem,
            );
            return;
        }
        (Role::Primary | Role::Demoted, false) => return,
        _ => {}
    }
    let report = role_status.report;
    families.gauges(
        "keystead_standby_lag_seconds",
        "Replication lag: the time since this member was last caught up with its source. Absent if unknown.",
        report.lag.map(|lag| ([], lag.as_secs_f64())),
    );
    let behind = (report.source_revision - member.reader.store().current()).max(0);
    families.gauges(
        "keystead_standby_lag_revisions",
        "The source's newest known revision minus this member's. Absent until the source has responded.",
        (report.source_revision > 0).then_some(([], behind as f64)),
    );
    families.gauge(
        "keystead_standby_stalled",
        "1 while a known problem keeps the standby from following or from being promoted. `keystead standby status` shows it.",
        has_problem,
    );
}
