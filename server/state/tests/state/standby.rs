//! Roles: what a standby takes from its source and refuses to its clients, demotion and promotion.

use keystead_mvcc::{KeyValueRef, Read};
use keystead_proto::authpb::User;
use keystead_proto::etcdserverpb::AlarmType;
use keystead_proto::etcdserverpb::alarm_request::AlarmAction::{Activate, Deactivate};
use keystead_proto::internal::{
    CopiedLease, CopiedRow, CopiedTables, Copy as CopyRecord, Record, Role,
};
use keystead_state::{Format, LeaseInfo, Refusal, Requests, keep_known_fields};
use proptest::collection::vec;
use proptest::prelude::*;
use prost::Message as _;

use crate::auth_records::*;
use crate::machine::Machine;
use crate::records::*;
use crate::standby_records::*;

fn rows(rows: impl Into<Vec<CopiedRow>>) -> Record {
    copy(&CopyRecord {
        rows: rows.into(),
        ..CopyRecord::default()
    })
}

fn keys(machine: &Machine) -> String {
    machine.range(&range_of("\0", "\0"))
}

#[test]
fn a_standby_refuses_every_change_that_is_not_the_sources() {
    let mut standby = Machine::new();
    feed(&mut standby, &[grant(7, 10), put_leased("a", "v", 7)]);
    let mut standby = standby.restart();
    let before = contents(&standby);
    let expiry = by_member(revoke(7));
    for record in [
        put("a", "w"),
        delete("a", ""),
        compact(2),
        grant(8, 10),
        expiry,
        user_add("ann"),
    ] {
        assert_eq!(
            standby.apply(record),
            Err(Refusal::NotPrimary(Role::Standby))
        );
    }
    standby.script([(demote(), "NotDemotable")]);
    assert_eq!(contents(&standby), before);
    assert_eq!(standby.reader.role_state().cluster_id, SOURCE_ID);
}

#[test]
fn changes_are_applied_once_and_only_by_a_cluster_without_data_of_its_own() {
    let mut standby = Machine::new();
    let first = follow(&standby, &[put("a", "v")], false);
    let from_a_client = Record {
        own: false,
        ..first.clone()
    };
    standby.script([
        (from_a_client, "PermissionDenied"),
        (first.clone(), "@2"),
        (first.clone(), "OutOfOrder"),
    ]);
    let overlapping = follow(
        &standby,
        &[rows([created("b", 3, 0)]), rows([created("c", 3, 0)])],
        false,
    );
    standby.script([(overlapping, "OutOfOrder"), (promote(0), "@2")]);
    standby.script([(follow(&standby, &[], false), "HasOwnData")]);
    for own in [put("a", "v"), grant(7, 10), user_add("ann")] {
        let mut primary = Machine::new();
        assert!(primary.reader.is_empty());
        primary.entry(&[own]);
        assert!(!primary.reader.is_empty());
        primary.script([(first.clone(), "HasOwnData")]);
    }
}

#[test]
fn only_the_sources_alarms_refuse_the_sources_records() {
    let mut standby = Machine::new();
    feed(&mut standby, &[alarm(Activate, 1, AlarmType::Nospace)]);
    standby.entry(&[alarm(Activate, 2, AlarmType::Corrupt)]);
    let mut standby = standby.restart();
    let disarm = alarm(Deactivate, 1, AlarmType::Nospace);
    feed(
        &mut standby,
        &[
            put("refused", "v"),
            disarm,
            put("a", "v"),
            alarm(Activate, 1, AlarmType::Nospace),
        ],
    );
    assert_eq!(keys(&standby), "@2 #1 a=v[2.2.1]");
    standby.entry(&[alarm(Deactivate, 2, AlarmType::Corrupt), promote(0)]);
    assert_eq!(standby.reader.alarms(), []);
    standby.script([(put("b", "v"), "@3")]);
}

#[test]
fn a_member_that_receives_the_leaders_store_gets_its_role_and_the_sources_alarms() {
    let (mut leader, mut member) = (Machine::new(), Machine::new());
    let first = [
        rows([created("a", 9, 0)]),
        alarm(Activate, 1, AlarmType::Nospace),
    ];
    feed(&mut leader, &first);
    leader.flusher.flush(leader.position).expect("a flush");
    let mut export = leader.reader.store().export().expect("an export");
    let mut import = member.flusher.begin_import().expect("an import");
    import
        .rows(export.rows(usize::MAX).expect("rows"))
        .expect("room");
    let imported = import
        .finish(export.cut(), export.tables())
        .expect("a store");
    member.position = member
        .flusher
        .install(imported)
        .expect("it is installed")
        .position;
    member.state.reload(member.reader.store()).expect("a state");
    assert_eq!(member.reader.role(), Role::Standby);
    member.script([(
        follow(&leader, &[put("refused", "v"), delete("a", "")], false),
        "@10",
    )]);
}

#[test]
fn a_demotion_takes_effect_when_its_entry_ends() {
    let mut machine = Machine::new();
    let applied = machine.entry(&[demote(), put("a", "v")]);
    assert!(applied.role_changed && applied.outcomes.iter().all(Result::is_ok));
    let mut machine = machine.restart();
    machine.script([(put("a", "w"), "NotPrimary(Demoted)"), (demote(), "@2")]);
    assert_eq!(machine.reader.role_state().demoted_at, Some(1));
    machine.script([(promote(0), "@2"), (put("a", "w"), "@3")]);
    let state = machine.reader.role_state();
    assert_eq!(
        (state.role, state.demoted_at, state.promoted_at),
        (Role::Primary, None, 4)
    );
    assert_eq!(machine.restart().reader.role_state(), state);
}

#[test]
fn a_promotion_bumps_once_and_gives_leases_their_whole_time() {
    let mut standby = Machine::new();
    feed(
        &mut standby,
        &[grant(7, 100), checkpoint(&[(7, 3)]), put("a", "v")],
    );
    standby.script([
        (promote(u64::MAX), "BumpTooLarge"),
        (promote(1000), "@1002"),
        (promote(1000), "@1002"),
    ]);
    standby.script([
        (demote(), "@1002"),
        (promote(1000), "@2002"),
        (put("b", "v"), "@2003"),
    ]);
    let standby = standby.restart();
    assert_eq!(standby.reader.leases(), [(7, LeaseInfo::granted(100))]);
    assert_eq!(standby.reader.store().compacted(), 2002);
    assert_eq!(standby.reader.store().sizes().keys, 2);
    assert_eq!(keys(&standby), "@2003 #2 a=v[2.2.1] b=v[2003.2003.1]");
}

#[test]
fn a_loading_cluster_cannot_be_promoted() {
    let mut standby = Machine::new();
    standby.script([
        (follow(&standby, &[], true), "@1"),
        (promote(1000), "StillLoading"),
    ]);
}

#[test]
fn a_lease_that_ended_at_the_source_lasts_as_long_as_its_keys() {
    let mut standby = Machine::new();
    let lease = |id| CopiedLease { id, ttl_secs: 10 };
    let first = CopyRecord {
        leases: vec![lease(1), lease(2), lease(3)],
        rows: vec![created("a", 2, 1), created("b", 3, 8), created("c", 4, 9)],
        ..CopyRecord::default()
    };
    feed(&mut standby, &[copy(&first)]);
    let mut standby = standby.restart();
    let second = CopyRecord {
        leases: vec![lease(3), lease(9)],
        no_other_leases: true,
        ..CopyRecord::default()
    };
    let deletion = CopiedRow {
        tombstone: true,
        ..created("b", 5, 0)
    };
    feed(&mut standby, &[rows([deletion])]);
    assert_eq!(standby.reader.lease(8), None);
    feed(&mut standby, &[copy(&second)]);
    assert_eq!(
        standby.reader.leases(),
        [1, 3, 9].map(|id| (id, LeaseInfo::granted(10)))
    );
    assert_eq!(standby.reader.lease_keys(9), ["c"]);
}

#[test]
fn a_copy_that_no_store_could_hold_never_enters_the_log() {
    let standby = Machine::new();
    let row = |key_value| CopiedRow {
        key_value,
        ..created("a", 2, 0)
    };
    for (record, problem) in [
        (
            rows([created("a", 3, 0), created("b", 2, 0)]),
            "not in the order",
        ),
        (rows([row(bytes("\u{7}"))]), "not a KeyValue"),
        (rows([row(created("a", 9, 0).key_value)]), "contradict"),
        (rows([created("a", i64::MAX, 0)]), "too large"),
        (follow(&standby, &[], false), "inside another one"),
    ] {
        let mut record = follow(&standby, &[record], false);
        assert_eq!(Format::needed_by(&record), Format::REPLICATION);
        let refused = keep_known_fields(&mut record).expect_err(problem);
        assert!(refused.to_string().contains(problem), "{refused}");
    }
}

#[test]
fn a_copy_is_accepted_up_to_the_limits_of_the_store() {
    let row = |main, sub, create_revision, version| {
        let kv = KeyValueRef {
            key: b"a",
            create_revision,
            mod_revision: main,
            version,
            ..KeyValueRef::default()
        };
        rows([CopiedRow {
            main,
            sub,
            key_value: kv.encode(),
            ..CopiedRow::default()
        }])
    };
    let lease = |id, ttl_secs| {
        copy(&CopyRecord {
            leases: vec![CopiedLease { id, ttl_secs }],
            ..CopyRecord::default()
        })
    };
    let user = |name: Vec<u8>| {
        let user = User {
            name: name.into(),
            ..User::default()
        };
        let tables = CopiedTables {
            users: vec![user.encode_to_vec().into()],
            ..CopiedTables::default()
        };
        copy(&CopyRecord {
            tables: Some(tables),
            ..CopyRecord::default()
        })
    };
    let after_2 = |main| rows([created("a", 2, 0), created("b", main, 0)]);

    for (mut accepted, mut refused) in [
        (row(1 << 62, 0, 2, 1), row((1 << 62) + 1, 0, 2, 1)),
        (row(2, (1 << 31) - 1, 2, 1), row(2, 1 << 31, 2, 1)),
        (row(2, 0, 2, 1), row(2, 0, 3, 1)),
        (row(2, 0, 2, 1), row(2, 0, 2, 0)),
        (after_2(3), after_2(2)),
        (lease(1, 0), lease(1, -1)),
        (lease(1, 5), lease(0, 5)),
        (user(vec![b'n'; 510]), user(vec![b'n'; 511])),
        (user(vec![0x7f]), user(vec![0xff])),
    ] {
        assert!(keep_known_fields(&mut accepted).is_ok(), "{accepted:?}");
        assert!(keep_known_fields(&mut refused).is_err(), "{refused:?}");
    }
}

#[test]
fn the_cost_of_a_copy_counts_its_rows_and_leases() {
    let mut standby = Machine::new();
    feed(&mut standby, &[grant(1, 10), grant(2, 10)]);
    for (no_other_leases, keys) in [(false, 10), (true, 12)] {
        let copied = copy(&CopyRecord {
            rows: vec![created("a", 2, 0)],
            leases: vec![CopiedLease { id: 1, ttl_secs: 9 }; 3],
            ended_leases: vec![7; 5],
            no_other_leases,
            ..CopyRecord::default()
        });
        let requests = Requests::read(&[follow(&standby, &[copied], false)]).expect("sound");
        assert_eq!(standby.state.estimate_keys(&requests), keys);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 32, ..ProptestConfig::default() })]

    #[test]
    fn a_standby_equals_its_source(with_auth: bool, runs in vec(vec(vec(a_source_record(), 1..8), 1..6), 1..3)) {
        let (mut source, mut standby) = (Machine::new(), Machine::new());
        let setup = [user_add("root"), grant_role("root", "root"), user_add("u"), enable()];
        let setup = &setup[..if with_auth { 4 } else { 0 }];
        source.entry(setup);
        feed(&mut standby, setup);
        for entries in runs {
            for entry in entries {
                source.entry(&entry);
                feed(&mut standby, &entry);
            }
            standby = standby.restart();
            prop_assert_eq!(contents(&standby), contents(&source));
        }
    }
}
