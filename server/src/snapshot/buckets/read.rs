//! Reads the buckets of a snapshot or of a member's database, written by Keystead or by etcd 3.4 to
//! 3.7.

use std::collections::HashSet;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::{io, thread};

use keystead_mvcc::{KeyValueRef, Revision, Stamp};
use keystead_proto::authpb::{Role, User};
use keystead_proto::etcdserverpb::AlarmMember;
use keystead_state::{LeaseInfo, SnapshotTables};
use prost::Message;

use super::{Facts, LeaseRecord, Origin, bucket, key};
use crate::snapshot::bolt::{Bucket, Damage, Reader};
use crate::snapshot::file_error::FileProblem;

/// How many stamps are read ahead of their rows.
const STAMPS_AHEAD: usize = 4096;

/// The buckets of a file.
pub struct Buckets {
    reader: Reader,
    all: Vec<(String, Bucket)>,
}

impl Buckets {
    /// Finds the buckets.
    ///
    /// # Errors
    /// [`FileProblem::Damage`], and [`FileProblem::NotEtcd`] without a bucket for keys.
    pub fn find(reader: Reader) -> Result<Self, FileProblem> {
        let all = reader.buckets()?;
        if !all.iter().any(|(name, _)| name == bucket::KEY) {
            return Err(FileProblem::NotEtcd);
        }
        Ok(Self { reader, all })
    }

    /// The names of the buckets, in the order of the file.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.all.iter().map(|(name, _)| name.as_str())
    }

    /// The length of all pages in bytes.
    pub fn size_bytes(&self) -> u64 {
        self.reader.size_bytes()
    }

    /// Calls `each` for the keys and values of a bucket, in key order. A missing bucket counts as
    /// empty, because older versions of etcd have fewer.
    ///
    /// # Errors
    /// [`FileProblem::Damage`], and the errors of `each`.
    pub fn walk<E: From<Damage>>(
        &self,
        name: &str,
        each: impl FnMut(&[u8], &[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        match self.all.iter().find(|(found, _)| found == name) {
            Some((_, bucket)) => self.reader.walk(bucket, each),
            None => Ok(()),
        }
    }

    /// Calls `each` for the rows, in the order of their revisions.
    ///
    /// # Errors
    /// [`FileProblem::Damage`] and [`FileProblem::Record`], and the errors of `each`.
    pub fn rows<E: From<FileProblem> + From<Damage>>(
        &self,
        mut each: impl FnMut(FileRow) -> Result<(), E>,
    ) -> Result<(), E> {
        self.walk(bucket::KEY, |key, payload| {
            each(FileRow::read(key, payload)?)
        })
    }

    /// The revision of the last row, if there is one. It reads only a few pages.
    ///
    /// # Errors
    /// Those of [`Buckets::rows`].
    pub fn last_revision(&self) -> Result<Option<i64>, FileProblem> {
        let mut last = None;
        if let Some((_, rows)) = self.all.iter().find(|(name, _)| name == bucket::KEY) {
            self.reader.walk_last_leaf(rows, |key, payload| {
                last = Some(FileRow::read(key, payload)?.revision.main);
                Ok::<_, FileProblem>(())
            })?;
        }
        Ok(last)
    }

    /// Whether the file has the times and authors of its revisions.
    pub fn has_stamps(&self) -> bool {
        self.names().any(|name| name == bucket::STAMPS)
    }

    /// Like [`rows`](Self::rows), with the stamp of each row. Another thread reads the stamps
    /// concurrently with the rows.
    ///
    /// # Errors
    /// Those of [`rows`](Self::rows).
    pub fn stamped_rows<E: From<FileProblem> + From<Damage>>(
        &self,
        mut each: impl FnMut(FileRow, Stamp) -> Result<(), E>,
    ) -> Result<(), E> {
        let (sender, stamps) = sync_channel(STAMPS_AHEAD);
        thread::scope(|scope| {
            let reading = scope.spawn(move || self.send_stamps(&sender));
            // After an error, the dropped receiver ends the other thread.
            let mut stamps = stamps.into_iter().peekable();
            self.rows(|row| {
                let main = row.revision.main;
                while stamps.next_if(|(revision, _)| *revision < main).is_some() {}
                let found = stamps.peek().filter(|(revision, _)| *revision == main);
                each(row, found.map(|it| it.1.clone()).unwrap_or_default())
            })?;
            stamps.for_each(drop);
            Ok(reading.join().expect("reading a file does not panic")?)
        })
    }

    fn send_stamps(&self, stamps: &SyncSender<(i64, Stamp)>) -> Result<(), FileProblem> {
        self.walk(bucket::STAMPS, |key, stamp| {
            let revision = number(key).ok_or_else(|| FileProblem::record(bucket::STAMPS, key))?;
            let sent = stamps.send((revision.cast_signed(), Stamp::new(stamp)));
            sent.map_err(|_| io::Error::from(io::ErrorKind::BrokenPipe).into())
        })
    }

    /// Reads everything but the rows and the members.
    ///
    /// # Errors
    /// [`FileProblem::Damage`] and [`FileProblem::Record`].
    pub fn facts(&self) -> Result<Facts, FileProblem> {
        let meta = |name| self.value(bucket::META, name, number);
        let compaction = |name| self.value(bucket::META, name, |key| Some(revision(key)?.0.main));
        let text = |value: &[u8]| String::from_utf8(value.to_vec()).ok();
        let enabled = self.value(bucket::AUTH, key::AUTH_ENABLED, |value| Some(value == [1]))?;
        let auth_revision = self.value(bucket::AUTH, key::AUTH_REVISION, number)?;
        let applied = (meta(key::CONSISTENT_INDEX)?, meta(key::TERM)?);
        let leases = self.records(bucket::LEASE, |_, value| lease(value))?;
        // etcd keeps the marks of leases that it has revoked.
        let ids = HashSet::<_>::from_iter(leases.iter().map(|(id, _)| *id));
        let mut ending_leases = self.records(bucket::ENDING_LEASES, |key, _| {
            number(key).map(u64::cast_signed)
        })?;
        ending_leases.retain(|id| ids.contains(id));
        Ok(Facts {
            applied: (applied.0.unwrap_or(0), applied.1.unwrap_or(0)),
            scheduled_compaction: compaction(key::SCHEDULED_COMPACTION)?,
            finished_compaction: compaction(key::FINISHED_COMPACTION)?,
            tables: SnapshotTables {
                leases,
                ending_leases,
                alarms: self.records(bucket::ALARM, |key, _| alarm(key))?,
                members: Vec::new(),
                users: self.records(bucket::AUTH_USERS, user)?,
                roles: self.records(bucket::AUTH_ROLES, role)?,
                auth_enabled: enabled.unwrap_or(false),
                // The revision is missing before the first change, and counts from 1.
                auth_revision: auth_revision.unwrap_or(0).max(1),
            },
            version: self
                .value(bucket::META, key::STORAGE_VERSION, text)?
                .unwrap_or_default(),
            origin: self.value(bucket::ORIGIN, key::ORIGIN, |it| Origin::decode(it).ok())?,
        })
    }

    /// Decodes all records of a bucket.
    fn records<T>(
        &self,
        name: &'static str,
        decode: impl Fn(&[u8], &[u8]) -> Option<T>,
    ) -> Result<Vec<T>, FileProblem> {
        let mut records = Vec::new();
        self.walk(name, |key, value| {
            let record = decode(key, value).ok_or_else(|| FileProblem::record(name, key))?;
            records.push(record);
            Ok::<_, FileProblem>(())
        })?;
        Ok(records)
    }

    /// Decodes the value of one key, if the bucket has it.
    fn value<T>(
        &self,
        name: &'static str,
        key: &str,
        decode: impl Fn(&[u8]) -> Option<T>,
    ) -> Result<Option<T>, FileProblem> {
        let matching = |found: &[u8], value: &[u8]| match found == key.as_bytes() {
            true => decode(value).map(Some),
            false => Some(None),
        };
        Ok(self.records(name, matching)?.into_iter().flatten().next())
    }
}

/// A row of the bucket `key`.
pub struct FileRow<'a> {
    /// The revision of the change.
    pub revision: Revision,
    /// Whether the key was deleted.
    pub tombstone: bool,
    /// The key that was changed.
    pub key: &'a [u8],
    /// The encoded `KeyValue`.
    pub payload: &'a [u8],
}

impl<'a> FileRow<'a> {
    /// Decodes an entry of the bucket `key`.
    ///
    /// # Errors
    /// [`FileProblem::Record`].
    pub fn read(stored_key: &[u8], payload: &'a [u8]) -> Result<Self, FileProblem> {
        let malformed = || FileProblem::record(bucket::KEY, stored_key);
        let (revision, tombstone) = revision(stored_key).ok_or_else(malformed)?;
        let kv = KeyValueRef::decode(payload).map_err(|_| malformed())?;
        Ok(Self {
            revision,
            tombstone,
            key: kv.key,
            payload,
        })
    }
}

/// Decodes a revision, and whether it is marked as that of a tombstone.
fn revision(key: &[u8]) -> Option<(Revision, bool)> {
    let (main, rest) = key.split_first_chunk()?;
    let (sub, mark) = rest.strip_prefix(b"_")?.split_first_chunk()?;
    let main = i64::from_be_bytes(*main);
    // The index uses the highest bit of a sub revision.
    let sub = i32::try_from(u64::from_be_bytes(*sub))
        .ok()?
        .cast_unsigned();
    let tombstone = match mark {
        b"" => false,
        b"t" => true,
        _ => return None,
    };
    // A store computes its next revision when it opens.
    (0..i64::MAX)
        .contains(&main)
        .then_some((Revision { main, sub }, tombstone))
}

fn number(value: &[u8]) -> Option<u64> {
    Some(u64::from_be_bytes(value.try_into().ok()?))
}

/// The next snapshot takes the key of an alarm, a user or a role from the decoded record. An empty
/// key would make that file unreadable.
fn alarm(key: &[u8]) -> Option<AlarmMember> {
    AlarmMember::decode(key)
        .ok()
        .filter(|it| it.encoded_len() > 0)
}

fn user(key: &[u8], value: &[u8]) -> Option<User> {
    User::decode(value).ok().filter(|it| it.name == key)
}

fn role(key: &[u8], value: &[u8]) -> Option<Role> {
    Role::decode(value).ok().filter(|it| it.name == key)
}

fn lease(value: &[u8]) -> Option<(i64, LeaseInfo)> {
    let record = LeaseRecord::decode(value).ok()?;
    let info = LeaseInfo {
        ttl_secs: record.ttl_secs,
        remaining_secs: Some(record.left_secs).filter(|secs| *secs > 0),
    };
    Some((record.id, info))
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::os::unix::fs::FileExt as _;

    use keystead_mvcc::Row;
    use keystead_proto::etcdserverpb::AlarmType;

    use super::*;
    use crate::snapshot::buckets::write;
    use crate::snapshot::progress::Progress;

    fn written(facts: &Facts, rows: &[Row]) -> File {
        let file = tempfile::tempfile().expect("a file");
        let rows = rows.iter().cloned().map(Ok::<_, io::Error>);
        let mut pages = Vec::new();
        let head = write(&mut pages, facts, rows.clone(), rows).expect("written");
        file.write_all_at(&[head.encode(), pages].concat(), 0)
            .expect("written");
        file
    }

    #[test]
    fn a_file_has_the_facts_and_rows_that_were_written() {
        let facts = Facts {
            applied: (77, 3),
            scheduled_compaction: Some(9),
            finished_compaction: Some(7),
            tables: SnapshotTables {
                leases: vec![(7, LeaseInfo::granted(60))],
                ending_leases: vec![7],
                alarms: vec![AlarmMember {
                    member_id: 5,
                    alarm: AlarmType::Corrupt.into(),
                }],
                members: Vec::new(),
                users: vec![User {
                    name: "ann".into(),
                    ..User::default()
                }],
                roles: vec![Role {
                    name: "r".into(),
                    ..Role::default()
                }],
                auth_enabled: true,
                auth_revision: 4,
            },
            version: "3.6.0".to_owned(),
            origin: Some(Origin {
                revision: 13,
                ..Origin::default()
            }),
        };
        let row = |main, tombstone| Row {
            revision: Revision { main, sub: 1 },
            previous: None,
            tombstone,
            payload: KeyValueRef {
                key: b"k",
                ..KeyValueRef::default()
            }
            .encode(),
            stamp: Stamp::new(if tombstone { b"by ann" } else { b"" }),
        };
        let rows = [row(12, false), row(13, true)];
        let reader =
            Reader::open(written(&facts, &rows), Progress::default()).expect("a bbolt file");
        let buckets = Buckets::find(reader).expect("an etcd file");
        assert_eq!(buckets.facts().expect("readable"), facts);
        let mut found = Vec::new();
        let each = |row: FileRow, stamp: Stamp| {
            assert_eq!(row.key, b"k");
            assert_eq!(stamp, rows[found.len()].stamp);
            found.push((row.revision.main, row.revision.sub, row.tombstone));
            Ok::<_, FileProblem>(())
        };
        buckets.stamped_rows(each).expect("readable");
        assert_eq!(found, [(12, 1, false), (13, 1, true)]);
    }

    #[test]
    fn a_record_that_contradicts_its_key_is_refused() {
        for (value, fits) in [("\n\x03ann", true), ("\n\x03bob", false), ("", false)] {
            assert_eq!(user(b"ann", value.as_bytes()).is_some(), fits, "{value:?}");
            assert_eq!(role(b"ann", value.as_bytes()).is_some(), fits, "{value:?}");
        }
        assert_eq!(alarm(b"\x08\0"), None);
    }

    #[test]
    fn only_revisions_are_read_as_revisions() {
        let key = |text: &str| [&[0, 0, 0, 0, 0, 0, 0, 2], text.as_bytes()].concat();
        let sub = "_\0\0\0\0\0\0\0\x01";
        let revision_2 = Revision { main: 2, sub: 1 };
        assert_eq!(revision(&key(sub)), Some((revision_2, false)));
        assert_eq!(revision(&key(&format!("{sub}t"))), Some((revision_2, true)));
        for other in ["", "_", "_\0\0\0\0\0\0\0\x01x", "-\0\0\0\0\0\0\0\x01"] {
            assert_eq!(revision(&key(other)), None, "{other:?}");
        }
        assert_eq!(revision(&[0xff; 17]), None);
    }

    #[test]
    fn a_revision_that_no_store_can_hold_is_refused() {
        for (main, sub, fits) in [
            (i64::MAX - 1, (1 << 31) - 1, true),
            (i64::MAX, 0, false),
            (2, 1 << 31, false),
        ] {
            let key = [main, sub].map(i64::to_be_bytes).join(&b'_');
            assert_eq!(revision(&key).is_some(), fits, "{main}.{sub}");
        }
    }
}
