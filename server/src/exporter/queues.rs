//! The metrics `keystead_queue_*`: the length and the limit of each queue. A queue near its limit
//! shows which part of the member is too slow.

use keystead_metrics::Families;
use keystead_raft::{QueueDepth, Unit};

use crate::member::local_member::LocalMember;
use crate::watch;

pub(super) fn collect(member: &LocalMember, families: &mut Families) {
    let shards = &member.metrics.shards;
    let watch_limit =
        watch::Limits::new(member.config.max_request_bytes).shard_bytes * shards.len();
    let unsent = member.metrics.sum(|shard| {
        shard
            .watch
            .get()
            .map_or(0, |watch| watch.queued_bytes.get())
    });
    let mut queues = member.consensus.queues().to_vec();
    queues.push(QueueDepth {
        name: "watch",
        unit: Unit::Bytes,
        depth: unsent,
        limit: watch_limit as u64,
    });
    for (unit, depth, depth_help, limit, limit_help) in [
        (
            Unit::Entries,
            "keystead_queue_entries",
            "Number of entries waiting in a queue.",
            "keystead_queue_limit_entries",
            "Capacity of a queue in entries. Callers wait when it is reached.",
        ),
        (
            Unit::Bytes,
            "keystead_queue_bytes",
            "Number of bytes waiting in a queue.",
            "keystead_queue_limit_bytes",
            "Capacity of a queue in bytes. Callers wait when it is reached.",
        ),
    ] {
        let counted = || queues.iter().filter(|queue| queue.unit == unit);
        let labels = |queue: &QueueDepth| [("queue", queue.name.to_owned())];
        let depths = counted().map(|queue| (labels(queue), queue.depth as f64));
        families.gauges(depth, depth_help, depths);
        let limits = counted().map(|queue| (labels(queue), queue.limit as f64));
        families.gauges(limit, limit_help, limits);
    }
}
