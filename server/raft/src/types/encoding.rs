//! The stored bytes of log entries, of votes, and of the applied state that each flush saves.
//!
//! Used by `log_storage`, `machine` and `snapshot`. Every encoding starts with a kind or a version,
//! and an unknown one is an error.
//!
//! ```text
//! log entry:  kind (1 byte)  body
//!             1  command     internal::Entry, protobuf
//!             2  blank       nothing
//!             3  membership  MembershipRecord, protobuf
//! vote:       VoteRecord, protobuf
//! applied state: AppliedRecord, protobuf
//! ```

use std::collections::{BTreeMap, BTreeSet};

use bytes::{BufMut as _, Bytes, BytesMut};
use keystead_proto::internal;
use keystead_state::{Format, NewerFormat};
use keystead_storage::data_dir::Incarnation;
use prost::Message;

use crate::types::member_info::MemberInfo;
use crate::types::type_config::{LogId, Membership, Payload, Proposal, StoredMembership, Vote};

const COMMAND: u8 = 1;
const BLANK: u8 = 2;
const MEMBERSHIP: u8 = 3;

const VERSION: u32 = 1;
/// Version of a stored membership. Version 1 had only ids and is refused.
const MEMBERSHIP_VERSION: u32 = 2;

/// Bytes that this build cannot read: a later release wrote them, or they are damaged although the
/// checksum matches.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DecodeError {
    #[error("a log entry of unknown kind {0:?}")]
    Kind(Option<u8>),
    #[error("a {what} of version {found}, and this release reads version {read}")]
    Version {
        what: &'static str,
        found: u32,
        read: u32,
    },
    #[error("a {0} without a log id")]
    LogId(&'static str),
    #[error("a membership with a voter that is not a member")]
    Membership,
    #[error(transparent)]
    Newer(#[from] NewerFormat),
    #[error(transparent)]
    Protobuf(#[from] prost::DecodeError),
}

/// Encodes records as one log entry. `origins` says which of them other members forwarded.
pub(crate) fn command(records: Vec<internal::Record>, origins: Vec<internal::Origin>) -> Bytes {
    let format = records.iter().map(Format::needed_by).max();
    let entry = internal::Entry {
        version: format.unwrap_or_default().number(),
        records,
        origins,
        ..internal::Entry::default()
    };
    encode_command(&entry)
}

/// Encodes the log entry in which a leader announces the cluster's incarnation. It has no records.
pub(crate) fn incarnation(incarnation: Incarnation) -> Bytes {
    encode_command(&internal::Entry {
        version: Format::FIRST.number(),
        incarnation_origin: incarnation.origin,
        incarnation_id: incarnation.id,
        ..internal::Entry::default()
    })
}

fn encode_command(entry: &internal::Entry) -> Bytes {
    let mut bytes = BytesMut::with_capacity(1 + entry.encoded_len());
    bytes.put_u8(COMMAND);
    entry
        .encode(&mut bytes)
        .expect("a growing buffer takes any length");
    bytes.freeze()
}

/// Decodes a log entry that [`command`] encoded. The records' payloads are slices of `stored`.
pub(crate) fn entry(mut stored: Bytes) -> Result<internal::Entry, DecodeError> {
    let kind = stored.first().copied();
    if kind != Some(COMMAND) {
        return Err(DecodeError::Kind(kind));
    }
    let entry = internal::Entry::decode(stored.split_off(1))?;
    understood(entry.version)?;
    Ok(entry)
}

/// Encodes the payload of any log entry.
pub(crate) fn payload(payload: &Payload) -> Bytes {
    match payload {
        Payload::Blank => Bytes::from_static(&[BLANK]),
        Payload::Normal(proposal) => proposal.stored.clone(),
        Payload::Membership(membership) => {
            let mut bytes = vec![MEMBERSHIP];
            let record = MembershipRecord::from(membership);
            record
                .encode(&mut bytes)
                .expect("a growing buffer takes any length");
            bytes.into()
        }
    }
}

/// The approximate encoded size, without encoding the payload.
pub(crate) fn payload_bytes(payload: &Payload) -> usize {
    match payload {
        Payload::Normal(proposal) => proposal.stored.len(),
        Payload::Blank | Payload::Membership(_) => 1,
    }
}

/// Decodes a payload. The records of a command are decoded only when it is applied.
pub(crate) fn parse_payload(stored: Bytes) -> Result<Payload, DecodeError> {
    match stored.first() {
        Some(&COMMAND) => Ok(Payload::Normal(Proposal {
            stored,
            permit: None,
        })),
        Some(&BLANK) => Ok(Payload::Blank),
        Some(&MEMBERSHIP) => {
            let record = MembershipRecord::decode(stored.slice(1..))?;
            Ok(Payload::Membership(record.try_into()?))
        }
        other => Err(DecodeError::Kind(other.copied())),
    }
}

/// Encodes a vote.
pub(crate) fn vote(vote: &Vote) -> Bytes {
    let Vote {
        leader_id,
        committed,
    } = *vote;
    let record = VoteRecord {
        version: VERSION,
        term: leader_id.term,
        candidate: leader_id.voted_for,
        committed,
    };
    record.encode_to_vec().into()
}

/// Decodes a vote.
pub(crate) fn parse_vote(stored: Bytes) -> Result<Vote, DecodeError> {
    let record = VoteRecord::decode(stored)?;
    readable("vote", record.version, VERSION)?;
    let vote = Vote::new(record.term, record.candidate);
    Ok(Vote {
        committed: record.committed,
        ..vote
    })
}

/// The last applied log id, and the membership in force at that entry. Each flush saves it in the
/// store, so that openraft continues from there after a restart.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct AppliedState {
    pub(crate) last: Option<LogId>,
    membership: StoredMembership,
    /// The encoded membership. It is cached because every entry needs it and it rarely changes.
    encoded: Bytes,
}

impl Default for AppliedState {
    fn default() -> Self {
        Self::new(None, StoredMembership::default())
    }
}

impl AppliedState {
    pub(crate) fn new(last: Option<LogId>, membership: StoredMembership) -> Self {
        let record = MembershipRecord::from(membership.membership());
        Self {
            last,
            membership,
            encoded: record.encode_to_vec().into(),
        }
    }

    pub(crate) fn membership(&self) -> &StoredMembership {
        &self.membership
    }

    /// The cluster's format is stored as the version, because every release checks that before it
    /// opens the store.
    pub(crate) fn encode(&self, format: Format) -> Bytes {
        AppliedRecord {
            version: format.number(),
            last: self.last.as_ref().map(LogIdRecord::from),
            membership_at: self.membership.log_id().as_ref().map(LogIdRecord::from),
            membership: self.encoded.clone(),
        }
        .encode_to_vec()
        .into()
    }

    pub(crate) fn decode(bytes: Bytes) -> Result<Self, DecodeError> {
        let record = AppliedRecord::decode(bytes)?;
        understood(record.version)?;
        let last = record.last.ok_or(DecodeError::LogId("applied state"))?;
        let membership = MembershipRecord::decode(record.membership)?.try_into()?;
        let membership_at = record.membership_at.map(LogId::from);
        Ok(Self::new(
            Some(last.into()),
            StoredMembership::new(membership_at, membership),
        ))
    }
}

fn understood(format: u32) -> Result<(), NewerFormat> {
    match Format::numbered(format) {
        format if format > Format::NEWEST => Err(NewerFormat(format)),
        _ => Ok(()),
    }
}

fn readable(what: &'static str, found: u32, read: u32) -> Result<(), DecodeError> {
    if found == read {
        Ok(())
    } else {
        Err(DecodeError::Version { what, found, read })
    }
}

#[derive(Clone, PartialEq, Message)]
struct VoteRecord {
    #[prost(uint32, tag = "1")]
    version: u32,
    #[prost(uint64, tag = "2")]
    term: u64,
    #[prost(uint64, tag = "3")]
    candidate: u64,
    /// Whether a quorum granted the vote, which makes the candidate the leader.
    #[prost(bool, tag = "4")]
    committed: bool,
}

#[derive(Clone, PartialEq, Message)]
struct LogIdRecord {
    #[prost(uint64, tag = "1")]
    term: u64,
    #[prost(uint64, tag = "2")]
    index: u64,
}

impl From<&LogId> for LogIdRecord {
    fn from(id: &LogId) -> Self {
        Self {
            term: id.leader_id.term,
            index: id.index,
        }
    }
}

impl From<LogIdRecord> for LogId {
    fn from(record: LogIdRecord) -> Self {
        LogId::new_term_index(record.term, record.index)
    }
}

/// One set of voters. A membership has two while it changes.
#[derive(Clone, PartialEq, Message)]
struct VotersRecord {
    #[prost(uint64, repeated, tag = "1")]
    ids: Vec<u64>,
}

#[derive(Clone, PartialEq, Message)]
struct MembershipRecord {
    #[prost(uint32, tag = "1")]
    version: u32,
    #[prost(message, repeated, tag = "2")]
    voters: Vec<VotersRecord>,
    /// Voters and learners. Tag 3 was used by version 1 and must stay unused.
    #[prost(message, repeated, tag = "4")]
    members: Vec<NodeRecord>,
}

#[derive(Clone, PartialEq, Message)]
struct NodeRecord {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(string, tag = "2")]
    name: String,
    #[prost(string, repeated, tag = "3")]
    peer_urls: Vec<String>,
}

impl NodeRecord {
    fn of(id: u64, node: &MemberInfo) -> Self {
        Self {
            id,
            name: node.name.to_string(),
            peer_urls: node.peer_urls.to_vec(),
        }
    }

    fn node(self) -> (u64, MemberInfo) {
        let (name, peer_urls) = (self.name.into(), self.peer_urls.into());
        (self.id, MemberInfo { name, peer_urls })
    }
}

impl From<&Membership> for MembershipRecord {
    fn from(membership: &Membership) -> Self {
        let set = |ids: &BTreeSet<u64>| VotersRecord {
            ids: ids.iter().copied().collect(),
        };
        Self {
            version: MEMBERSHIP_VERSION,
            voters: membership.get_joint_config().iter().map(set).collect(),
            members: membership
                .nodes()
                .map(|(id, node)| NodeRecord::of(*id, node))
                .collect(),
        }
    }
}

impl TryFrom<MembershipRecord> for Membership {
    type Error = DecodeError;

    fn try_from(record: MembershipRecord) -> Result<Self, DecodeError> {
        readable("membership", record.version, MEMBERSHIP_VERSION)?;
        let members: BTreeMap<u64, MemberInfo> =
            record.members.into_iter().map(NodeRecord::node).collect();
        let voters = record
            .voters
            .into_iter()
            .map(|set| set.ids.into_iter().collect())
            .collect();
        Membership::new(voters, members).map_err(|_| DecodeError::Membership)
    }
}

#[derive(Clone, PartialEq, Message)]
struct AppliedRecord {
    #[prost(uint32, tag = "1")]
    version: u32,
    #[prost(message, optional, tag = "2")]
    last: Option<LogIdRecord>,
    #[prost(message, optional, tag = "3")]
    membership_at: Option<LogIdRecord>,
    /// An encoded MembershipRecord.
    #[prost(bytes = "bytes", tag = "4")]
    membership: Bytes,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(name: &str, peer_url: &str) -> MemberInfo {
        MemberInfo {
            name: name.into(),
            peer_urls: [peer_url.to_owned()].into(),
        }
    }

    fn joint() -> Membership {
        let nodes = BTreeMap::from([
            (1, node("one", "http://one:2380")),
            (2, node("", "https://two:2380")),
            (3, MemberInfo::default()),
            (9, node("learner", "http://nine:2380")),
        ]);
        Membership::new(vec![[1, 2].into(), [2, 3].into()], nodes).unwrap()
    }

    #[test]
    fn a_command_survives_encoding() {
        let record = |payload: &'static [u8]| internal::Record {
            kind: internal::RecordKind::Put as i32,
            payload: Bytes::from_static(payload),
            user: "root".to_owned(),
            auth_revision: 7,
            own: true,
            author: Some(internal::Author::default()),
        };
        let went_in = vec![record(b"one"), record(b""), record(b"three")];
        assert_eq!(
            entry(command(went_in.clone(), Vec::new())).unwrap().records,
            went_in
        );
    }

    #[test]
    fn the_encodings_match_the_documented_bytes() {
        let one = internal::Record {
            kind: 1,
            payload: Bytes::from_static(b"p"),
            ..Default::default()
        };
        assert_eq!(
            command(vec![one], Vec::new())[..],
            [1, 8, 1, 18, 5, 8, 1, 18, 1, b'p']
        );
        assert_eq!(payload(&Payload::Blank)[..], [2]);
        let nodes = BTreeMap::from([(5, node("m", "u"))]);
        let one_voter = Membership::new(vec![[5].into()], nodes).unwrap();
        assert_eq!(
            payload(&Payload::Membership(one_voter))[..],
            *b"\x03\x08\x02\x12\x03\x0a\x01\x05\x22\x08\x08\x05\x12\x01m\x1a\x01u"
        );
        let last = Some(LogId::new_term_index(3, 4));
        let applied_state = AppliedState::new(last, StoredMembership::default());
        assert_eq!(
            applied_state.encode(Format::FIRST)[..],
            [8, 1, 18, 4, 8, 3, 16, 4, 34, 2, 8, 2]
        );
    }

    #[test]
    fn a_membership_survives_encoding_with_both_voter_sets_and_learners() {
        let Payload::Membership(back) =
            parse_payload(payload(&Payload::Membership(joint()))).unwrap()
        else {
            panic!("another kind came back");
        };
        assert_eq!(back, joint());
    }

    #[test]
    fn votes_survive() {
        let asked = Vote::new(7, 0x8e9e);
        for went_in in [
            asked,
            Vote {
                committed: true,
                ..asked
            },
        ] {
            assert_eq!(parse_vote(vote(&went_in)).unwrap(), went_in);
        }
    }

    #[test]
    fn the_applied_state_survives_encoding_with_and_without_a_membership() {
        for membership in [
            StoredMembership::default(),
            StoredMembership::new(Some(LogId::new_term_index(0, 0)), joint()),
        ] {
            let applied_state = AppliedState::new(Some(LogId::new_term_index(4, 9)), membership);
            assert_eq!(
                AppliedState::decode(applied_state.encode(Format::FIRST)).unwrap(),
                applied_state
            );
        }
    }

    #[test]
    fn unknown_kinds_and_versions_are_refused() {
        assert!(matches!(
            parse_payload(Bytes::new()),
            Err(DecodeError::Kind(None))
        ));
        assert!(matches!(
            parse_payload(Bytes::from_static(&[9, 1])),
            Err(DecodeError::Kind(Some(9)))
        ));
        assert!(matches!(
            entry(Bytes::from_static(&[1, 8, 99])),
            Err(DecodeError::Newer(_))
        ));
        assert!(matches!(
            entry(Bytes::from_static(&[1, 0xff])),
            Err(DecodeError::Protobuf(_))
        ));
        let with_ids_alone = [3, 8, 1, 18, 3, 10, 1, 5, 26, 1, 5];
        assert!(matches!(
            parse_payload(Bytes::copy_from_slice(&with_ids_alone)),
            Err(DecodeError::Version { found: 1, .. })
        ));
        let stranger = [3, 8, 2, 18, 3, 10, 1, 5];
        assert!(matches!(
            parse_payload(Bytes::copy_from_slice(&stranger)),
            Err(DecodeError::Membership)
        ));
    }
}
