//! The metrics `etcd_mvcc_*` and `etcd_disk_*`: the store's size and operations, and the speed of
//! the disk.

use std::sync::Arc;

use keystead_metrics::{Families, Unit};
use keystead_mvcc::Read as _;

use crate::member::local_member::LocalMember;
use crate::metrics::ShardMetrics;
use crate::metrics::calls::{self, ShardCalls};

pub(super) fn collect(member: &LocalMember, calls: &[Arc<ShardCalls>], families: &mut Families) {
    contents(member, families);
    operations(member, calls, families);
    automatic_defragmentations(member, families);
    watches(member, families);
    durations(member, families);
}

fn contents(member: &LocalMember, families: &mut Families) {
    let store = member.reader.store();
    let sizes = store.sizes();
    let counted = member.consensus.metrics();
    for (name, help, value) in [
        (
            "etcd_mvcc_db_total_size_in_bytes",
            "Total size of the underlying database physically allocated in bytes.",
            sizes.total_bytes as f64,
        ),
        (
            "etcd_mvcc_db_total_size_in_use_in_bytes",
            "Total size of the underlying database logically in use in bytes.",
            sizes.in_use_bytes as f64,
        ),
        (
            "etcd_mvcc_db_open_read_transactions",
            "The number of currently open read transactions",
            store.open_reads() as f64,
        ),
        (
            "etcd_debugging_mvcc_keys_total",
            "Total number of keys.",
            sizes.keys as f64,
        ),
        (
            "etcd_debugging_mvcc_current_revision",
            "The current revision of store.",
            store.current() as f64,
        ),
        (
            "etcd_debugging_mvcc_compact_revision",
            "The revision of the last compaction in store.",
            store.compacted() as f64,
        ),
        (
            "etcd_debugging_mvcc_db_compaction_last",
            "The unix time of the last db compaction. Resets to 0 on start.",
            counted.flusher.compacted_at_secs.get() as f64,
        ),
        (
            "keystead_store_mismatch",
            "1 if the store differs from its manifest. The member must be replaced.",
            f64::from(store.has_mismatch()),
        ),
        (
            "keystead_scrub_last_success_timestamp_seconds",
            "The unix time at which a scrub last verified the whole store. 0 before the first.",
            member.metrics.scrubbed_at_secs.get() as f64,
        ),
        (
            "keystead_scrub_failing",
            "1 if the scrub cannot read the store, or has found damage.",
            member.metrics.is_scrub_failing.get() as f64,
        ),
        (
            "keystead_scrub_overdue",
            "1 if no scrub has verified the store for two intervals and an hour.",
            member.metrics.is_scrub_overdue.get() as f64,
        ),
        (
            "etcd_debugging_mvcc_total_put_size_in_bytes",
            "The total size of put kv pairs seen by this member.",
            counted.operations.put_bytes.get() as f64,
        ),
        (
            "etcd_disk_defrag_inflight",
            "Whether or not defrag is active on the member. 1 means active, 0 means not.",
            counted.flusher.defragmenting.get() as f64,
        ),
        (
            "etcd_disk_wal_write_bytes_total",
            "Total number of bytes written in WAL.",
            member.consensus.counters().log.bytes as f64,
        ),
        (
            "keystead_compactable_bytes",
            "Old history that the member is ready to compact early. 0 below 75% of the quota.",
            member.metrics.compactable_bytes.get() as f64,
        ),
        (
            "keystead_index_bytes",
            "Memory used by the key index.",
            store.index_bytes() as f64,
        ),
    ] {
        families.gauge(name, help, value);
    }
}

fn operations(member: &LocalMember, calls: &[Arc<ShardCalls>], families: &mut Families) {
    let operations = &member.consensus.metrics().operations;
    let store = member.consensus.counters().store;
    for (name, help, count) in [
        (
            "etcd_mvcc_put_total",
            "Total number of puts seen by this member.",
            operations.puts.get(),
        ),
        (
            "etcd_mvcc_delete_total",
            "Total number of deletes seen by this member.",
            operations.deletes.get(),
        ),
        (
            "etcd_mvcc_range_total",
            "Total number of ranges seen by this member.",
            operations.ranges.get() + calls::ranges(calls),
        ),
        (
            "etcd_mvcc_txn_total",
            "Total number of txns seen by this member.",
            operations.txns.get(),
        ),
        (
            "etcd_debugging_mvcc_db_compaction_keys_total",
            "Total number of db keys compacted.",
            store.rows_removed,
        ),
        (
            "keystead_early_compactions_total",
            "Compactions that this member made because its store was near the quota.",
            member.metrics.early_compactions.get(),
        ),
        (
            "keystead_cold_reads_total",
            "Reads of keys that waited for the disk.",
            member.reader.store().cold_reads(),
        ),
        (
            "keystead_damaged_reads_total",
            "Reads that found a wrong checksum or a damaged page. The member must be replaced.",
            store.damaged_reads,
        ),
    ] {
        families.counter(name, help, count);
    }
}

fn automatic_defragmentations(member: &LocalMember, families: &mut Families) {
    let counts = &member.consensus.metrics().flusher.auto_defrag;
    let results = [
        ("done", &counts.done),
        ("no_room", &counts.no_room),
        ("cancelled", &counts.cancelled),
        ("failed", &counts.failed),
    ];
    families.counters(
        "keystead_auto_defrag_total",
        "Number of automatic defragmentations, by result.",
        results.map(|(result, count)| ([("result", result.to_owned())], count.get())),
    );
}

fn watches(member: &LocalMember, families: &mut Families) {
    let sum = |count: fn(&crate::watch::WatchMetrics) -> u64| {
        let counted = |shard: &ShardMetrics| shard.watch.get().map_or(0, |it| count(it));
        member.metrics.sum(counted)
    };
    for (name, help, value) in [
        (
            "etcd_debugging_mvcc_watch_stream_total",
            "Total number of watch streams.",
            sum(|watch| watch.streams.get()),
        ),
        (
            "etcd_debugging_mvcc_watcher_total",
            "Total number of watchers.",
            sum(|watch| watch.watchers.get()),
        ),
        (
            "etcd_debugging_mvcc_slow_watcher_total",
            "Total number of unsynced slow watchers.",
            sum(|watch| watch.behind.get()),
        ),
    ] {
        families.gauge(name, help, value as f64);
    }
    families.counter(
        "etcd_debugging_mvcc_events_total",
        "Total number of events sent by this member.",
        sum(|watch| watch.events.get()),
    );
}

fn durations(member: &LocalMember, families: &mut Families) {
    let (log, counted) = (member.consensus.log_durations(), member.consensus.metrics());
    for (name, help, unit, read) in [
        (
            "etcd_disk_wal_fsync_duration_seconds",
            "The latency distributions of fsync called by WAL.",
            Unit::Seconds,
            log.syncs,
        ),
        (
            "etcd_disk_wal_write_duration_seconds",
            "The latency distributions of write called by WAL.",
            Unit::Seconds,
            log.writes,
        ),
        (
            "etcd_disk_backend_commit_duration_seconds",
            "The latency distributions of commit called by backend.",
            Unit::Seconds,
            counted.flusher.commits.read(),
        ),
        (
            "etcd_disk_backend_defrag_duration_seconds",
            "The latency distribution of backend defragmentation.",
            Unit::Seconds,
            counted.flusher.defragmentations.read(),
        ),
        (
            "etcd_disk_backend_snapshot_duration_seconds",
            "The latency distribution of backend snapshots.",
            Unit::Seconds,
            member.metrics.snapshots.read(),
        ),
        (
            "etcd_mvcc_hash_duration_seconds",
            "The latency distribution of storage hash operation.",
            Unit::Seconds,
            member.metrics.hashes.read(),
        ),
        (
            "etcd_mvcc_hash_rev_duration_seconds",
            "The latency distribution of storage hash by revision operation.",
            Unit::Seconds,
            member.metrics.revision_hashes.read(),
        ),
        (
            "etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds",
            "Bucketed histogram of db compaction pause duration.",
            Unit::Milliseconds,
            counted.flusher.compaction_steps.read(),
        ),
        (
            "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds",
            "Bucketed histogram of db compaction total duration.",
            Unit::Milliseconds,
            counted.flusher.compactions.read(),
        ),
    ] {
        families.histogram(name, help, unit, &read);
    }
}
