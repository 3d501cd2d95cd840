//! Warns, in the log and through a metric, when a member does not compact and history takes more of
//! its quota than is free. Such a store only grows, until it refuses all writes.

use std::sync::Arc;
use std::time::{Duration, Instant};

use keystead_proto::internal::Role;
use keystead_proto::top::{SpaceResponse, Usage};

use crate::config::AutoCompaction;
use crate::member::local_member::LocalMember;

/// How often to look at the size of the store, which costs nothing.
const INTERVAL: Duration = Duration::from_secs(2);
/// A store above half of its quota is measured again when its size has changed by this part of the
/// quota, and else hourly.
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
        member.consensus.cadence().tick(INTERVAL).await;
        let used_bytes = member.reader.store().sizes().logical_bytes;
        let is_due = used_bytes.abs_diff(measured_bytes) >= quota_bytes / STEP_PART
            || measured_at.elapsed() >= HOUR;
        let compacts_by_default = member.consensus.retention().is_some();
        // A standby takes its compactions from its source.
        if used_bytes <= quota_bytes / 2 || member.role() != Role::Primary || compacts_by_default {
            measured_bytes = 0;
            member.metrics.history_fills_quota.set(0);
        } else if is_due && let Some(total) = measure(&member).await {
            (measured_bytes, measured_at) = (used_bytes, Instant::now());
            let fills = warn_if_history_fills(&total, used_bytes, quota_bytes);
            member.metrics.history_fills_quota.set(fills.into());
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

fn warn_if_history_fills(total: &Usage, used_bytes: u64, quota_bytes: u64) -> bool {
    // The quota counts whole pages, so the history gets its share of them.
    let row_bytes = (total.current_bytes + total.history_bytes).max(1);
    let share = total.history_bytes as f64 / row_bytes as f64;
    let history_bytes = (used_bytes as f64 * share) as u64;
    // A smaller history is not worth a warning, and its compaction would not cause a new
    // measurement.
    let fills = history_bytes
        > quota_bytes
            .saturating_sub(used_bytes)
            .max(quota_bytes / STEP_PART);
    if fills {
        tracing::warn!(
            "history-bytes" = history_bytes,
            "used-bytes" = used_bytes,
            "quota-bytes" = quota_bytes,
            mostly = (!total.mostly.is_empty()).then(|| total.mostly.escape_ascii().to_string()),
            "history is filling the quota, and this member never compacts it: set --auto-compaction-retention, \
             such as 1h, before writes are refused; `keystead top` shows what fills the store"
        );
    }
    fills
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_warning_comes_when_history_has_taken_half_of_the_space_that_live_data_leaves() {
        for (current_bytes, history_bytes, warns) in [
            (0, 51, true),
            (60, 18, false),
            (60, 22, true),
            (99, 2, false),
        ] {
            let total = Usage {
                current_bytes,
                history_bytes,
                ..Usage::default()
            };
            assert_eq!(
                warn_if_history_fills(&total, current_bytes + history_bytes, 100),
                warns,
                "{total:?}"
            );
        }
    }
}
