//! The corruption checks must raise no false alarm during faults, because an alarm stops all
//! writes. A run enables all of them or none.

use keystead_proto::etcdserverpb::AlarmRequest;
use keystead_proto::etcdserverpb::alarm_request::AlarmAction;
use keystead_tests::{Cluster, Unary};
use tokio::time::timeout;

use super::RECOVERY_LIMIT;

/// Enables every check. The interval for compaction hashes is short because a member loses them
/// when it restarts.
pub const CHECKS: [&str; 6] = [
    "--feature-gates",
    "InitialCorruptCheck=true,CompactHashCheck=true",
    "--corrupt-check-time",
    "1s",
    "--compact-hash-check-time",
    "300ms",
];

/// The log lines of a member that finds corruption, one for each check, and the line for an alarm,
/// which may have been disarmed since.
const FINDINGS: [&str; 4] = [
    "found data inconsistency with peers",
    "data corruption detected",
    "Detected compaction hash mismatch",
    "alarm raised",
];

/// Panics if a member has logged corruption since the run began, or lists an alarm.
pub async fn assert_none_found(cluster: &Cluster) {
    for (member, server) in cluster.members().iter().enumerate() {
        let log = server.log();
        let finding = log
            .lines()
            .find(|line| FINDINGS.iter().any(|finding| line.contains(finding)));
        assert_eq!(finding, None, "member {member} found corruption");
        let request = AlarmRequest {
            action: AlarmAction::Get.into(),
            ..AlarmRequest::default()
        };
        let listed = timeout(RECOVERY_LIMIT, request.send(cluster.channel(member))).await;
        let listed = listed.expect("all members are healthy");
        let alarms = listed.expect("all members are healthy").alarms;
        assert!(alarms.is_empty(), "member {member} lists {alarms:?}");
    }
}
