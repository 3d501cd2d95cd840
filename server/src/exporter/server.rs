//! The metrics `etcd_server_*` and `etcd_cluster_version`: the member's identity, its role in the
//! cluster, and the applied entries.

use std::sync::Arc;

use keystead_metrics::{Families, Unit};
use keystead_proto::etcdserverpb::AlarmType;
use keystead_proto::internal::RecordKind;

use crate::error::GrpcStatus;
use crate::member::local_member::LocalMember;
use crate::metrics::calls::{self, ShardCalls};

pub(super) fn collect(member: &LocalMember, calls: &[Arc<ShardCalls>], families: &mut Families) {
    role(member, families);
    identity(member, families);
    counts(member, calls, families);
    applies(member, families);
}

fn role(member: &LocalMember, families: &mut Families) {
    let status = member.consensus.status();
    let waiting = member.metrics.sum(|shard| shard.pending_proposals.get());
    for (name, help, value) in [
        (
            "etcd_server_has_leader",
            "Whether or not a leader exists. 1 is existence, 0 is not.",
            u64::from(status.leader != 0),
        ),
        (
            "etcd_server_is_leader",
            "Whether or not this member is a leader. 1 if is, 0 otherwise.",
            u64::from(status.is_leader),
        ),
        (
            "etcd_server_is_learner",
            "Whether or not this member is a learner. 1 if is, 0 otherwise.",
            u64::from(status.is_learner),
        ),
        (
            "etcd_server_proposals_committed_total",
            "The total number of consensus proposals committed.",
            status.committed_index,
        ),
        (
            "etcd_server_proposals_applied_total",
            "The total number of consensus proposals applied.",
            status.applied_index,
        ),
        (
            "etcd_server_proposals_pending",
            "The current number of pending proposals to commit.",
            waiting,
        ),
        (
            "etcd_server_snapshot_apply_in_progress_total",
            "1 if the server is applying the incoming snapshot. 0 if none.",
            member.consensus.metrics().installing.get(),
        ),
        (
            "etcd_server_quota_backend_bytes",
            "Current backend storage quota size in bytes.",
            member.reader.quota().unwrap_or(0),
        ),
        (
            "etcd_debugging_auth_revision",
            "The current revision of auth store.",
            member.reader.auth().revision(),
        ),
    ] {
        families.gauge(name, help, value as f64);
    }
}

fn identity(member: &LocalMember, families: &mut Families) {
    let id = format!("{:x}", member.headers.member_id());
    families.gauges(
        "etcd_server_id",
        "Server or member ID in hexadecimal format. 1 for 'server_id' label with current ID.",
        [([("server_id", id)], 1.0)],
    );
    families.gauges(
        "etcd_server_version",
        "Which version is running. 1 for 'server_version' label with current version.",
        [(
            [("server_version", member.config.reported_version.clone())],
            1.0,
        )],
    );
    let build = [
        ("version", env!("CARGO_PKG_VERSION").to_owned()),
        ("commit", member.config.commit.to_owned()),
    ];
    families.gauges(
        "keystead_build_info",
        "1, with Keystead's own version and commit in the labels.",
        [(build, 1.0)],
    );
    families.gauge(
        "keystead_cluster_format",
        "The format that the cluster uses. Releases that do not support it cannot run in the cluster.",
        member.reader.format().number().into(),
    );
    families.gauge(
        "keystead_newest_format",
        "The newest format that this release supports.",
        keystead_state::Format::NEWEST.number().into(),
    );
    let cluster_version = member.reader.cluster_version();
    families.gauges(
        "etcd_cluster_version",
        "Which version is running. 1 for 'cluster_version' label with current cluster version",
        cluster_version.map(|version| ([("cluster_version", major_minor(&version))], 1.0)),
    );
    let config = &member.config;
    let gates = [
        (
            "CompactHashCheck",
            config.compact_hash_check_interval.is_some(),
        ),
        (
            "InitialCorruptCheck",
            config.consensus.initial_corrupt_check,
        ),
        (
            "LeaseCheckpoint",
            config.lease_checkpoint_interval.is_some(),
        ),
        (
            "LeaseCheckpointPersist",
            config.lease_checkpoint_interval.is_some(),
        ),
        ("SetMemberLocalAddr", config.peer_local_ip.is_some()),
    ];
    let gates = gates.map(|(name, enabled)| {
        let labels = [("name", name.to_owned()), ("stage", "ALPHA".to_owned())];
        (labels, f64::from(u8::from(enabled)))
    });
    families.gauges(
        "etcd_server_feature_enabled",
        "Whether or not a feature is enabled. 1 is enabled, 0 is not.",
        gates,
    );
    // Alert rules on this metric must also fire for a fault that stops only this member.
    let alarms = member.reported_alarms().into_iter().map(|alarm| {
        let kind = AlarmType::try_from(alarm.alarm).map_or("UNKNOWN", |kind| kind.as_str_name());
        let labels = [
            ("alarm_type", kind.to_owned()),
            ("server_id", format!("{:x}", alarm.member_id)),
        ];
        (labels, 1.0)
    });
    families.gauges(
        "etcd_debugging_server_alarms",
        "Alarms for every member in cluster. 1 for 'server_id' label with current ID. 2 for 'alarm_type' label with type of \
         this alarm",
        alarms,
    );
}

fn counts(member: &LocalMember, calls: &[Arc<ShardCalls>], families: &mut Families) {
    let counted = member.consensus.metrics();
    let slow_applies = counted.slow_applies.get() + calls::slow_reads(calls);
    for (name, help, count) in [
        (
            "etcd_server_leader_changes_seen_total",
            "The number of leader changes seen.",
            counted.leader_changes.get(),
        ),
        (
            "etcd_server_heartbeat_send_failures_total",
            "The total number of leader heartbeat send failures (likely overloaded from slow disk).",
            counted.late_heartbeats.get(),
        ),
        (
            "etcd_server_slow_apply_total",
            "The total number of slow apply requests (likely overloaded from slow disk).",
            slow_applies,
        ),
        (
            "etcd_server_slow_read_indexes_total",
            "The total number of pending read indexes not in sync with leader's or timed out read index requests.",
            counted.slow_read_indexes.get(),
        ),
        (
            "etcd_server_read_indexes_failed_total",
            "The total number of failed read indexes seen.",
            counted.failed_read_indexes.get(),
        ),
        (
            "etcd_server_proposals_failed_total",
            "The total number of failed proposals seen.",
            member.metrics.sum(|shard| shard.failed_proposals.get()),
        ),
        (
            "etcd_server_learner_promote_successes",
            "The total number of successful learner promotions while this member is leader.",
            counted.promotions.get(),
        ),
        (
            "keystead_history_conflicts_total",
            "Connections and pings that showed another member to have the data of another incarnation of the cluster.",
            counted.history_conflicts.get(),
        ),
    ] {
        families.counter(name, help, count);
    }
    let failed = counted.failed_promotions().into_iter();
    let failed = failed.map(|(refusal, count)| {
        let reason = GrpcStatus::from(refusal).message;
        ([("Reason", reason.into_owned())], count)
    });
    families.counters(
        "etcd_server_learner_promote_failures",
        "The total number of failed learner promotions (likely learner not ready) while this member is leader.",
        failed,
    );
}

fn applies(member: &LocalMember, families: &mut Families) {
    let applies = member.consensus.metrics().applies();
    let series = applies.map(|(kind, done, read)| {
        let labels = [
            ("op", operation(kind).to_owned()),
            ("success", done.to_string()),
            ("version", "v3".to_owned()),
        ];
        (labels, read)
    });
    families.histograms(
        "etcd_server_apply_duration_seconds",
        "The latency distributions of v2 apply called by backend.",
        Unit::Seconds,
        series,
    );
}

/// Returns etcd's name of a record's operation.
fn operation(kind: RecordKind) -> &'static str {
    match kind {
        RecordKind::Unspecified => "unknown",
        RecordKind::Put => "Put",
        RecordKind::DeleteRange => "DeleteRange",
        RecordKind::Txn => "Txn",
        RecordKind::Compaction => "Compaction",
        RecordKind::LeaseGrant => "LeaseGrant",
        RecordKind::LeaseRevoke => "LeaseRevoke",
        RecordKind::LeaseCheckpoint => "LeaseCheckpoint",
        RecordKind::Alarm => "Alarm",
        RecordKind::MemberAttributes => "ClusterMemberAttrSet",
        RecordKind::ClusterVersion => "ClusterVersionSet",
        RecordKind::Downgrade => "DowngradeInfoSet",
        RecordKind::Follow => "Follow",
        RecordKind::Copy => "Copy",
        RecordKind::RoleChange => "RoleChange",
        RecordKind::Timeline => "Timeline",
        RecordKind::RoleStep => "RoleStep",
        RecordKind::RecordAuthors => "RecordAuthors",
        RecordKind::Authenticate => "Authenticate",
        RecordKind::AuthEnable => "AuthEnable",
        RecordKind::AuthDisable => "AuthDisable",
        RecordKind::UserAdd => "AuthUserAdd",
        RecordKind::UserDelete => "AuthUserDelete",
        RecordKind::UserChangePassword => "AuthUserChangePassword",
        RecordKind::UserGrantRole => "AuthUserGrantRole",
        RecordKind::UserRevokeRole => "AuthUserRevokeRole",
        RecordKind::RoleAdd => "AuthRoleAdd",
        RecordKind::RoleDelete => "AuthRoleDelete",
        RecordKind::RoleGrantPermission => "AuthRoleGrantPermission",
        RecordKind::RoleRevokePermission => "AuthRoleRevokePermission",
    }
}

/// Returns `3.6` for `3.6.0`.
fn major_minor(version: &str) -> String {
    let end = version.rfind('.').unwrap_or(version.len());
    version[..end].to_owned()
}
