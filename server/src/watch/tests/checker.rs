//! Checks everything that one watch stream was sent against etcd's rules.
//!
//! - A watcher gets only keys of its range.
//! - Revisions arrive in order, none twice and none missing between the start and the end.
//! - A revision is whole in one message or its fragments.
//! - After progress, no event at or below its revision follows.
//! - Previous versions are those of the history.
//! - The created message comes first and the canceled message last.

use std::collections::HashMap;

use keystead_mvcc::Row;
use keystead_proto::etcdserverpb::WatchResponse;
use keystead_proto::mvccpb::{Event, event::EventType};

use super::model::{Model, kv};
use crate::watch::{Create, History, KeyRange};

/// The options of a watcher that a test created.
#[derive(Clone, Debug)]
pub(super) struct Spec {
    pub(super) key: Vec<u8>,
    pub(super) range_end: Vec<u8>,
    pub(super) start_revision: i64,
    pub(super) no_put: bool,
    pub(super) no_delete: bool,
    pub(super) prev_kv: bool,
    pub(super) fragment: bool,
}

impl Spec {
    pub(super) fn create(&self) -> Create<'_> {
        Create {
            key: &self.key,
            range_end: &self.range_end,
            start_revision: self.start_revision,
            watch_id: 0,
            progress_notify: true,
            no_put: self.no_put,
            no_delete: self.no_delete,
            prev_kv: self.prev_kv,
            fragment: self.fragment,
        }
    }
}

/// What the client knows of one watcher.
struct Received {
    spec: Spec,
    start: i64,
    /// All events that it must get, up to the end of the history.
    expected: Vec<Row>,
    /// How many of `expected` it got.
    sent: usize,
    promised: i64,
    /// The last message was a fragment, and more fragments of its revision follow.
    fragmented: bool,
    canceled: Option<i64>,
}

/// Checks all messages of a stream. `spec` holds its accepted create requests in order. An `open`
/// stream must have got every event.
pub(super) fn check(model: &Model, spec: &[Spec], messages: &[WatchResponse], open: bool) {
    let mut watchers: HashMap<i64, Received> = HashMap::new();
    let mut spec = spec.iter();
    for message in messages {
        let header = message.header.as_ref().map_or(0, |header| header.revision);
        if message.created {
            assert!(!message.canceled, "refused: {message:?}");
            let seen = begin(model, spec.next().expect("one response per create"), header);
            assert!(
                watchers.insert(message.watch_id, seen).is_none(),
                "an id given twice"
            );
        } else if message.watch_id == -1 {
            assert!(
                message.events.is_empty() && !message.canceled,
                "{message:?}"
            );
            for seen in watchers.values_mut().filter(|seen| seen.canceled.is_none()) {
                seen.promise(header);
            }
        } else {
            let seen = watchers
                .get_mut(&message.watch_id)
                .expect("created before anything else");
            seen.take(model, message, header);
        }
    }
    assert!(
        spec.next().is_none() || !open,
        "a create request got no answer"
    );
    for (id, seen) in &watchers {
        assert!(!seen.fragmented, "watcher {id} ends within a revision");
        let next = seen.expected.get(seen.sent).map(|row| row.revision.main);
        match (seen.canceled, next) {
            (None, Some(next)) if open => panic!("watcher {id} did not get revision {next}"),
            (Some(compacted), _) => assert!(compacted == 0 || compacted <= model.compacted()),
            _ => {}
        }
    }
}

fn begin(model: &Model, spec: &Spec, revision: i64) -> Received {
    let range =
        KeyRange::parse(&spec.key, &spec.range_end).expect("the programs use only valid ranges");
    let start = if spec.start_revision == 0 {
        revision + 1
    } else {
        spec.start_revision
    };
    let wanted = |row: &Row| {
        row.revision.main >= start
            && range.contains(kv(row).key)
            && !(if row.tombstone {
                spec.no_delete
            } else {
                spec.no_put
            })
    };
    Received {
        spec: spec.clone(),
        start,
        expected: model.rows().into_iter().filter(wanted).collect(),
        sent: 0,
        promised: 0,
        fragmented: false,
        canceled: None,
    }
}

impl Received {
    fn take(&mut self, model: &Model, message: &WatchResponse, header: i64) {
        assert_eq!(self.canceled, None, "nothing follows a cancel: {message:?}");
        if message.canceled {
            assert!(message.events.is_empty() && message.cancel_reason.is_empty());
            assert_eq!(
                header == 0,
                message.compact_revision != 0,
                "only a cancel by compaction carries revision 0"
            );
            self.canceled = Some(message.compact_revision);
            return;
        }
        if message.events.is_empty() {
            return self.promise(header);
        }
        assert!(self.spec.fragment || !message.fragment);
        let before = self
            .sent
            .checked_sub(1)
            .map(|last| self.expected[last].revision.main);
        for event in &message.events {
            let row = self
                .expected
                .get(self.sent)
                .unwrap_or_else(|| panic!("an unexpected event: {event:?}"));
            assert!(
                row.revision.main > self.promised,
                "revision {} after progress {}",
                row.revision,
                self.promised
            );
            assert!(
                row.revision.main <= header,
                "the header's revision {header} is below the event's {}",
                row.revision
            );
            same_event(model, row, event, self.spec.prev_kv);
            self.sent += 1;
        }
        let first = message.events[0]
            .kv
            .as_ref()
            .map_or(0, |kv| kv.mod_revision);
        assert!(
            self.fragmented || before != Some(first),
            "revision {first} is split"
        );
        self.fragmented = message.fragment;
    }

    fn promise(&mut self, revision: i64) {
        assert!(!self.fragmented, "progress between fragments");
        let spec = self.spec.start_revision;
        assert!(
            spec <= revision,
            "progress {revision} before the start {spec}"
        );
        assert!(revision >= self.promised, "progress falls");
        assert!(revision + 1 >= self.start);
        if let Some(next) = self.expected.get(self.sent) {
            assert!(
                next.revision.main > revision,
                "progress {revision} before revision {}",
                next.revision
            );
        }
        self.promised = revision;
    }
}

fn same_event(model: &Model, row: &Row, event: &Event, prev_kv: bool) {
    let sent = event.kv.as_ref().expect("an event has a kv");
    let stored = kv(row);
    assert_eq!(event.r#type() == EventType::Delete, row.tombstone);
    assert_eq!(
        (&sent.key[..], sent.mod_revision),
        (stored.key, row.revision.main)
    );
    assert_eq!(&sent.value[..], stored.value);
    assert_eq!(
        (sent.create_revision, sent.version),
        (stored.create_revision, stored.version)
    );
    assert_eq!(
        sent.version == 1,
        !row.tombstone && sent.create_revision == sent.mod_revision
    );
    let before = row.revision.main - 1;
    let earlier = model.value_at(stored.key, before).filter(|_| prev_kv);
    match (&event.prev_kv, earlier) {
        (Some(sent), Some(earlier)) => {
            assert_eq!(
                (&sent.value[..], sent.mod_revision),
                (kv(&earlier).value, earlier.revision.main)
            );
        }
        (None, Some(_)) => assert!(
            before < model.compacted(),
            "no previous version at {}",
            row.revision
        ),
        (sent, None) => assert!(
            sent.is_none(),
            "a previous version that history does not have"
        ),
    }
}
