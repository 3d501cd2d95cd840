//! The state of a store whose tables come from a snapshot file.

use keystead_mvcc::{NewStore, Options, Store};
use keystead_proto::internal::Timeline;
use keystead_state::{Format, Limits, SnapshotTables, State, timeline};

use crate::auth_records::machine_with_auth;
use crate::records::grant;

#[test]
fn a_restore_keeps_the_users_ends_the_leases_and_branches_the_timeline() {
    let mut source = machine_with_auth();
    source.entry(&[grant(7, 60)]);
    let source = source.restart();
    let export = source.reader.store().export().expect("exports");
    let tables = SnapshotTables::read(export.tables()).expect("tables");
    let parent = Timeline {
        id: 5,
        ..Timeline::default()
    };

    for keep_leases in [false, true] {
        let mut tables = tables.clone();
        if !keep_leases {
            tables.end_leases();
        }
        let mut entries = tables.entries();
        entries.extend(SnapshotTables::restore_entries(Some((&parent, 1))));
        let dir = tempfile::tempdir().expect("a directory");
        let new = NewStore::begin(dir.path(), Options::default()).expect("begins");
        new.finish(export.cut(), &entries).expect("finished");

        let opened = Store::open(dir.path(), &Options::default()).expect("opens");
        let (_, reader) =
            State::open(opened.store, opened.writer, Limits::default()).expect("opens");
        assert_eq!(reader.auth(), source.reader.auth());
        assert_eq!(reader.lease_is_ending(7), !keep_leases);
        assert_eq!(reader.format(), Format::AUTHORS);
        assert_eq!(reader.timeline(), None, "it gets its id later");
        let branch = reader.lineage().timeline.clone().expect("a timeline");
        assert_eq!(timeline::shared_revision(&branch, &parent), Some(1));
    }
}
