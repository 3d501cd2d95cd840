//! Records of standbys, and what a standby must share with its source.

use keystead_mvcc::{KeyValueRef, Read};
use keystead_proto::etcdserverpb::AlarmType;
use keystead_proto::etcdserverpb::alarm_request::AlarmAction;
use keystead_proto::internal::{
    CopiedRow, Copy as CopyRecord, Cursor, Follow, Record, RecordKind, Role, RoleChange,
};
use proptest::prelude::*;

use crate::auth_records::{by, by_member};
use crate::determinism::an_authorized_record;
use crate::machine::Machine;
use crate::random_programs::a_record;
use crate::records::{alarm, range_of, record};

pub const SOURCE_ID: u64 = 0xc1;

/// The next `Follow` of a standby.
pub fn follow(standby: &Machine, records: &[Record], loading: bool) -> Record {
    let after = standby.reader.role_state().cursor;
    let end = Cursor {
        origin: 1,
        position: after.map_or(0, |after| after.position) + 1,
        ..Cursor::default()
    };
    let follow = Follow {
        after,
        end: Some(end),
        records: records.to_vec(),
        cluster_id: SOURCE_ID,
        loading,
    };
    by_member(record(RecordKind::Follow, &follow))
}

/// Applies records of the source.
#[track_caller]
pub fn feed(standby: &mut Machine, records: &[Record]) {
    let follow = follow(standby, records, false);
    standby.apply(follow).expect("the standby follows");
}

pub fn copy(copy: &CopyRecord) -> Record {
    by_member(record(RecordKind::Copy, copy))
}

/// A row that creates `key`.
pub fn created(key: &str, main: i64, lease: i64) -> CopiedRow {
    let kv = KeyValueRef {
        key: key.as_bytes(),
        create_revision: main,
        mod_revision: main,
        version: 1,
        value: b"v",
        lease,
    };
    CopiedRow {
        main,
        key_value: kv.encode(),
        ..CopiedRow::default()
    }
}

pub fn promote(bump_revision: u64) -> Record {
    role_change(Role::Primary, bump_revision)
}

pub fn demote() -> Record {
    role_change(Role::Demoted, 0)
}

fn role_change(role: Role, bump_revision: u64) -> Record {
    let role = role.into();
    by_member(record(
        RecordKind::RoleChange,
        &RoleChange {
            role,
            bump_revision,
        },
    ))
}

/// Any record of a source, including those that alarms and permissions refuse.
pub fn a_source_record() -> impl Strategy<Value = Record> {
    let kind = prop_oneof![Just(AlarmType::Nospace), Just(AlarmType::Corrupt)];
    let action = prop_oneof![1 => Just(AlarmAction::Activate), 5 => Just(AlarmAction::Deactivate)];
    prop_oneof![
        12 => a_record().prop_map(|record| by("root", 1000, record)),
        6 => an_authorized_record(),
        1 => (action, kind).prop_map(|(action, kind)| alarm(action, 1, kind)),
    ]
}

/// Everything that clients can read: the keys at each revision, the events, leases, users and
/// roles.
pub fn contents(machine: &Machine) -> Vec<String> {
    let (reader, store) = (&machine.reader, machine.reader.store());
    let (compacted, current) = (store.compacted().max(1), store.current());
    let mut contents = vec![
        format!(
            "{compacted}..={current} {:?}",
            store.hash().expect("a hash")
        ),
        format!("{:?}", reader.auth()),
    ];
    for revision in compacted..=current {
        let mut all = range_of("\0", "\0");
        (all.revision, all.keys_only) = (revision, true);
        contents.push(machine.range(&all));
    }
    let events = store.events(compacted + 1, current, usize::MAX);
    // The hash covers their payloads.
    let events = events.expect("the history").into_iter();
    contents.extend(events.map(|row| format!("{} after {:?}", row.revision, row.previous)));
    for (id, lease) in reader.leases() {
        contents.push(format!(
            "{id} {}s {:?}",
            lease.ttl_secs,
            reader.lease_keys(id)
        ));
    }
    contents
}
