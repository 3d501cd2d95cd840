//! Writes the responses of calls. `Records.kt` and its neighbours read them in the same order.

use std::time::{SystemTime, UNIX_EPOCH};

use keystead_facade::enum_names::{EnumName as _, registration_state, reset_cause};
use keystead_facade::{
    AddedMember, Alarm, Alarms, AuthStatus, CacheNotice, CacheView, CheckFailure, ConnectionStatus,
    DeleteResult, Endpoint, Error, Event, EventKind, Granted, Hash, Header, JobResult, JobState,
    JobStatus, KeyValue, Lag, LeaderEvent, LockClient, LockQueue, Loss, Member, Members, Notice,
    OnceResult, OpResult, Permission, Process, PutResult, RangeResult, RegistrationState,
    RegistryEntry, ResetCause, Role, Roles, SavedSnapshot, Service, SessionState, Status,
    TimeToLive, TxnResult, User, Users,
};

use crate::reply::{Output, Reply};

/// Writes the fields of a record in their order.
macro_rules! responses {
    ($($record:ty { $($field:ident),+ })+) => {
        $(impl Output for $record {
            fn write(&self, reply: &mut Reply<'_>) {
                $(self.$field.write(reply);)+
            }
        })+
    };
}

responses! {
    Header { cluster_id, member_id, revision, raft_term }
    KeyValue { key, value, create_revision, mod_revision, version, lease }
    RangeResult { header, kvs, more, count }
    PutResult { header, prev_kv }
    DeleteResult { header, deleted, prev_kvs }
    TxnResult { header, succeeded, results }
    OnceResult { header, succeeded, results }
    Granted { lease, ttl }
    TimeToLive { remaining, granted, keys }
    Process { host, program, pid, since }
    LockClient { process, key, lease, fencing_token }
    LockQueue { name, holders, waiters }
    JobResult { exit_code, took, output }
    JobStatus { name, process, every, cron, skipped, state }
    CheckFailure { reason, since }
    Service { name, healthy, failing }
    ConnectionStatus { connected, since, cause, endpoint, calls, failures, reconnections, lost_sessions }
    Lag { revision, staleness, buffered_bytes, connected }
    CacheView { revision, kvs }
    Member { id, name, peer_urls, client_urls, is_learner }
    Members { members }
    AddedMember { member }
    AuthStatus { enabled, auth_revision }
    User { roles }
    Users { users }
    Role { permissions }
    Roles { roles }
    Alarm { member_id, kind }
    Alarms { alarms }
    Hash { hash, compact_revision, revision }
    SavedSnapshot { size_bytes, version }
    Status {
        header, version, storage_version, db_size_bytes, db_size_in_use_bytes, db_size_quota_bytes, leader, raft_index,
        raft_applied_index, raft_term, is_learner, errors
    }
}

/// Completes with the handle of an object, and nothing else.
macro_rules! handles {
    ($($object:ident)+) => {
        $(impl Output for keystead_facade::$object {
            fn write(&self, reply: &mut Reply<'_>) {
                reply.object(self.clone());
            }
        })+
    };
}

handles!(Cache CacheSubscription JobRun LeaderObserver Resolver Scanner Stm StmRun Update Watcher);

impl Output for u64 {
    fn write(&self, reply: &mut Reply<'_>) {
        reply.long(self.cast_signed());
    }
}

impl Output for u32 {
    fn write(&self, reply: &mut Reply<'_>) {
        reply.long((*self).into());
    }
}

impl Output for i32 {
    fn write(&self, reply: &mut Reply<'_>) {
        reply.long((*self).into());
    }
}

/// In whole seconds since 1970.
impl Output for SystemTime {
    fn write(&self, reply: &mut Reply<'_>) {
        let since = self.duration_since(UNIX_EPOCH).unwrap_or_default();
        since.as_secs().write(reply);
    }
}

impl Output for usize {
    fn write(&self, reply: &mut Reply<'_>) {
        (*self as u64).write(reply);
    }
}

impl Output for keystead_facade::AlarmKind {
    fn write(&self, reply: &mut Reply<'_>) {
        reply.variant(*self);
    }
}

impl Output for Loss {
    fn write(&self, reply: &mut Reply<'_>) {
        reply.variant(*self);
    }
}

impl Output for Event {
    fn write(&self, reply: &mut Reply<'_>) {
        reply.flag(self.kind == EventKind::Delete);
        self.kv.write(reply);
        self.prev_kv.write(reply);
    }
}

impl Output for OpResult {
    fn write(&self, reply: &mut Reply<'_>) {
        match self {
            OpResult::Range(result) => tagged(reply, "range", result),
            OpResult::Put(result) => tagged(reply, "put", result),
            OpResult::Delete(result) => tagged(reply, "delete", result),
            OpResult::Txn(result) => tagged(reply, "txn", result),
        }
    }
}

/// Writes the name of a variant before its content.
fn tagged(reply: &mut Reply<'_>, tag: &str, content: &impl Output) {
    reply.bytes(tag.as_bytes());
    content.write(reply);
}

impl Output for Notice {
    fn write(&self, reply: &mut Reply<'_>) {
        match self {
            Notice::Events {
                revision,
                events,
                last,
            } => {
                tagged(reply, "changes", revision);
                events.write(reply);
                last.write(reply);
            }
            Notice::Progress { revision } => tagged(reply, "progress", revision),
            Notice::Disconnected { error } => {
                tagged(reply, "disconnected", &Error::from(error.clone()));
            }
            Notice::Resumed { revision } => tagged(reply, "resumed", revision),
            Notice::Reset {
                cause,
                revision,
                page,
                kvs,
                last,
            } => {
                tagged(reply, "reset", cause);
                revision.write(reply);
                page.write(reply);
                kvs.write(reply);
                last.write(reply);
            }
            Notice::Diff {
                cause,
                revision,
                events,
                last,
            } => {
                tagged(reply, "diff", cause);
                revision.write(reply);
                events.write(reply);
                last.write(reply);
            }
            _ => reply.bytes(b"unknown"),
        }
    }
}

impl Output for ResetCause {
    fn write(&self, reply: &mut Reply<'_>) {
        reply.bytes(reset_cause(*self).as_bytes());
    }
}

impl Output for CacheNotice {
    fn write(&self, reply: &mut Reply<'_>) {
        match self {
            CacheNotice::State(view) => tagged(reply, "state", view),
            CacheNotice::Changes { revision, events } => {
                tagged(reply, "changes", revision);
                events.write(reply);
            }
            _ => reply.bytes(b"unknown"),
        }
    }
}

impl Output for LeaderEvent {
    fn write(&self, reply: &mut Reply<'_>) {
        match self {
            LeaderEvent::Leader(kv) => tagged(reply, "leader", kv),
            LeaderEvent::NoLeader => reply.bytes(b"no_leader"),
            LeaderEvent::Disconnected => reply.bytes(b"disconnected"),
        }
    }
}

impl Output for JobState {
    fn write(&self, reply: &mut Reply<'_>) {
        match self {
            JobState::Running => reply.bytes(b"running"),
            JobState::Finished(result) => tagged(reply, "finished", result),
            JobState::Died => reply.bytes(b"died"),
        }
    }
}

/// The cause of the loss, or nothing while it is not lost.
impl Output for SessionState {
    fn write(&self, reply: &mut Reply<'_>) {
        reply.flag(*self == SessionState::Suspect);
        self.loss().write(reply);
    }
}

impl Output for RegistrationState {
    fn write(&self, reply: &mut Reply<'_>) {
        reply.bytes(registration_state(*self).as_bytes());
        match self {
            RegistrationState::Registered { revision, after } => {
                revision.write(reply);
                after.write(reply);
            }
            RegistrationState::Lost(loss) => loss.write(reply),
            _ => {}
        }
    }
}

impl Output for Endpoint {
    fn write(&self, reply: &mut Reply<'_>) {
        self.address.write(reply);
        self.metadata.write(reply);
    }
}

impl Output for RegistryEntry {
    fn write(&self, reply: &mut Reply<'_>) {
        self.raw_endpoint().write(reply);
        self.failure.write(reply);
        self.process.write(reply);
    }
}

impl Output for Permission {
    fn write(&self, reply: &mut Reply<'_>) {
        reply.bytes(self.access.enum_name().as_bytes());
        self.keys.key.write(reply);
        self.keys.end.write(reply);
    }
}
