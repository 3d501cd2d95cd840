//! When the flusher flushes, compacts and writes checkpoints, and what it reports.

use keystead_mvcc::Read as _;

use super::fixture::{HOUR, HUGE_BYTES, MAP_BYTES, Member, OPTIONS, finish_compaction};
use super::*;
use crate::blocking::drive;

fn with_thread() -> (Member, FlusherThread) {
    let (member, flusher, context) = Member::open();
    (member, start(flusher, 0, None, OPTIONS, context).unwrap())
}

#[test]
fn a_flush_stops_where_the_log_is_synced() {
    let (mut member, mut task) = Member::with_task(OPTIONS);
    member.put(1);
    member.put(1);
    task.unsynced_compaction = Some(2);

    for (synced, last_flush) in [(0, None), (1, Some("1")), (2, Some("2"))] {
        member.status.lock().synced = synced;
        task.flush().unwrap();
        assert_eq!(task.handle().last_flush(), last_flush.map(Bytes::from));
        assert_eq!(task.metrics.commits.read().count(), synced);
        assert_eq!(member.status.lock().unflushed_bytes > 0, synced < 2);
        assert_eq!(task.unsynced_compaction.is_some(), synced < 2);
    }
}

#[test]
fn waiting_bytes_and_compactions_bring_the_next_flush_forward() {
    let (_member, mut task) = Member::with_task(OPTIONS);
    let delay = |task: &Task| task.next_flush() - task.last_attempt;
    assert_eq!(
        task.wait(),
        Duration::ZERO,
        "a compaction may be unfinished"
    );
    task.next_step = None;
    assert!(task.wait() > HOUR / 2);

    for (bytes, wakes, expected) in [
        (999, false, HOUR),
        (1000, true, FLUSH_SPACING),
        (1001, false, FLUSH_SPACING),
    ] {
        task.handle().applied(bytes);
        let command = drive(task.inbox.receive(Duration::ZERO));
        assert_eq!((command.is_some(), delay(&task)), (wakes, expected));
    }

    task.unsynced_compaction = Some(1);
    task.steps_until = task.last_attempt + HOUR;
    assert_eq!(delay(&task), SYNC_POLL);
    task.next_step = Some(task.last_attempt);
    assert_eq!(delay(&task), HOUR, "steps get their share of the time");
}

#[test]
fn periodic_work_flushes_only_after_the_interval() {
    for (interval, flushed) in [(HOUR, 0), (Duration::ZERO, 1)] {
        let (mut member, mut task) = Member::with_task(Options {
            interval,
            ..OPTIONS
        });
        member.put(1);
        drive(task.run_periodic_work());
        assert_eq!(task.flushed, flushed);
        assert!(task.steps_until >= task.last_attempt);
    }
}

#[test]
fn a_checkpoint_is_written_after_its_interval_or_after_many_rows() {
    for (checkpoint_interval, rows, written) in
        [(HOUR, 9, 0), (HOUR, 10, 1), (Duration::ZERO, 1, 1)]
    {
        let (mut member, mut task) = Member::with_task(Options {
            checkpoint_interval,
            ..OPTIONS
        });
        (0..rows).for_each(|_| member.put(1));
        task.flush().unwrap();

        (0..5).for_each(|_| drive(task.run_periodic_work()));
        assert_eq!(member.store.counters().checkpoints, written, "{rows} rows");
    }
}

#[test]
fn a_compaction_pauses_between_its_steps_and_is_reported_once() {
    let (mut member, mut task) = Member::with_task(Options {
        compaction_pause: HOUR,
        ..OPTIONS
    });
    (0..7).for_each(|_| member.put(1));
    member.compact();
    task.flush().unwrap();

    (0..3).for_each(|_| drive(task.run_periodic_work()));
    assert_eq!(member.store.counters().rows_removed, 2);
    assert_eq!(task.metrics.compactions.read().count(), 0);
    assert!(task.compacting_since.is_some());

    for _ in 0..2 {
        finish_compaction(&mut task);
        assert_eq!(*task.handle().physically_compacted().borrow(), 8);
        assert_eq!(task.metrics.compaction_steps.read().count(), 3);
        assert_eq!(task.metrics.compactions.read().count(), 1);
        assert_eq!(task.compacting_since, None);
    }
}

#[test]
fn the_log_is_retained_for_its_readers_unless_space_is_scarce() {
    let (mut member, mut task) = Member::with_task(OPTIONS);
    let mut purgeable = task.purgeable.subscribe();

    for (sends_snapshot, oldest_needed, is_scarce, expected) in [
        (false, None, false, 1),
        (true, None, false, 1),
        (false, Some(2), false, 2),
        (true, Some(2), true, 4),
    ] {
        member.put(1);
        let mut status = member.status.lock();
        (status.sends_snapshot, status.oldest_needed) = (sends_snapshot, oldest_needed);
        (status.alarm_is_raised, status.ballast_bytes) = (is_scarce, HUGE_BYTES);
        drop(status);

        let before = *purgeable.borrow_and_update();
        task.flush().unwrap();
        assert_eq!(*purgeable.borrow(), expected);
        assert_eq!(purgeable.has_changed().unwrap(), expected != before);
        let limit_bytes = task.handle().log_limit_bytes();
        assert_eq!(limit_bytes == OPTIONS.wal_segment_bytes, is_scarce);
    }
}

#[test]
fn a_full_store_uses_its_reserve_until_a_compaction_frees_space() {
    let (mut member, mut task) = Member::with_task(OPTIONS);
    member.put(MAP_BYTES as usize * 4 / 5);
    task.flush().unwrap();
    assert!(member.status.lock().is_full);
    assert_eq!(task.metrics.has_reserves.get(), 0);

    member.put(1);
    member.compact();
    finish_compaction(&mut task);
    assert!(!member.status.lock().is_full);
    assert_eq!(task.metrics.has_reserves.get(), 1);
}

#[test]
fn a_flush_that_exceeds_even_the_reserve_reports_a_full_disk() {
    let (mut member, mut task) = Member::with_task(OPTIONS);
    member.put(MAP_BYTES as usize);
    assert_eq!(task.flush().unwrap_err().kind(), io::ErrorKind::StorageFull);
}

#[test]
fn an_idle_member_stops_reporting_a_full_disk_once_no_compaction_waits() {
    let (member, mut task) = Member::with_task(OPTIONS);
    task.space.on_disk_full(&mut task.flusher);
    for next_step in [Some(Instant::now()), None] {
        task.next_step = next_step;
        task.flush().unwrap();
        assert_eq!(member.status.lock().is_full, next_step.is_some());
    }
}

#[test]
fn a_stalled_export_is_aborted() {
    let (mut member, mut task) = Member::with_task(OPTIONS);
    let mut export = member.store.export().unwrap();
    member.put(500_000);
    member.put(1);
    member.compact();
    finish_compaction(&mut task);
    assert!(export.rows(1).is_err());
}

#[tokio::test]
async fn only_a_clean_stop_flushes_and_writes_a_checkpoint() {
    for (cleanly, expected) in [(Some(true), 1), (Some(false), 0), (None, 0)] {
        let (mut member, thread) = with_thread();
        let handle = thread.handle.clone();
        member.put(1);
        match cleanly {
            Some(cleanly) => thread.end(cleanly).await,
            None => drop(thread),
        }

        let counters = member.store.counters();
        assert_eq!([counters.flushes, counters.checkpoints], [expected; 2]);
        let refused = handle.flush().await.unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::BrokenPipe);
    }
}

#[tokio::test]
async fn the_thread_compacts_defragments_and_installs_on_request() {
    let (mut source, thread) = with_thread();
    source.put(1);
    source.compact();
    thread.handle.compact();
    thread.handle.defragment().await.unwrap();
    assert_eq!(source.store.counters().defragmentations, 1);

    let mut export = source.store.export().unwrap();
    let (receiver, thread) = with_thread();
    let mut import = thread.handle.begin_import().await.unwrap();
    import.rows(export.rows(usize::MAX).unwrap()).unwrap();
    let imported = import.finish(export.cut(), export.tables()).unwrap();
    thread.handle.install(imported).await.unwrap();
    assert_eq!(receiver.store.compacted(), 2);
    assert_eq!(thread.handle.last_flush(), Some("2".into()));
}
