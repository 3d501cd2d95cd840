//! Reads the log of an etcd member to find its last index and the cluster that etcdutl has
//! restored. The index matters because a member that was killed has log entries that its database
//! lacks.
//!
//! ```text
//! file     number 16 hexadecimal digits - first index 16 digits .wal
//! record   length 8 (the upper byte: padding) | walpb.Record | padding up to a multiple of 8
//! ```
//! A length of 0 ends the file. etcd defines the format in `server/storage/wal`.

use std::fs::{self, File};
use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};

use keystead_bootstrap::Bootstrap;
use keystead_proto::etcdserverpb::Member;
use keystead_storage::data_dir::Identity;
use prost::Message;
use serde::Deserialize;

/// The types of records.
const METADATA: i64 = 1;
const ENTRY: i64 = 2;
const SNAPSHOT: i64 = 5;
/// The type of an entry that changes the members.
const CONF_CHANGE: i32 = 1;
/// A longer record is taken for the torn end of the log.
const MAX_RECORD_BYTES: u64 = 1 << 30;

/// The message walpb.Record, without its checksum.
#[derive(Clone, PartialEq, Message)]
struct Record {
    #[prost(int64, tag = "1")]
    kind: i64,
    #[prost(bytes = "vec", optional, tag = "3")]
    data: Option<Vec<u8>>,
}

/// The message raftpb.Entry.
#[derive(Clone, PartialEq, Message)]
struct Entry {
    #[prost(int32, tag = "1")]
    kind: i32,
    #[prost(uint64, tag = "2")]
    term: u64,
    #[prost(uint64, tag = "3")]
    index: u64,
    #[prost(bytes = "vec", optional, tag = "4")]
    data: Option<Vec<u8>>,
}

/// The message etcdserverpb.Metadata.
#[derive(Clone, PartialEq, Message)]
struct Metadata {
    #[prost(uint64, tag = "1")]
    member_id: u64,
    #[prost(uint64, tag = "2")]
    cluster_id: u64,
}

/// The index of the message walpb.Snapshot.
#[derive(Clone, PartialEq, Message)]
struct Snapshot {
    #[prost(uint64, tag = "1")]
    index: u64,
}

/// The context of the message raftpb.ConfChange: an [`AddedMember`] in JSON.
#[derive(Clone, PartialEq, Message)]
struct ConfChange {
    #[prost(bytes = "vec", tag = "4")]
    context: Vec<u8>,
}

#[derive(Deserialize)]
struct AddedMember {
    id: u64,
    name: String,
    #[serde(rename = "peerURLs")]
    peer_urls: Vec<String>,
}

/// Whether a directory exists and has a log of etcd.
///
/// # Errors
/// An I/O error.
pub fn is_in(log: &Path) -> io::Result<bool> {
    Ok(log.is_dir() && !files_with(log, 0)?.is_empty())
}

/// The cluster of a log that is as etcdutl's restore leaves it: entries of term 1 that add the
/// members, and a snapshot after the last of them. `None` for any other log.
///
/// # Errors
/// An I/O error.
pub fn founding(log: &Path) -> io::Result<Option<Bootstrap>> {
    let [only] = &files_with(log, 0)?[..] else {
        return Ok(None);
    };
    let mut file = BufReader::new(File::open(only)?);
    let (mut metadata, mut snapshot, mut members) = (None, None, Vec::new());
    while let Some(record) = next(&mut file)? {
        let data = &record.data.unwrap_or_default()[..];
        match record.kind {
            METADATA => metadata = Metadata::decode(data).ok(),
            SNAPSHOT => snapshot = Snapshot::decode(data).ok(),
            ENTRY => match founder(data) {
                Some(member) => members.push(member),
                None => return Ok(None),
            },
            _ => {}
        }
    }
    let is_restored = snapshot.is_some_and(|snapshot| snapshot.index == members.len() as u64);
    let is_founder = |own: &Metadata| members.iter().any(|member| member.id == own.member_id);
    let own = metadata.filter(|own| is_restored && is_founder(own));
    Ok(own.map(
        |Metadata {
             member_id,
             cluster_id,
         }| Bootstrap {
            identity: Identity {
                cluster_id,
                member_id,
            },
            initial_members: members,
        },
    ))
}

/// The member that an entry of the first term adds.
fn founder(entry: &[u8]) -> Option<Member> {
    let entry = Entry::decode(entry).ok();
    let entry = entry.filter(|entry| entry.kind == CONF_CHANGE && entry.term == 1)?;
    let change = ConfChange::decode(&entry.data?[..]).ok()?;
    let AddedMember {
        id,
        name,
        peer_urls,
    } = serde_json::from_slice(&change.context).ok()?;
    Some(Member {
        id,
        name,
        peer_urls,
        ..Member::default()
    })
}

/// Counts the entries with data after the index `applied`.
///
/// # Errors
/// An I/O error. A torn end of the log is none.
pub fn entries_after(log: &Path, applied: u64) -> io::Result<usize> {
    // The indexes after `applied`, and whether the entry has data. A new leader's first entry has
    // none.
    let mut found: Vec<(u64, bool)> = Vec::new();
    for path in files_with(log, applied.saturating_add(1))? {
        let mut file = BufReader::new(File::open(path)?);
        while let Some(record) = next(&mut file)? {
            let data = record.data.filter(|_| record.kind == ENTRY);
            let entry = data.and_then(|data| Entry::decode(&data[..]).ok());
            let Some(entry) = entry.filter(|entry| entry.index > applied) else {
                continue;
            };
            // A later leader may have replaced the entries from here on.
            while found.last().is_some_and(|(last, _)| *last >= entry.index) {
                found.pop();
            }
            found.push((entry.index, entry.data.is_some_and(|data| !data.is_empty())));
        }
    }
    Ok(found.iter().filter(|(_, has_data)| *has_data).count())
}

/// The files that may have entries from `index` on, in order.
fn files_with(log: &Path, index: u64) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(log)? {
        let path = entry?.path();
        let name = path.file_name().and_then(|name| name.to_str());
        let first = name.and_then(|name| name.strip_suffix(".wal")?.split_once('-'));
        let first = first.and_then(|(_, first)| u64::from_str_radix(first, 16).ok());
        files.extend(first.map(|first| (first, path)));
    }
    files.sort();
    let earlier = files.iter().rposition(|(first, _)| *first <= index);
    let files = files.into_iter().skip(earlier.unwrap_or(0));
    Ok(files.map(|(_, path)| path).collect())
}

/// The next record; `None` at the end of what was written.
fn next(file: &mut impl Read) -> io::Result<Option<Record>> {
    match read_record(file) {
        Ok(bytes) => Ok(Record::decode(&bytes[..]).ok()),
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(None),
        Err(error) => Err(error),
    }
}

fn read_record(file: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut field = [0; 8];
    file.read_exact(&mut field)?;
    let [length @ .., padding] = field;
    let bytes = u64::from_le_bytes(field) & ((1 << 56) - 1);
    if length == [0; 7] || bytes > MAX_RECORD_BYTES {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    let padding = u64::from(padding & 7);
    let mut record = Vec::new();
    file.take(bytes + padding).read_to_end(&mut record)?;
    if record.len() as u64 != bytes + padding {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    record.truncate(bytes as usize);
    Ok(record)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(index: u64, data: &[u8]) -> Vec<u8> {
        let data = Some(data.to_vec());
        let entry = Entry {
            index,
            data,
            ..Entry::default()
        }
        .encode_to_vec();
        let record = Record {
            kind: ENTRY,
            data: Some(entry),
        };
        let mut record = record.encode_to_vec();
        let padding = record.len().next_multiple_of(8) - record.len();
        let mut field = (record.len() as u64).to_le_bytes();
        field[7] = if padding > 0 { 0x80 | padding as u8 } else { 0 };
        record.extend(vec![0; padding]);
        [&field[..], &record].concat()
    }

    #[test]
    fn only_entries_with_data_after_the_applied_one_count() {
        let dir = tempfile::tempdir().expect("a directory");
        let write = |name: &str, records: &[Vec<u8>]| {
            let zeros = vec![vec![0; 64]];
            fs::write(dir.path().join(name), [records, &zeros].concat().concat()).expect("written");
        };
        write(
            "0000000000000000-0000000000000000.wal",
            &[record(1, b"old")],
        );
        let replaced = [
            record(7, b""),
            record(8, b"x"),
            record(9, b"lost"),
            record(9, b"yz"),
        ];
        write("0000000000000001-0000000000000007.wal", &replaced);
        write(
            "0000000000000002-000000000000000a.wal",
            &[record(10, b"torn")[..9].to_vec()],
        );
        fs::write(dir.path().join("0.tmp"), "").expect("written");
        let counts = [6, 7, 8, 9, 10, u64::MAX]
            .map(|applied| entries_after(dir.path(), applied).expect("read"));
        assert_eq!(counts, [2, 2, 1, 0, 0, 0]);
    }
}
