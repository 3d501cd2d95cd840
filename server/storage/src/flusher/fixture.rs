//! A store, a log and a scripted member, for tests that call the flusher's steps themselves.

use std::sync::{Arc, mpsc};
use std::time::Duration;

use bytes::Bytes;
use keystead_mvcc::{self as mvcc, Store, Writer};
use parking_lot::Mutex;
use tempfile::TempDir;

use super::defrag_schedule::AutoDefrag;
use super::host::Host;
use super::{Context, Options, Task};
use crate::blocking::drive;
use crate::data_dir::{Ballast, make};
use crate::position::{Position, position_after};
use crate::wal::{self, Disk, Entry, EntryId, Wal};

pub(super) const HOUR: Duration = Duration::from_secs(3600);
pub(super) const MAP_BYTES: u64 = 4 << 20;
/// More than any disk has free.
pub(super) const HUGE_BYTES: u64 = 1 << 58;

/// Nothing is due by time, and the log retains nothing.
pub(super) const OPTIONS: Options = Options {
    interval: HOUR,
    flush_bytes: 1000,
    reserve_bytes: MAP_BYTES / 4,
    quota_bytes: None,
    checkpoint_interval: HOUR,
    compaction_pause: Duration::ZERO,
    auto_defrag: AutoDefrag {
        enabled: false,
        min_free_bytes: 0,
        delay: Duration::ZERO,
    },
    wal_retained_bytes: 0,
    wal_segment_bytes: 1,
};

/// The member above a flusher.
pub(super) struct Member {
    pub status: Arc<Mutex<Status>>,
    pub store: Store,
    writer: Writer,
    wal: Arc<Wal>,
    pub dir: TempDir,
}

/// What the member and the flusher report to each other.
#[derive(Default)]
pub(super) struct Status {
    pub applied: Position,
    pub synced: Position,
    pub sends_snapshot: bool,
    pub oldest_needed: Option<Position>,
    pub unflushed_bytes: u64,
    pub ballast_bytes: u64,
    pub alarm_is_raised: bool,
    pub is_full: bool,
}

impl Member {
    pub(super) fn with_task(options: Options) -> (Self, Task) {
        let (member, flusher, context) = Self::open();
        (member, Task::new(flusher, 0, None, options, context))
    }

    pub(super) fn open() -> (Self, mvcc::Flusher, Context) {
        let dir = tempfile::tempdir().unwrap();
        make(&dir.path().join("member")).unwrap();

        let options = mvcc::Options {
            map_bytes: MAP_BYTES,
            reserve_bytes: OPTIONS.reserve_bytes,
            compact_step_rows: 2,
            checkpoint_min_rows: 10,
            checkpoint_step_bytes: 1,
            long_read_bytes: 0,
            ..mvcc::Options::default()
        };
        let opened = Store::open(&dir.path().join("store"), &options).unwrap();

        let files = Arc::new(Disk::open(&dir.path().join("wal")).unwrap());
        let options = wal::Options {
            segment_bytes: 16 << 10,
            ..wal::Options::default()
        };
        let wal = Arc::new(Wal::open(files, options).unwrap().0);

        let member = Self {
            status: Arc::default(),
            store: opened.store,
            writer: opened.writer,
            wal,
            dir,
        };
        let context = Context {
            store: member.store.clone(),
            wal: member.wal.clone(),
            ballast: Ballast::of(member.dir.path()),
            host: member.status.clone(),
            metrics: Arc::default(),
        };
        (member, opened.flusher, context)
    }

    /// Logs and applies an entry that replaces the only key.
    pub(super) fn put(&mut self, value_bytes: usize) {
        self.writer.begin().put(b"key", &vec![0; value_bytes], 0);
        self.seal();
    }

    /// Logs and applies a compaction at the current revision.
    pub(super) fn compact(&mut self) {
        self.writer.compact(self.writer.revision()).unwrap();
        self.seal();
    }

    fn seal(&mut self) {
        let index = self.status.lock().applied;
        let entry = Entry {
            id: EntryId {
                term: 1,
                leader: 1,
                index,
            },
            payload: Bytes::new(),
        };
        let (sender, synced) = mpsc::channel();
        let done = Box::new(move |result| drop(sender.send(result)));
        self.wal.append(vec![entry], done).unwrap();
        synced.recv().unwrap().unwrap();

        let position = position_after(index);
        self.writer.seal(position, position.to_string().into());
        let mut status = self.status.lock();
        (status.applied, status.synced) = (position, position);
    }
}

/// Flushes, and runs the physical compaction to its end.
pub(super) fn finish_compaction(task: &mut Task) {
    task.flush().unwrap();
    let finished = (0..100).any(|_| {
        drive(task.compact_step());
        task.next_step.is_none()
    });
    assert!(finished);
}

impl Host for Mutex<Status> {
    fn applied(&self) -> Position {
        self.lock().applied
    }

    fn synced(&self) -> Position {
        self.lock().synced
    }

    fn sends_snapshot(&self) -> bool {
        self.lock().sends_snapshot
    }

    fn oldest_needed(&self) -> Option<Position> {
        self.lock().oldest_needed
    }

    fn rank(&self) -> u32 {
        0
    }

    fn set_unflushed_bytes(&self, bytes: u64) {
        self.lock().unflushed_bytes = bytes;
    }

    fn ballast_bytes(&self) -> u64 {
        self.lock().ballast_bytes
    }

    fn is_out_of_space(&self) -> bool {
        let status = self.lock();
        status.alarm_is_raised || status.is_full
    }

    fn set_full(&self, is_full: bool) {
        self.lock().is_full = is_full;
    }
}
