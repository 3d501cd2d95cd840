//! Warns when history takes most of the quota of a member that does not compact. Such a store only grows, until it refuses
//! all writes.

use std::sync::Arc;
use std::time::{Duration, Instant};

use keystead_proto::internal::Role;
use keystead_proto::top::{SpaceResponse, Usage};

use crate::config::AutoCompaction;
use crate::member::local_member::LocalMember;

/// How often to look at the size of the store, which costs nothing.
const INTERVAL: Duration = Duration::from_secs(2);
/// A store above half of its quota is measured again when its size has changed by this part of the quota, and else hourly.
const STEP_PART: u64 = 20;
const HOUR: Duration = Duration::from_secs(60 * 60);

/// Watches the size of the store, for ever.
pub(crate) async fn run(member: Arc<LocalMember>) {
    let (AutoCompaction::Off, Some(quota_bytes)) =
        (member.config.auto_compaction, member.reader.quota())
    else {
        return;
    };
    let (mut measured_bytes, mut measured_at) = (0, Instant::now());
    loop {
        tokio::time::sleep(INTERVAL).await;
        let used_bytes = member.reader.store().sizes().logical_bytes;
        let is_due = used_bytes.abs_diff(measured_bytes) >= quota_bytes / STEP_PART
            || measured_at.elapsed() >= HOUR;
        // A standby takes its compactions from its source.
        if !is_due || used_bytes <= quota_bytes / 2 || member.role() != Role::Primary {
            continue;
        }
        if let Some(total) = measure(&member).await {
            (measured_bytes, measured_at) = (used_bytes, Instant::now());
            warn_if_history_fills(&total, used_bytes, quota_bytes);
        }
    }
}

async fn measure(member: &LocalMember) -> Option<Usage> {
    loop {
        let SpaceResponse { done, total, .. } = member.measurements.space(b"").await.ok()?;
        if done {
            return total;
        }
    }
}

fn warn_if_history_fills(total: &Usage, used_bytes: u64, quota_bytes: u64) {
    // The quota counts whole pages, so the history gets its share of them.
    let row_bytes = (total.current_bytes + total.history_bytes).max(1);
    let share = total.history_bytes as f64 / row_bytes as f64;
    let history_bytes = (used_bytes as f64 * share) as u64;
    if history_bytes > quota_bytes / 2 {
        tracing::warn!(
            "history-bytes" = history_bytes,
            "used-bytes" = used_bytes,
            "quota-bytes" = quota_bytes,
            mostly = (!total.mostly.is_empty()).then(|| total.mostly.escape_ascii().to_string()),
            "history takes most of the quota, and this member never compacts it: set --auto-compaction-retention, \
             such as 1h, before writes are refused; `keystead top` shows what fills the store"
        );
    }
}
