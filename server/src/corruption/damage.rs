//! Raises the alarm CORRUPT for this member when a read finds a wrong checksum or a damaged page.
//! The read itself fails.

use std::time::Duration;

use tokio::time::{MissedTickBehavior, interval};

use super::raise_alarm;
use crate::member::local_member::LocalMember;

/// How often to look for damaged rows, and so the longest delay of the alarm.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Raises the alarm after each new read of a damaged row, even if an operator has disarmed it
/// before.
pub(super) async fn run(member: &LocalMember) {
    let mut reported = 0;
    let mut ticks = interval(CHECK_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let found = member.reader.store().counters().damaged_reads;
        if found > reported
            && raise_alarm(member, member.headers.member_id())
                .await
                .is_ok()
        {
            reported = found;
        }
    }
}
