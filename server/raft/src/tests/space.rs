//! A full disk or a full store: what is refused, what continues, and how the member recovers.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use keystead_harness::SmallDisk;
use keystead_mvcc::OpenError;
use keystead_proto::etcdserverpb::alarm_request::AlarmAction;
use keystead_proto::etcdserverpb::{AlarmMember, AlarmRequest, AlarmType, DeleteRangeRequest};
use keystead_proto::internal::{Record, RecordKind};
use keystead_state::{Outcome, Reader, Refusal};
use keystead_storage::data_dir::DataDirError;

use super::{
    Collected, ME, NoObserver, TIMEOUT, compact, config, dump, eventually, kill, propose, put,
    start, stop, try_start,
};
use crate::{Config, Consensus, ReplySink, StartError};

const MIB: u64 = 1 << 20;
const NO_SPACE: AlarmMember = AlarmMember {
    member_id: ME.member_id,
    alarm: AlarmType::Nospace as i32,
};

/// Waits until the log has its next segment, then fills the disk except for a few pages.
fn fill(disk: &SmallDisk, segment_bytes: u64) {
    let segment = disk.path().join("data/member/wal/0000000000000002.wal");
    eventually("the log has its next segment", || {
        std::fs::metadata(&segment).is_ok_and(|file| file.len() == segment_bytes)
    });
    fill_all(disk);
}

/// Fills the disk at once, including the space that the ballast reserved.
fn fill_all(disk: &SmallDisk) {
    take_room(disk, "filler");
    std::fs::remove_file(disk.path().join("data/member/BALLAST")).unwrap();
    take_room(disk, "more");
}

fn take_room(disk: &SmallDisk, name: &str) {
    let room = rustix::fs::statvfs(disk.path()).unwrap();
    let bytes = (room.f_bavail * room.f_frsize).saturating_sub(64 << 10);
    let file = std::fs::File::create(disk.path().join(name)).unwrap();
    rustix::fs::fallocate(&file, rustix::fs::FallocateFlags::empty(), 0, bytes).unwrap();
}

fn free(disk: &SmallDisk) {
    for name in ["filler", "more"] {
        std::fs::remove_file(disk.path().join(name)).unwrap();
    }
}

fn small(dir: &Path) -> Config {
    Config {
        unflushed_limit_bytes: MIB,
        flush_interval: Duration::from_millis(20),
        ..config(dir)
    }
}

/// A member that may need more space than any disk has.
fn on_an_almost_full_disk(config: Config) -> Config {
    Config {
        unflushed_limit_bytes: 1 << 60,
        ..config
    }
}

fn record(kind: RecordKind, request: &impl prost::Message) -> Record {
    Record {
        kind: kind.into(),
        payload: request.encode_to_vec().into(),
        ..Record::default()
    }
}

fn delete(key: &str) -> Record {
    let request = DeleteRangeRequest {
        key: key.as_bytes().to_vec().into(),
        ..Default::default()
    };
    record(RecordKind::DeleteRange, &request)
}

fn disarm() -> Record {
    let request = AlarmRequest {
        action: AlarmAction::Deactivate.into(),
        member_id: ME.member_id,
        alarm: NO_SPACE.alarm,
    };
    record(RecordKind::Alarm, &request)
}

fn one(consensus: &Consensus, record: Record) -> Outcome {
    propose(consensus, vec![record]).remove(0)
}

fn until_alarmed(consensus: &Consensus) {
    eventually("the alarm stands", || {
        consensus.derived_alarms() == [NO_SPACE]
    });
}

/// Puts until NOSPACE refuses a put. Values have the size that wastes the most space in the store.
/// Returns the number of successful puts.
fn put_until_refused(consensus: &Consensus) -> usize {
    let value = "v".repeat(2050);
    let mut taken = 0;
    while taken < 100_000 {
        let puts = (0..32).map(|n| put(&format!("k{n}"), &value)).collect();
        for outcome in propose(consensus, puts) {
            match outcome {
                Ok(_) => taken += 1,
                Err(Refusal::NoSpace) => return taken,
                Err(other) => panic!("refused for {other:?}"),
            }
        }
    }
    panic!("the alarm never came");
}

/// Recovers while the alarm is raised: deletes, compacts and defragments, then disarms the alarm
/// and puts again.
fn come_back(consensus: &Consensus, reader: &Reader) {
    until_alarmed(consensus);
    assert_eq!(dump(reader).1.len(), 32);
    // If the alarm is disarmed before any space was freed, it must be raised again while there is
    // still a reserve.
    one(consensus, disarm()).unwrap();
    put_until_refused(consensus);
    until_alarmed(consensus);
    for n in 0..16 {
        one(consensus, delete(&format!("k{n}"))).unwrap();
    }
    let current = dump(reader).0;
    one(consensus, compact(current)).unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    runtime.block_on(async {
        let compacted = consensus.physically_compacted(current);
        tokio::time::timeout(TIMEOUT, compacted).await.unwrap();
        consensus.defragment().await.unwrap();
    });
    one(consensus, disarm()).unwrap();
    for n in 0..32 {
        one(consensus, put(&format!("k{n}"), "after")).unwrap();
    }
    runtime.block_on(consensus.flush()).unwrap();
    assert_eq!(consensus.derived_alarms(), []);
    assert_eq!(dump(reader).1.len(), 32);
}

#[test]
fn a_full_store_raises_the_alarm_and_recovers_after_deletes_and_compaction() {
    let tmp = tempfile::tempdir().unwrap();
    let config = Config {
        map_bytes: 20 * MIB,
        ..small(tmp.path())
    };
    let (consensus, reader) = start(config);
    let taken = put_until_refused(&consensus);
    assert!(taken > 100, "only {taken} puts");
    come_back(&consensus, &reader);
    stop(consensus);
}

/// The fastest possible client: it proposes a put while it receives a response.
struct PutOnResponse(Consensus, Arc<dyn ReplySink>);

impl ReplySink for PutOnResponse {
    fn deliver(&self, _: Vec<(u64, Outcome)>) {
        self.0.propose(&self.1, vec![(0, put("k", "v"))]);
    }
}

#[test]
fn a_put_that_follows_the_response_to_a_disarm_is_accepted() {
    let tmp = tempfile::tempdir().unwrap();
    let (consensus, _) = start(Config {
        // A flush would find that the disk is not full.
        flush_interval: Duration::from_secs(3600),
        ..config(tmp.path())
    });
    let state = &consensus.0.peers.shared.member_state;
    eventually("the alarm stands", || {
        state.report(|it| it.is_full = true);
        consensus.derived_alarms() == [NO_SPACE]
    });

    let puts = Arc::new(Collected::default());
    let client: Arc<dyn ReplySink> = Arc::new(PutOnResponse(consensus.clone(), puts.clone()));
    consensus.propose(&client, vec![(0, disarm())]);
    puts.wait_for(1).remove(0).1.unwrap();
    stop(consensus);
}

#[test]
#[ignore = "needs root"]
fn a_full_disk_raises_the_alarm_and_recovers_after_deletes_and_compaction() {
    // The log's segments, and the ballast with them, have their full size at once or grow to it.
    for wal_first_segment_bytes in [MIB, MIB / 64] {
        let Some(disk) = SmallDisk::tmpfs(40) else {
            return;
        };
        let ballast = disk.path().join("data/member/BALLAST");
        let (consensus, reader) = start(Config {
            wal_first_segment_bytes,
            ..small(disk.path())
        });
        assert!(ballast.exists());
        put_until_refused(&consensus);
        come_back(&consensus, &reader);
        eventually("the ballast is made again", || ballast.exists());
        stop(consensus);
    }
}

#[test]
#[ignore = "needs root"]
fn on_a_disk_that_stays_full_the_queue_is_limited_and_reads_continue() {
    let Some(disk) = SmallDisk::tmpfs(40) else {
        return;
    };
    let config = Config {
        // The acknowledged writes must fit into the segments that exist.
        wal_first_segment_bytes: 4 * MIB,
        wal_segment_bytes: 4 * MIB,
        ..small(disk.path())
    };
    let (consensus, reader) = start(config.clone());
    one(&consensus, put("before", "v")).unwrap();
    fill(&disk, 4 * MIB);
    let value = "v".repeat(64 << 10);
    let refused = (0..200).find_map(|n| one(&consensus, put(&format!("k{n}"), &value)).err());
    assert!(
        matches!(refused, Some(Refusal::NoSpace | Refusal::Timeout)),
        "{refused:?}"
    );
    until_alarmed(&consensus);
    let (revision, values) = dump(&reader);
    kill(consensus);
    drop(reader);

    // A start on the full disk loses nothing, and the alarm is still raised.
    let (consensus, reader) = start(config);
    assert_eq!(dump(&reader), (revision, values));
    until_alarmed(&consensus);
    free(&disk);
    eventually("what waited is flushed", || {
        reader.store().sizes().unflushed_bytes == 0
    });
    eventually("the alarm ends by itself", || {
        consensus.derived_alarms().is_empty()
    });
    one(&consensus, put("after", "v")).unwrap();
    stop(consensus);
}

#[test]
#[ignore = "needs root"]
fn a_start_without_space_for_the_log_is_refused_and_succeeds_once_there_is_space() {
    let Some(disk) = SmallDisk::tmpfs(40) else {
        return;
    };
    let (consensus, _) = start(Config {
        flush_interval: Duration::from_secs(3600),
        ..small(disk.path())
    });
    kill(consensus);
    // Nothing was flushed, so a new log matches the store.
    let wal = disk.path().join("data/member/wal");
    std::fs::remove_dir_all(&wal).unwrap();
    std::fs::create_dir(&wal).unwrap();
    fill_all(&disk);
    let refused = try_start(small(disk.path())).err();
    assert!(matches!(refused, Some(StartError::NoSpace)), "{refused:?}");
    free(&disk);
    let (consensus, _) = start(small(disk.path()));
    one(&consensus, put("k", "v")).unwrap();
    stop(consensus);
}

#[test]
fn a_start_on_an_almost_full_disk_removes_the_ballast_before_it_opens_the_store() {
    let tmp = tempfile::tempdir().unwrap();
    let (consensus, _) = start(config(tmp.path()));
    stop(consensus);
    let data = config(tmp.path()).data_dir;
    assert!(data.join("member/BALLAST").exists());
    // This start ends before the store's files are mapped, and for another reason than a full disk.
    std::fs::remove_file(data.join("member/store/CURRENT")).unwrap();
    let refused = try_start(on_an_almost_full_disk(config(tmp.path()))).err();
    let not_a_store = matches!(refused, Some(StartError::Store(OpenError::NotAStore(_))));
    assert!(not_a_store, "{refused:?}");
    assert!(!data.join("member/BALLAST").exists());
}

#[test]
fn a_start_in_a_running_members_directory_leaves_its_ballast() {
    let tmp = tempfile::tempdir().unwrap();
    let (consensus, _) = start(config(tmp.path()));
    let second = on_an_almost_full_disk(config(tmp.path()));
    let refused = Consensus::start(second, Vec::new(), Arc::new(NoObserver)).err();
    let in_use = matches!(refused, Some(StartError::DataDir(DataDirError::InUse(_))));
    assert!(in_use, "{refused:?}");
    assert!(config(tmp.path()).data_dir.join("member/BALLAST").exists());
    stop(consensus);
}

#[test]
#[ignore = "needs root"]
fn a_log_without_space_for_its_next_segment_waits_for_it() {
    let Some(disk) = SmallDisk::tmpfs(40) else {
        return;
    };
    let (consensus, _) = start(small(disk.path()));
    one(&consensus, put("before", "v")).unwrap();
    fill(&disk, MIB);
    let writer = consensus.clone();
    let value = "v".repeat(256 << 10);
    let writing = std::thread::spawn(move || {
        (0..6)
            .map(|_| one(&writer, put("k", &value)))
            .filter(Result::is_ok)
            .count()
    });
    eventually("the alarm stands, or waits for the log", || {
        consensus.derived_alarms() == [NO_SPACE] || consensus.0.wal.lacks_space()
    });
    assert_eq!(consensus.try_read_barrier(), Some(Ok(())), "reads go on");
    free(&disk);
    assert!(writing.join().unwrap() >= 1);
    eventually("the log has its segment", || !consensus.0.wal.lacks_space());
    stop(consensus);
}
