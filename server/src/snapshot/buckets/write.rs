//! Writes the buckets of an etcd 3.6 snapshot file, so that `etcdutl` accepts the file and etcd
//! starts from its restored data. All data are passed in: nothing here reads the store or a clock.

use std::io::{self, Write};

use bytes::Bytes;
use keystead_mvcc::{Revision, Row};
use keystead_proto::authpb::{Role, User};
use keystead_proto::etcdserverpb::Member;
use keystead_state::LeaseInfo;
use prost::Message;
use serde_json::json;

use super::{Facts, LeaseRecord, bucket, key};
use crate::snapshot::bolt::{Head, Writer};

/// Writes the file without its head, and returns that. `rows` must be in ascending order of
/// revision. `stamped` are the same rows again if the file must have their stamps, and otherwise
/// none.
///
/// # Errors
/// An error of `rows` or of writing. The file is then unusable.
pub fn write(
    out: impl Write,
    facts: &Facts,
    rows: impl Iterator<Item = io::Result<Row>>,
    stamped: impl Iterator<Item = io::Result<Row>>,
) -> io::Result<Head> {
    let tables = &facts.tables;
    let alarms = tables
        .alarms
        .iter()
        .map(|alarm| (alarm.encode_to_vec(), Vec::new()));
    let leases = tables.leases.iter().map(|&(id, info)| lease(id, info));
    let rows =
        rows.map(|row| row.map(|row| (revision_key(row.revision, row.tombstone), row.payload)));
    let mut file = Writer::new(out);
    file.bucket(bucket::ALARM, sorted(alarms))?;
    file.bucket(
        bucket::AUTH,
        sorted(auth(tables.auth_enabled, tables.auth_revision)),
    )?;
    file.bucket(bucket::AUTH_ROLES, sorted(tables.roles.iter().map(role)))?;
    file.bucket(bucket::AUTH_USERS, sorted(tables.users.iter().map(user)))?;
    file.bucket(bucket::CLUSTER, sorted(cluster(facts)))?;
    file.bucket(bucket::KEY, rows)?;
    if !tables.ending_leases.is_empty() {
        let ids = tables.ending_leases.iter();
        let ids = ids.map(|id| (id.to_be_bytes().to_vec(), Vec::new()));
        file.bucket(bucket::ENDING_LEASES, sorted(ids))?;
    }
    if let Some(origin) = &facts.origin {
        let record = entry(key::ORIGIN, origin.encode_to_vec());
        file.bucket(bucket::ORIGIN, sorted(std::iter::once(record)))?;
    }
    let mut stamps = stamps(stamped).peekable();
    if stamps.peek().is_some() {
        file.bucket(bucket::STAMPS, stamps)?;
    }
    file.bucket(bucket::LEASE, sorted(leases))?;
    file.bucket(bucket::MEMBERS, sorted(tables.members.iter().map(member)))?;
    file.bucket(bucket::MEMBERS_REMOVED, sorted(std::iter::empty()))?;
    file.bucket(bucket::META, sorted(meta(facts)))?;
    file.finish()
}

type Entry = (Vec<u8>, Vec<u8>);

fn sorted(entries: impl Iterator<Item = Entry>) -> impl Iterator<Item = io::Result<Entry>> {
    let mut entries: Vec<_> = entries.collect();
    entries.sort();
    entries.into_iter().map(Ok)
}

/// One entry for each revision that has a stamp.
fn stamps(rows: impl Iterator<Item = io::Result<Row>>) -> impl Iterator<Item = io::Result<Entry>> {
    let mut last = None;
    rows.filter_map(move |row| {
        let entry = |row: Row| {
            let main = row.revision.main;
            let is_new = !row.stamp.is_empty() && last.replace(main) != Some(main);
            is_new.then(|| (main.to_be_bytes().to_vec(), row.stamp.to_vec()))
        };
        row.map(entry).transpose()
    })
}

fn cluster(facts: &Facts) -> impl Iterator<Item = Entry> {
    let downgrade = json!({"target-version": "", "enabled": false});
    [
        entry("clusterVersion", minor(&facts.version)),
        entry("downgrade", downgrade.to_string()),
    ]
    .into_iter()
}

fn meta(facts: &Facts) -> impl Iterator<Item = Entry> {
    let (index, term) = facts.applied;
    let voters: Vec<u64> = facts
        .tables
        .members
        .iter()
        .filter(|member| !member.is_learner)
        .map(|member| member.id)
        .collect();
    let mut entries = vec![
        entry(
            "confState",
            json!({"voters": voters, "auto_leave": false}).to_string(),
        ),
        entry(key::CONSISTENT_INDEX, index.to_be_bytes()),
        entry(key::STORAGE_VERSION, minor(&facts.version)),
        entry(key::TERM, term.to_be_bytes()),
    ];
    let compactions = [
        (key::SCHEDULED_COMPACTION, facts.scheduled_compaction),
        (key::FINISHED_COMPACTION, facts.finished_compaction),
    ];
    for (name, revision) in compactions {
        let key = revision.map(|main| revision_key(Revision { main, sub: 0 }, false));
        entries.extend(key.map(|key| entry(name, key)));
    }
    entries.into_iter()
}

fn entry(name: &str, value: impl AsRef<[u8]>) -> Entry {
    (name.as_bytes().to_vec(), value.as_ref().to_vec())
}

fn auth(enabled: bool, revision: u64) -> impl Iterator<Item = Entry> {
    [
        entry(key::AUTH_ENABLED, [enabled.into()]),
        entry(key::AUTH_REVISION, revision.to_be_bytes()),
    ]
    .into_iter()
}

fn role(role: &Role) -> Entry {
    (role.name.to_vec(), role.encode_to_vec())
}

fn user(user: &User) -> Entry {
    (user.name.to_vec(), user.encode_to_vec())
}

fn lease(id: i64, info: LeaseInfo) -> Entry {
    let record = LeaseRecord {
        id,
        ttl_secs: info.ttl_secs,
        left_secs: info.remaining_secs.unwrap_or_default(),
    };
    (id.to_be_bytes().to_vec(), record.encode_to_vec())
}

fn member(member: &Member) -> Entry {
    let mut record = json!({"id": member.id, "peerURLs": member.peer_urls});
    if member.is_learner {
        record["isLearner"] = true.into();
    }
    if !member.name.is_empty() {
        record["name"] = member.name.as_str().into();
        record["clientURLs"] = json!(member.client_urls);
    }
    (
        format!("{:x}", member.id).into_bytes(),
        record.to_string().into_bytes(),
    )
}

/// Returns `3.6.0` for `3.6.16`. etcd stores only the minor version.
fn minor(version: &str) -> String {
    version
        .rsplit_once('.')
        .map_or_else(|| version.to_owned(), |(minor, _)| format!("{minor}.0"))
}

/// Encodes a revision as etcd's key: eight bytes, `_`, eight bytes, and `t` for a tombstone.
fn revision_key(revision: Revision, tombstone: bool) -> Bytes {
    let mut key = Vec::with_capacity(18);
    key.extend_from_slice(&revision.main.to_be_bytes());
    key.push(b'_');
    key.extend_from_slice(&i64::from(revision.sub).to_be_bytes());
    if tombstone {
        key.push(b't');
    }
    key.into()
}

#[cfg(test)]
mod tests {
    use keystead_proto::authpb::permission::Type;
    use keystead_proto::authpb::{Permission, UserAddOptions};

    use super::*;

    #[test]
    fn only_the_minor_version_is_stored() {
        assert_eq!(minor("3.6.16"), "3.6.0");
    }

    #[test]
    fn users_and_roles_are_stored_by_name_and_passwords_as_hashes() {
        let facts: Vec<_> = auth(true, 258).collect();
        assert_eq!(facts[0], entry("authEnabled", [1]));
        assert_eq!(facts[1], entry("authRevision", [0, 0, 0, 0, 0, 0, 1, 2]));
        let ann = User {
            name: "ann".into(),
            password: "$2a$".into(),
            roles: vec!["r".into()],
            options: Some(UserAddOptions::default()),
        };
        let stored = b"\x0a\x03ann\x12\x04$2a$\x1a\x01r\x22\x00";
        assert_eq!(user(&ann), entry("ann", stored));
        let reader = Role {
            name: "r".into(),
            key_permission: vec![Permission {
                perm_type: Type::Readwrite.into(),
                key: "a".into(),
                range_end: "b".into(),
            }],
        };
        let stored = b"\x0a\x01r\x12\x08\x08\x02\x12\x01a\x1a\x01b";
        assert_eq!(role(&reader), entry("r", stored));
    }

    #[test]
    fn the_key_of_a_tombstone_ends_with_t() {
        let revision = Revision { main: 2, sub: 1 };
        assert_eq!(
            revision_key(revision, false).as_ref(),
            b"\0\0\0\0\0\0\0\x02_\0\0\0\0\0\0\0\x01"
        );
        assert!(revision_key(revision, true).ends_with(b"t"));
    }
}
