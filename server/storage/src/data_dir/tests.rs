//! Every state in which a start or a restore may find a data directory.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;

use tempfile::TempDir;

use super::format_file::MAGIC;
use super::migration::STEPS;
use super::{
    DataDir, DataDirError, Identity, Incarnation, InstallMarker, Marker, RestoredDir, files,
    has_set_aside, set_aside,
};

const ME: Identity = Identity {
    cluster_id: 0xc1,
    member_id: 7,
};
const SEGMENT: &str = "0000000000000001.wal";
/// What a 0.1.0 build that predates `member/` leaves, and what etcdutl writes.
const FLAT: &str = "FORMAT LOCK BALLAST INSTALLING wal/0000000000000001.wal store/CURRENT";
const ETCD: &str =
    "member/snap/db member/snap/1-1.snap member/wal/0000000000000000-0000000000000000.wal";

fn format(version: &str, member: &str) -> String {
    format!("{MAGIC}\nversion {version}\ncluster c1\nmember {member}\n")
}

/// A directory with these files. Each contains its own path, except that a `FORMAT` is valid.
fn directory(paths: &str) -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    for name in paths.split_whitespace() {
        let path = dir.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        let content = if name.ends_with("FORMAT") {
            format("1", "7")
        } else {
            name.to_owned()
        };
        fs::write(path, content).unwrap();
    }
    dir
}

/// The paths of all files and links below `dir`, sorted.
fn listing(dir: &Path) -> Vec<String> {
    let mut paths = Vec::new();
    for name in files::list(dir).unwrap() {
        let path = dir.join(&name);
        match path.is_dir() && !path.is_symlink() {
            true => paths.extend(listing(&path).iter().map(|below| format!("{name}/{below}"))),
            false => paths.push(name),
        }
    }
    paths.sort();
    paths
}

fn start(dir: &Path, wal_dir: Option<&Path>) -> Result<DataDir, DataDirError> {
    DataDir::prepare(dir, wal_dir)?;
    DataDir::open(dir, ME)
}

fn refusal(dir: &Path) -> String {
    start(dir, None).expect_err("must be refused").to_string()
}

#[test]
fn a_new_directory_is_private_and_has_everything_in_member() {
    let tmp = directory("");
    let path = tmp.path().join("a/b.keystead");
    assert_eq!(DataDir::identity(&path).unwrap(), None);
    let dir = start(&path, None).unwrap();
    for private in [path.clone(), path.join("member")] {
        assert_eq!(
            fs::metadata(private).unwrap().permissions().mode() & 0o777,
            0o700
        );
    }
    assert!(dir.wal().is_dir() && dir.store().is_dir());
    assert_eq!(files::list(&path).unwrap(), ["member"]);
    assert_eq!(DataDir::identity(&path).unwrap(), Some(ME));
}

#[test]
fn a_directory_in_use_is_refused_until_it_is_released() {
    // A directory that is opened in place is locked as by a 0.1.0 build that predates `member/`.
    for paths in ["", FLAT] {
        let tmp = directory(paths);
        let held = DataDir::open(tmp.path(), ME).unwrap();
        let before = listing(tmp.path());
        assert!(refusal(tmp.path()).contains("in use by another process: stop that process"));
        assert_eq!(listing(tmp.path()), before);
        drop(held);
        start(tmp.path(), None).unwrap();
    }
}

#[test]
fn harmless_files_are_left_alone() {
    for paths in [
        ".profile",
        "member/LOCK member/FORMAT.draft",
        "member/wal/lost+found/1",
    ] {
        let tmp = directory(paths);
        start(tmp.path(), None).unwrap();
        let first = paths.split(' ').next().unwrap();
        assert_eq!(fs::read_to_string(tmp.path().join(first)).unwrap(), first);
    }
}

#[test]
fn foreign_incomplete_and_mixed_data_are_refused_unchanged() {
    let cases = [
        (
            "store/CURRENT".to_owned(),
            "holds `store` without a FORMAT file",
        ),
        (
            format!("member/wal/{SEGMENT}"),
            "holds `member/wal` without a FORMAT file",
        ),
        (
            ETCD.to_owned(),
            "copy the data with `keystead snapshot restore",
        ),
        (
            "member/snap/db".to_owned(),
            "holds the data of an etcd member",
        ),
        (
            "member/RESTORING/half member/FORMAT".to_owned(),
            "holds an unfinished restore",
        ),
        (
            "RESTORING/half FORMAT".to_owned(),
            "holds an unfinished restore",
        ),
        (
            format!("{FLAT} {ETCD}"),
            "those of an earlier release (FORMAT, store and wal) and the subdirectory member",
        ),
        (format!("{FLAT} member/FORMAT"), "holds two sets of data"),
        (format!("MIGRATING {ETCD}"), "holds two sets of data"),
        (format!("member/FORMAT {ETCD}"), "and etcd's (member/snap"),
    ];
    for (paths, sentence) in cases {
        let tmp = directory(&paths);
        let before = listing(tmp.path());
        let said = refusal(tmp.path());
        assert!(said.contains(sentence), "{paths}: {said}");
        assert_eq!(listing(tmp.path()), before);
    }
}

#[test]
fn a_format_file_that_does_not_fit_is_refused_with_the_reason() {
    let cases = [
        (
            "something else".to_owned(),
            "holds a FORMAT file, which keystead did not write",
        ),
        (
            format("2", "7"),
            "has format 2 and this release reads format 1: run a newer release",
        ),
        (format("one", "7"), "is damaged"),
        (MAGIC.to_owned(), "is damaged"),
        (
            format("1", "8"),
            "belongs to member 0000000000000008 of cluster 00000000000000c1",
        ),
    ];
    for (content, sentence) in cases {
        for name in ["FORMAT", "member/FORMAT"] {
            let tmp = directory(name);
            fs::write(tmp.path().join(name), &content).unwrap();
            let said = refusal(tmp.path());
            assert!(said.contains(sentence), "{name} {content:?}: {said}");
        }
    }
}

#[test]
fn a_migration_that_was_killed_after_any_step_is_completed() {
    for taken in 0..=STEPS.len() {
        let tmp = directory(FLAT);
        let dir = tmp.path();
        for step in &STEPS[..taken] {
            step.take(dir, None).unwrap();
        }
        // If a 0.1.0 build that predates `member/` found its FORMAT, it would start without the
        // files that have moved.
        assert_eq!(dir.join("FORMAT").exists(), taken == 0);
        assert_eq!(DataDir::identity(dir).unwrap(), Some(ME));
        start(dir, None).unwrap();
        for name in FLAT.split(' ').skip(2) {
            let moved = fs::read_to_string(dir.join("member").join(name));
            assert_eq!(moved.unwrap(), name, "after {taken} steps");
        }
        let mut left = files::list(dir).unwrap();
        left.retain(|name| name != "LOCK");
        assert_eq!(left, ["member"], "after {taken} steps");
    }
}

#[test]
fn a_migration_keeps_the_log_where_a_flag_or_a_link_puts_it() {
    let at_the_top = directory(FLAT);
    let wal_dir = at_the_top.path().join("wal");
    start(at_the_top.path(), Some(&wal_dir)).unwrap();
    assert!(wal_dir.join(SEGMENT).exists());

    let in_member = directory(&format!("FORMAT store/CURRENT member/wal/{SEGMENT}"));
    fs::create_dir(in_member.path().join("wal")).unwrap();
    let wal_dir = in_member.path().join("member/wal");
    start(in_member.path(), Some(&wal_dir)).unwrap();
    assert!(wal_dir.join(SEGMENT).exists());

    let linked = directory(&format!("data/FORMAT data/store/CURRENT fast/{SEGMENT}"));
    symlink("../fast", linked.path().join("data/wal")).unwrap();
    let opened = start(&linked.path().join("data"), None).unwrap();
    assert!(opened.wal().join(SEGMENT).exists());
}

#[test]
fn a_restore_replaces_one_that_was_killed() {
    let tmp = directory("member/RESTORING/half member/FORMAT");
    let again = RestoredDir::begin(tmp.path(), ME).unwrap();
    fs::write(again.store().join("whole"), "").unwrap();
    again.finish(9, Incarnation::restored(5)).unwrap();
    assert_eq!(
        listing(&start(tmp.path(), None).unwrap().store()),
        ["whole"]
    );
    assert_eq!(InstallMarker::of(tmp.path()).announced(), Some(9));
}

#[test]
fn a_restored_member_refuses_the_log_of_its_predecessor() {
    let tmp = directory(&format!("old/{SEGMENT}"));
    let (data, old) = (tmp.path().join("data"), tmp.path().join("old"));
    RestoredDir::begin(&data, ME)
        .unwrap()
        .finish(2, Incarnation::restored(5))
        .unwrap();
    let refused = start(&data, Some(&old)).unwrap_err();
    assert!(matches!(refused, DataDirError::OldLog { .. }), "{refused}");
    fs::remove_file(old.join(SEGMENT)).unwrap();
    start(&data, Some(&old)).unwrap();
    // From the first start on, the log there is the member's own.
    fs::write(old.join(SEGMENT), "").unwrap();
    start(&data, Some(&old)).unwrap();
}

#[test]
fn a_failed_restore_leaves_the_directory_as_it_was() {
    let tmp = directory("");
    drop(RestoredDir::begin(&tmp.path().join("m1.keystead"), ME).unwrap());
    assert!(files::list(tmp.path()).unwrap().is_empty());

    let tmp = directory(ETCD);
    let before = listing(tmp.path());
    drop(RestoredDir::convert(tmp.path(), ME).unwrap());
    assert_eq!(listing(tmp.path()), before);
}

#[test]
fn a_restore_never_overwrites_data() {
    for name in [
        "store",
        "FORMAT",
        "member",
        "member/FORMAT",
        "member/snap/db",
        "notes.txt",
    ] {
        let tmp = directory(name);
        let refused = RestoredDir::begin(tmp.path(), ME).err().unwrap();
        assert!(
            matches!(refused, DataDirError::NotEmpty { .. }),
            "{refused}"
        );
        assert_eq!(listing(tmp.path()), [name]);
    }
}

#[test]
fn a_conversion_that_was_killed_is_repeated_while_the_database_exists() {
    for left in [
        "",
        "member/CONVERTING member/RESTORING/half",
        "member/CONVERTING member/FORMAT member/store/old",
    ] {
        let tmp = directory(&format!("{ETCD} {left} log/0-0.wal"));
        let found = DataDir::identity(tmp.path());
        assert!(
            matches!(found, Err(DataDirError::Etcd { .. })),
            "{left}: {found:?}"
        );
        let converting = RestoredDir::convert(tmp.path(), ME).unwrap();
        fs::write(converting.store().join("whole"), "").unwrap();
        converting.finish(3, Incarnation::restored(5)).unwrap();
        start(tmp.path(), Some(&tmp.path().join("log"))).unwrap();
        let expected = [
            "member/FORMAT",
            "member/INCARNATION",
            "member/INSTALLING",
            "member/LOCK",
            "member/store/whole",
        ];
        assert_eq!(listing(tmp.path()), expected, "{left}");
    }
}

#[test]
fn a_marker_is_set_and_cleared_independently_of_the_others() {
    use Marker::*;
    let all = [Restored, Forced, Diverged, Damaged, Removed];
    let tmp = directory("member/FORMAT");
    for marker in all {
        marker.set(tmp.path()).unwrap();
        let found = all.map(|it| it.is_set(tmp.path()).unwrap());
        assert_eq!(found, all.map(|it| it == marker));
        marker.clear(tmp.path()).unwrap();
    }
}

#[test]
fn data_that_are_set_aside_keep_their_log_and_replace_no_earlier_ones() {
    assert!(!has_set_aside(directory("member/FORMAT").path()).unwrap());

    let tmp = directory("member/FORMAT removed-7/old log/1.wal log/notes");
    let moved = set_aside(tmp.path(), Some(&tmp.path().join("log")), ME).unwrap();
    assert_eq!(moved, tmp.path().join("removed-7+"));
    assert!(has_set_aside(tmp.path()).unwrap());
    let expected = [
        "log/notes",
        "log/removed-7+/1.wal",
        "removed-7+/FORMAT",
        "removed-7+/LOCK",
        "removed-7/old",
    ];
    assert_eq!(listing(tmp.path()), expected);
}

#[test]
fn a_file_that_cannot_be_read_is_neither_missing_nor_damaged() {
    let tmp = directory("member/FORMAT/file member/INCARNATION/file");
    assert!(refusal(tmp.path()).contains("read FORMAT"));
    assert!(Incarnation::read(tmp.path()).is_err());

    let too_long = tmp.path().join("n".repeat(300));
    assert!(files::exists(&too_long).is_err() && files::remove(&too_long).is_err());
}

#[test]
fn a_format_file_that_is_not_text_is_damaged() {
    let tmp = directory("member/FORMAT");
    fs::write(tmp.path().join("member/FORMAT"), [0xff]).unwrap();
    assert!(refusal(tmp.path()).contains("is damaged"));
}
