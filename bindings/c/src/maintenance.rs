//! Maintenance of a member. Use `ks_at` to choose the member.

use std::ffi::{c_char, c_int};

use keystead_facade as facade;
use keystead_facade::{Alarm, AlarmKind, Error, Result};

use crate::arguments::numbered;
use crate::call::{ks_call, prepare, prepare_read};
use crate::client::ks_client;
use crate::handles;
use crate::memory::Arena;
use crate::records::{Record, ks_header, records, responses};

/// The status of a member.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_status {
    /// The member and revision of the response.
    pub header: ks_header,
    /// The server's version.
    pub version: *const c_char,
    /// The version of its storage.
    pub storage_version: *const c_char,
    /// The size of the store.
    pub db_size_bytes: i64,
    /// The part of it that is in use.
    pub db_size_in_use_bytes: i64,
    /// The largest size that the store may have.
    pub db_size_quota_bytes: i64,
    /// The leader's id; 0 if there is none.
    pub leader: u64,
    /// The index of the last log entry.
    pub raft_index: u64,
    /// The index of the last applied log entry.
    pub raft_applied_index: u64,
    /// The term.
    pub raft_term: u64,
    /// Whether the member has no vote.
    pub is_learner: bool,
    /// What is wrong with the member.
    pub errors: *const *const c_char,
    /// The number of errors.
    pub len: usize,
}

impl Record for facade::Status {
    type C = ks_status;

    fn record(&self, arena: &Arena) -> ks_status {
        ks_status {
            header: self.header.into(),
            version: arena.text(&self.version),
            storage_version: arena.text(&self.storage_version),
            db_size_bytes: self.db_size_bytes,
            db_size_in_use_bytes: self.db_size_in_use_bytes,
            db_size_quota_bytes: self.db_size_quota_bytes,
            leader: self.leader,
            raft_index: self.raft_index,
            raft_applied_index: self.raft_applied_index,
            raft_term: self.raft_term,
            is_learner: self.is_learner,
            errors: self.errors.record(arena).texts,
            len: self.errors.len(),
        }
    }
}

/// The hash of the stored keys.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_hash_result {
    /// The member and revision of the response.
    pub header: ks_header,
    /// The hash. Members with the same keys, revision and compaction have the same one.
    pub hash: u32,
    /// The revision of the last compaction.
    pub compact_revision: i64,
    /// The revision up to which keys were hashed.
    pub revision: i64,
}

impl Record for facade::Hash {
    type C = ks_hash_result;

    fn record(&self, _: &Arena) -> ks_hash_result {
        ks_hash_result {
            header: self.header.into(),
            hash: self.hash,
            compact_revision: self.compact_revision,
            revision: self.revision,
        }
    }
}

/// The kinds of alarms. Later versions may add some.
#[repr(C)]
pub enum ks_alarm_kind {
    /// A kind that this library does not know.
    Unknown = 0,
    /// The store has reached its quota. Only deletions and compactions are accepted.
    NoSpace = 1,
    /// The member's data are damaged or differ from those of others.
    Corrupt = 2,
}
numbered!(ks_alarm_kind: Unknown NoSpace Corrupt);

fn alarm_kind(number: c_int) -> Result<AlarmKind> {
    match ks_alarm_kind::read(number)? {
        ks_alarm_kind::Corrupt => Ok(AlarmKind::Corrupt),
        ks_alarm_kind::NoSpace => Ok(AlarmKind::NoSpace),
        ks_alarm_kind::Unknown => Err(Error::invalid("the kind of the alarm is unknown")),
    }
}

/// An alarm of one member.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_alarm {
    /// The member's id.
    pub member_id: u64,
    /// A `ks_alarm_kind`.
    pub kind: c_int,
}

impl Record for Alarm {
    type C = ks_alarm;

    fn record(&self, _: &Arena) -> ks_alarm {
        let kind = match self.kind {
            AlarmKind::NoSpace => ks_alarm_kind::NoSpace,
            AlarmKind::Corrupt => ks_alarm_kind::Corrupt,
            _ => ks_alarm_kind::Unknown,
        };
        ks_alarm {
            member_id: self.member_id,
            kind: kind as c_int,
        }
    }
}

/// Several alarms.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_alarm_list {
    /// The alarms.
    pub alarms: *const ks_alarm,
    /// The number of elements in `alarms`.
    pub len: usize,
}

impl Record for facade::Alarms {
    type C = ks_alarm_list;

    fn record(&self, arena: &Arena) -> ks_alarm_list {
        ks_alarm_list {
            alarms: records(arena, &self.alarms),
            len: self.alarms.len(),
        }
    }
}

/// A snapshot that was saved.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_snapshot {
    /// The size of the file.
    pub size_bytes: u64,
    /// The SHA-256 digest at the end of the file.
    pub digest: [u8; 32],
    /// The version of the server.
    pub version: *const c_char,
}

impl Record for facade::SavedSnapshot {
    type C = ks_snapshot;

    fn record(&self, arena: &Arena) -> ks_snapshot {
        ks_snapshot {
            size_bytes: self.size_bytes,
            digest: self.digest,
            version: arena.text(&self.version),
        }
    }
}

responses!(
    facade::Status,
    facade::Hash,
    facade::Alarms,
    facade::SavedSnapshot
);

// From here on, bindings/generate writes the code.

use keystead_facade::arguments::natural;

use crate::arguments::required_path;

/// Reads the status of the member that responds. Result: a `ks_status`.
#[unsafe(no_mangle)]
pub extern "C" fn ks_member_status(client: *mut ks_client) -> *mut ks_call {
    prepare_read(|| Ok(handles::get(client)?.status()))
}

/// Returns the unused space of a member's store to the file system. Result: a `ks_header`.
#[unsafe(no_mangle)]
pub extern "C" fn ks_defragment(client: *mut ks_client) -> *mut ks_call {
    prepare(|| Ok(handles::get(client)?.defragment()))
}

/// Computes the hash of a member's keys up to `revision`; 0 stands for the newest. Result: a `ks_hash_result`.
#[unsafe(no_mangle)]
pub extern "C" fn ks_hash(client: *mut ks_client, revision: i64) -> *mut ks_call {
    prepare_read(|| Ok(handles::get(client)?.hash(natural(revision)?)))
}

/// Lists the active alarms of all members. Result: a `ks_alarm_list`.
#[unsafe(no_mangle)]
pub extern "C" fn ks_alarms(client: *mut ks_client) -> *mut ks_call {
    prepare_read(|| Ok(handles::get(client)?.alarms()))
}

/// Clears an alarm; `kind` is a `ks_alarm_kind`. Result: a `ks_alarm_list` with the cleared ones.
#[unsafe(no_mangle)]
pub extern "C" fn ks_disarm(client: *mut ks_client, member_id: u64, kind: c_int) -> *mut ks_call {
    prepare(|| {
        Ok(handles::get(client)?.disarm(Alarm {
            member_id,
            kind: alarm_kind(kind)?,
        }))
    })
}

/// Transfers the Raft leadership to the member `target`. The leader must respond: see `ks_at`. Result: a `ks_header`.
#[unsafe(no_mangle)]
pub extern "C" fn ks_move_leader(client: *mut ks_client, target: u64) -> *mut ks_call {
    prepare(|| Ok(handles::get(client)?.move_leader(target)))
}

/// Saves a snapshot of a member to a file. Result: a `ks_snapshot`. After a failure there is no file.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_save_snapshot(
    client: *mut ks_client,
    path: *const c_char,
) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare(|| unsafe { Ok(handles::get(client)?.save_snapshot(required_path(path)?)) })
}
