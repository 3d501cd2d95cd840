//! The members, the ids of removed members, the cluster's format and version, and the downgrade in
//! progress.
//!
//! Consensus decides who is a member, with which peer URLs and which role; a membership entry in
//! the log brings the list. Each member publishes its own name and client URLs.
//!
//! ```text
//! table MEMBER           key:   member id, 8 bytes, big endian
//!                        value: etcdserverpb.Member
//! table REMOVED_MEMBER   key:   member id, 8 bytes, big endian
//!                        value: 1, the version
//! table CLUSTER          key:   "version"
//!                        value: the version as text
//!                        key:   "downgrade", while one is in progress
//!                        value: the target version as text
//!                        key:   "format", unless it is the first
//!                        value: its number, 4 bytes, big endian
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use keystead_mvcc::{Store, Table, Writer};
use keystead_proto::etcdserverpb::Member;
use keystead_proto::internal::Downgrade;
use prost::Message;

use crate::table::{CLUSTER, MEMBER, MalformedEntry, REMOVED_MEMBER};
use crate::{Format, NewerFormat, OpenError};

const VERSION_KEY: &[u8] = b"version";
const DOWNGRADE_KEY: &[u8] = b"downgrade";
const FORMAT_KEY: &[u8] = b"format";
/// The value of a removed member's entry: only its version.
const REMOVED: &[u8] = &[1];

/// The members by id, and the cluster's version.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Members {
    members: BTreeMap<u64, Member>,
    removed: BTreeSet<u64>,
    cluster_version: Option<Arc<str>>,
    downgrade_target: Option<Arc<str>>,
    format: Format,
}

impl Members {
    pub(crate) fn load(store: &Store) -> Result<Self, OpenError> {
        let mut loaded = Self::default();
        for (key, value) in store.table(MEMBER)? {
            let member = Member::decode(value).map_err(|_| MalformedEntry::new(MEMBER, &key))?;
            loaded.members.insert(member.id, member);
        }
        for (key, value) in store.table(REMOVED_MEMBER)? {
            match <[u8; 8]>::try_from(&key[..]) {
                Ok(id) if value == REMOVED => loaded.removed.insert(u64::from_be_bytes(id)),
                _ => return Err(MalformedEntry::new(REMOVED_MEMBER, &key).into()),
            };
        }
        for (key, value) in store.table(CLUSTER)? {
            let version = || text(&value).ok_or_else(|| MalformedEntry::new(CLUSTER, &key));
            match &key[..] {
                VERSION_KEY => loaded.cluster_version = Some(version()?),
                DOWNGRADE_KEY => loaded.downgrade_target = Some(version()?),
                FORMAT_KEY => match <[u8; 4]>::try_from(&value[..]) {
                    Ok(number) => loaded.format = Format::numbered(u32::from_be_bytes(number)),
                    Err(_) => return Err(MalformedEntry::new(CLUSTER, &key).into()),
                },
                _ => {}
            }
        }
        if loaded.format > Format::NEWEST {
            return Err(NewerFormat(loaded.format).into());
        }
        Ok(loaded)
    }

    pub(crate) fn list(&self) -> Vec<Member> {
        self.members.values().cloned().collect()
    }

    pub(crate) fn was_removed(&self, id: u64) -> bool {
        self.removed.contains(&id)
    }

    pub(crate) fn cluster_version(&self) -> Option<Arc<str>> {
        self.cluster_version.clone()
    }

    pub(crate) fn downgrade_target(&self) -> Option<Arc<str>> {
        self.downgrade_target.clone()
    }

    pub(crate) fn format(&self) -> Format {
        self.format
    }

    /// Moves the cluster to `format`, unless it uses that or a newer one.
    pub(crate) fn use_format(&mut self, writer: &mut Writer, format: Format) {
        if format > self.format {
            writer.set(CLUSTER, FORMAT_KEY, Some(&format.number().to_be_bytes()));
            self.format = format;
        }
    }

    /// Replaces the list of members. Members that stay keep the name and client URLs that they have
    /// published.
    pub(crate) fn replace(&mut self, writer: &mut Writer, members: Vec<Member>) {
        let mut before = std::mem::take(&mut self.members);
        for mut member in members {
            if let Some(known) = before.remove(&member.id) {
                member.name = known.name;
                member.client_urls = known.client_urls;
            }
            self.put(writer, member);
        }
        for removed_id in before.into_keys() {
            writer.set(MEMBER, &removed_id.to_be_bytes(), None);
            writer.set(REMOVED_MEMBER, &removed_id.to_be_bytes(), Some(REMOVED));
            self.removed.insert(removed_id);
        }
    }

    /// Sets the name and the client URLs that a member has published. Its peer URLs and its role
    /// stay. Ignored if the member was removed meanwhile.
    pub(crate) fn publish(&mut self, writer: &mut Writer, published: Member) {
        let Some(known) = self.members.get(&published.id) else {
            return;
        };
        let member = Member {
            peer_urls: known.peer_urls.clone(),
            is_learner: known.is_learner,
            ..published
        };
        self.put(writer, member);
    }

    fn put(&mut self, writer: &mut Writer, member: Member) {
        let id = member.id;
        writer.set(MEMBER, &id.to_be_bytes(), Some(&member.encode_to_vec()));
        self.members.insert(id, member);
    }

    /// Sets the cluster version.
    pub(crate) fn set_cluster_version(&mut self, writer: &mut Writer, version: Arc<str>) {
        writer.set(CLUSTER, VERSION_KEY, Some(version.as_bytes()));
        self.cluster_version = Some(version);
    }

    /// Starts or ends a downgrade.
    pub(crate) fn downgrade(&mut self, writer: &mut Writer, downgrade: Downgrade) {
        let target = Some(downgrade.target).filter(|target| !target.is_empty());
        writer.set(CLUSTER, DOWNGRADE_KEY, target.as_deref().map(str::as_bytes));
        self.downgrade_target = target.map(Arc::from);
        self.set_cluster_version(writer, downgrade.cluster_version.into());
    }
}

/// Encodes the entry with the cluster's format: the table, key and value.
pub(crate) fn encode_format(format: Format) -> (Table, Vec<u8>, Vec<u8>) {
    let number = format.number().to_be_bytes();
    (CLUSTER, FORMAT_KEY.to_vec(), number.to_vec())
}

/// Decodes a cluster version, in the store or in the log. `None` if it is not valid UTF-8.
pub(crate) fn text(bytes: &Bytes) -> Option<Arc<str>> {
    std::str::from_utf8(bytes).ok().map(Arc::from)
}
