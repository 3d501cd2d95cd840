//! Members, the cluster version, and records that stop a member.

use bytes::Bytes;
use keystead_proto::etcdserverpb::Member;
use keystead_proto::internal::{Downgrade, LaterRecordKind, Record, RecordKind};
use keystead_state::{Fatal, Format, Requests, keep_known_fields};

use crate::machine::Machine;
use crate::records::*;

fn member(name: &str, peer: &str, is_learner: bool) -> Member {
    Member {
        id: 0xfeed_0000_0000_0001,
        name: name.into(),
        peer_urls: vec![peer.into()],
        client_urls: vec![format!("http://{name}:2379")],
        is_learner,
    }
}

fn added(id: u64, peer: &str, is_learner: bool) -> Member {
    Member {
        id,
        peer_urls: vec![peer.into()],
        is_learner,
        ..Member::default()
    }
}

fn publish(member: &Member) -> Record {
    record(RecordKind::MemberAttributes, member)
}

#[test]
fn a_member_publishes_only_its_name_and_client_urls() {
    let mut machine = Machine::new();
    let id = member("", "", true).id;
    machine.change_members(vec![added(id, "http://peer:2380", true)]);
    machine.script([(
        publish(&member("other", "http://elsewhere:2380", false)),
        "@1",
    )]);
    let expected = member("other", "http://peer:2380", true);
    assert_eq!(machine.reader.members(), std::slice::from_ref(&expected));
    assert_eq!(machine.restart().reader.members(), [expected]);
}

#[test]
fn a_membership_change_keeps_the_published_names_and_client_urls() {
    let mut machine = Machine::new();
    let one = member("one", "http://old:2380", true);
    let founder = Member {
        name: "founded".into(),
        ..added(one.id, "http://old:2380", true)
    };
    machine.change_members(vec![founder.clone()]);
    assert_eq!(machine.reader.members(), [founder]);
    machine.script([(publish(&one), "@1")]);
    machine.change_members(vec![
        added(2, "http://two:2380", true),
        added(one.id, "http://moved:2380", false),
    ]);
    let expected = [
        added(2, "http://two:2380", true),
        member("one", "http://moved:2380", false),
    ];
    assert_eq!(machine.reader.members(), expected);
    assert_eq!(machine.restart().reader.members(), expected);
}

#[test]
fn a_removed_member_is_remembered_and_cannot_publish() {
    let mut machine = Machine::new();
    let one = member("one", "http://one:2380", false);
    let two = added(2, "http://two:2380", false);
    machine.change_members(vec![added(one.id, "http://one:2380", false), two.clone()]);
    for _again in 0..2 {
        machine.change_members(vec![two.clone()]);
        machine.script([(publish(&one), "@1")]);
        assert_eq!(machine.reader.members(), std::slice::from_ref(&two));
        assert!(machine.reader.was_removed(one.id) && !machine.reader.was_removed(2));
    }
    let machine = machine.restart();
    assert!(machine.reader.was_removed(one.id) && !machine.reader.was_removed(2));
}

#[test]
fn the_cluster_version_survives_a_restart() {
    let mut machine = Machine::new();
    assert_eq!(machine.reader.cluster_version(), None);
    let kind = RecordKind::ClusterVersion.into();
    machine.script([(
        Record {
            kind,
            payload: bytes("3.6.0"),
            ..Default::default()
        },
        "@1",
    )]);
    assert_eq!(
        machine.restart().reader.cluster_version().as_deref(),
        Some("3.6.0")
    );
}

#[test]
fn a_downgrade_survives_a_restart_until_it_is_cancelled() {
    let mut machine = Machine::new();
    for (target, cluster_version) in [("3.5.0", "3.5.0"), ("", "3.6.0")] {
        let downgrade = Downgrade {
            target: target.into(),
            cluster_version: cluster_version.into(),
        };
        machine.script([(record(RecordKind::Downgrade, &downgrade), "@1")]);
        machine = machine.restart();
        let found = machine.reader.downgrade_target();
        assert_eq!(found.as_deref().unwrap_or_default(), target);
        let version = machine.reader.cluster_version();
        assert_eq!(version.as_deref(), Some(cluster_version));
    }
}

#[test]
fn a_record_that_cannot_be_decoded_stops_the_member() {
    let payload = Bytes::from_static(b"\xff");
    let of = |kind: i32| Record {
        kind,
        payload: payload.clone(),
        ..Default::default()
    };
    let read = |record| Requests::read(&[record]);
    assert!(matches!(read(of(99)), Err(Fatal::UnknownKind(99))));
    assert!(matches!(read(of(0)), Err(Fatal::UnknownKind(0))));
    assert!(matches!(
        read(of(RecordKind::Put.into())),
        Err(Fatal::Undecodable { kind: "PUT", .. })
    ));
    assert!(matches!(
        read(of(RecordKind::ClusterVersion.into())),
        Err(Fatal::VersionNotText)
    ));
}

#[test]
fn the_newest_format_of_any_entry_stays_in_use_after_a_restart() {
    let mut machine = Machine::new();
    assert_eq!(machine.reader.format(), Format::FIRST);
    for format in [Format::NEWEST, Format::FIRST] {
        machine.apply_all(Requests::default().in_format(format));
    }
    assert_eq!(machine.restart().reader.format(), Format::NEWEST);
}

#[test]
#[should_panic(expected = "the state opens: Newer")]
fn the_state_of_a_newer_format_does_not_open() {
    let mut machine = Machine::new();
    let newer = Format::numbered(Format::NEWEST.number() + 1);
    machine.apply_all(Requests::default().in_format(newer));
    machine.restart();
}

#[test]
fn unknown_fields_are_removed_at_every_depth_and_other_payloads_are_not_copied() {
    let (put, unknown) = (&b"\x0a\x01k"[..], &b"\xf8\x01\x01"[..]);
    let field = |tag: u8, body: &[u8]| [&[tag, body.len() as u8], body].concat();
    let txn = |put: &[u8]| field(0x12, &field(0x12, put));
    let with_unknown = [put, unknown].concat();
    for (kind, sent, known) in [
        (RecordKind::Put, with_unknown.clone(), put.to_vec()),
        (RecordKind::Txn, txn(&with_unknown), txn(put)),
        (RecordKind::AuthEnable, unknown.to_vec(), Vec::new()),
    ] {
        let mut record = Record {
            kind: kind.into(),
            payload: sent.into(),
            ..Default::default()
        };
        keep_known_fields(&mut record).expect("it can be applied");
        assert_eq!(record.payload, known, "{kind:?}");
        let before = record.payload.clone();
        keep_known_fields(&mut record).expect("it can be applied");
        assert_eq!(record.payload.as_ptr(), before.as_ptr(), "{kind:?}");
    }
}

/// A failure means that a kind of record was added: give it a new format in
/// `Format::needed_to_apply`.
#[test]
fn the_first_format_gains_no_kind_of_record() {
    let kinds =
        (1..256).filter(|&kind| RecordKind::is_valid(kind) || LaterRecordKind::is_valid(kind));
    let in_first = kinds.filter(|&kind| {
        let record = Record {
            kind,
            ..Default::default()
        };
        Format::needed_by(&record) == Format::FIRST
    });
    assert!(in_first.eq((1..=21).chain([30])));
}
