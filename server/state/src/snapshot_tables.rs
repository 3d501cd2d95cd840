//! Decodes and encodes the small tables of a store snapshot: leases, alarms, members, users and
//! roles.
//!
//! For writing and restoring snapshot files. Writing must not use [`crate::Reader`] for these,
//! because that reads the current state, which may be newer than the snapshot's keys.

use keystead_mvcc::{Table, TableEntry};
use keystead_proto::authpb::{Role, User};
use keystead_proto::etcdserverpb::{AlarmMember, Member};
use keystead_proto::internal::Timeline;
use prost::Message;

use crate::auth::AuthEntry;
use crate::standby::lineage::{self, Lineage};
use crate::standby::timeline;
use crate::table::{ALARM, AUTH, ENDING_LEASE, LEASE, LINEAGE, MEMBER, MalformedEntry, ROLE, USER};
use crate::{Format, LeaseInfo, alarm, auth, lease, member};

/// The contents of the small tables.
#[derive(Clone, Debug, PartialEq)]
pub struct SnapshotTables {
    /// The leases, by id.
    pub leases: Vec<(i64, LeaseInfo)>,
    /// The ids of the leases that cannot be renewed.
    pub ending_leases: Vec<i64>,
    /// The raised alarms.
    pub alarms: Vec<AlarmMember>,
    /// The members.
    pub members: Vec<Member>,
    /// The users, by name.
    pub users: Vec<User>,
    /// The roles, by name.
    pub roles: Vec<Role>,
    /// Whether authentication is enabled.
    pub auth_enabled: bool,
    /// The revision of users and roles.
    pub auth_revision: u64,
}

impl SnapshotTables {
    /// Decodes the entries of an export.
    ///
    /// # Errors
    /// [`MalformedEntry`] when the store is damaged or a later version has written it.
    pub fn read(entries: &[TableEntry]) -> Result<Self, MalformedEntry> {
        let mut facts = Self {
            leases: Vec::new(),
            ending_leases: Vec::new(),
            alarms: Vec::new(),
            members: Vec::new(),
            users: Vec::new(),
            roles: Vec::new(),
            auth_enabled: false,
            auth_revision: auth::FIRST_REVISION,
        };
        for TableEntry { table, key, value } in entries {
            let malformed = || MalformedEntry::new(*table, key);
            match *table {
                LEASE => facts.leases.push(lease::decode_entry(key, value)?),
                ENDING_LEASE => {
                    let id = key[..].try_into().map_err(|_| malformed())?;
                    facts.ending_leases.push(i64::from_be_bytes(id));
                }
                ALARM => {
                    let (member_id, alarm) = alarm::decode_key(key).ok_or_else(malformed)?;
                    facts.alarms.push(AlarmMember { member_id, alarm });
                }
                MEMBER => facts
                    .members
                    .push(Member::decode(value.clone()).map_err(|_| malformed())?),
                USER => facts
                    .users
                    .push(User::decode(value.clone()).map_err(|_| malformed())?),
                ROLE => facts
                    .roles
                    .push(Role::decode(value.clone()).map_err(|_| malformed())?),
                AUTH => match auth::decode_auth_entry(key, value)? {
                    AuthEntry::Enabled => facts.auth_enabled = true,
                    AuthEntry::Revision(revision) => facts.auth_revision = revision,
                },
                _ => {}
            }
        }
        Ok(facts)
    }

    /// Encodes the entries of a new store.
    pub fn entries(&self) -> Vec<TableEntry> {
        let leases = self
            .leases
            .iter()
            .map(|(id, info)| lease::encode_entry(*id, *info));
        let alarms = self.alarms.iter().map(alarm::encode_entry);
        let members = self.members.iter().map(|member| {
            (
                MEMBER,
                member.id.to_be_bytes().to_vec(),
                member.encode_to_vec(),
            )
        });
        let users = self
            .users
            .iter()
            .map(|user| (USER, user.name.to_vec(), user.encode_to_vec()));
        let roles = self
            .roles
            .iter()
            .map(|role| (ROLE, role.name.to_vec(), role.encode_to_vec()));
        let auth = auth::encode_auth_entries(self.auth_enabled, self.auth_revision);
        let entries = leases
            .chain(alarms)
            .chain(members)
            .chain(users)
            .chain(roles);
        let ending = self.ending_leases.iter().copied().map(lease::encode_ending);
        entries.chain(auth).chain(ending).map(entry).collect()
    }

    /// Marks all leases as ending.
    pub fn end_leases(&mut self) {
        self.ending_leases = self.leases.iter().map(|(id, _)| *id).collect();
    }

    /// Encodes the further entries of a restored store: its timeline leaves `parent` after the
    /// given revision. The members must be equal, so the timeline gets its id later. No build of
    /// 0.1.0 before format 5 has run the new cluster, so it stores authors from the start.
    pub fn restore_entries(parent: Option<(&Timeline, i64)>) -> Vec<TableEntry> {
        let mut entries = Vec::new();
        if let Some((parent, revision)) = parent {
            let lineage = Lineage {
                timeline: Some(timeline::branch(Some(parent), 0, revision)),
                ..Lineage::default()
            };
            entries.push((LINEAGE, lineage::KEY.to_vec(), lineage::encode(&lineage)));
        }
        entries.push(member::encode_format(Format::AUTHORS));
        entries.into_iter().map(entry).collect()
    }
}

fn entry((table, key, value): (Table, Vec<u8>, Vec<u8>)) -> TableEntry {
    TableEntry {
        table,
        key: key.into(),
        value: value.into(),
    }
}

#[cfg(test)]
mod tests {
    use keystead_proto::authpb::{Permission, UserAddOptions};
    use keystead_proto::etcdserverpb::AlarmType;

    use super::*;

    #[test]
    fn tables_decode_to_what_was_encoded() {
        let mut tables = SnapshotTables {
            leases: vec![
                (7, LeaseInfo::granted(60)),
                (
                    -8,
                    LeaseInfo {
                        ttl_secs: 90,
                        remaining_secs: Some(12),
                    },
                ),
            ],
            ending_leases: vec![-8],
            alarms: vec![AlarmMember {
                member_id: 5,
                alarm: AlarmType::Nospace.into(),
            }],
            members: vec![Member {
                id: 5,
                name: "m1".into(),
                ..Member::default()
            }],
            users: vec![User {
                name: "root".into(),
                password: "hash".into(),
                roles: vec!["root".into()],
                options: Some(UserAddOptions::default()),
            }],
            roles: vec![Role {
                name: "root".into(),
                key_permission: vec![Permission::default()],
            }],
            auth_enabled: true,
            auth_revision: 9,
        };
        assert_eq!(SnapshotTables::read(&tables.entries()), Ok(tables.clone()));
        tables.auth_enabled = false;
        assert_eq!(SnapshotTables::read(&tables.entries()), Ok(tables));
    }
}
