//! A forced recovery: continues with one member and its data after the others are lost for good.
//! `keystead recover` (`recovery.rs`) and `--force-new-cluster` share it.
//!
//! Before anything reads the log, it gets an entry whose membership contains only this member.
//! A `Recovery` record precedes it, unless the revision and the leases are to continue. All earlier
//! entries are kept, committed or not, because they may have been acknowledged to a client. The
//! member begins a new incarnation, so the others, which lack the new entries, can never take part
//! in its cluster. Its origin is the id of the former incarnation, by which they can tell a recovery
//! of their own cluster from an unrelated one.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use bytes::Bytes;
use keystead_proto::internal::{HistoryLoss, LaterRecordKind, Record};
use keystead_storage::blocking::wait_for;
use keystead_storage::data_dir::{DataDirError, Incarnation, Marker};
use keystead_storage::position_after;
use keystead_storage::wal::{self, Done, EntryId, Recovered, Wal, WalError};
use prost::Message as _;
use tokio::sync::oneshot;

use crate::config::Config;
use crate::lost_revisions::bump_to_clock;
use crate::lost_terms::clock_term;
use crate::member_state::incarnation::random_id;
use crate::types::encoding::{self, AppliedState, DecodeError};
use crate::types::member_info::MemberInfo;
use crate::types::type_config::{Membership, Payload, Vote};

/// Bytes of the log that are in memory at once.
pub(super) const READ_BYTES: usize = 4 << 20;
/// More elections than the lost members can have held without the survivor. It raises the term even
/// if the [clock](clock_term) is behind.
const LOST_TERMS: u64 = 100_000;

/// Why the recovery failed. It is safe to repeat.
#[derive(Debug, thiserror::Error)]
pub enum ForceError {
    /// The member was removed from its cluster.
    #[error(
        "forced recovery: member {0:016x} was removed from its cluster; start from a snapshot of another member"
    )]
    NoMember(u64),
    /// The log contains an entry that this release cannot read.
    #[error("forced recovery: cannot read the log: {0}")]
    Decode(String),
    /// The log failed.
    #[error("forced recovery: the log failed: {0}")]
    Log(#[from] WalError),
    /// The new entry could not be written.
    #[error("forced recovery: could not write to the log: {0}")]
    Write(#[from] io::Error),
    /// The recovery could not be recorded in the data directory.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
}

impl From<DecodeError> for ForceError {
    fn from(error: DecodeError) -> Self {
        Self::Decode(error.to_string())
    }
}

/// What `--force-new-cluster` gives up, because the member may lack writes. Its log ends at
/// `revision`.
pub(super) fn loss_by_flag(config: &Config, revision: i64) -> Option<HistoryLoss> {
    if config.force_keeps_history {
        tracing::warn!(
            "--force-new-cluster keeps the revision and the leases: if this member lacks writes, a lock can have two \
             holders and watchers can miss events; `keystead recover` prevents that"
        );
        return None;
    }
    Some(HistoryLoss {
        timeline_id: random_id(),
        bump_revision: bump_to_clock(revision, 0),
        keep_leases: false,
    })
}

/// Makes the member a cluster of its own, and records that in its data directory.
pub(crate) async fn force(
    config: &Config,
    wal: &Wal,
    recovered: &mut Recovered,
    applied_state: Option<&AppliedState>,
    loss: Option<HistoryLoss>,
) -> Result<(), ForceError> {
    let dir = &config.data_dir;
    if let (Some(mut last), Some(membership)) = (wal.last(), in_force(wal, applied_state)?) {
        let member_id = config.identity.member_id;
        let me = membership.get_node(&member_id).cloned();
        let me = me.ok_or(ForceError::NoMember(member_id))?;
        let others = membership.nodes().count() - 1;
        let former = Incarnation::read(dir)?;
        let origin = match former.id {
            0 => random_id(),
            // A repeated recovery leaves out the same members as the first.
            _ if others == 0
                && former.origin != Incarnation::EMPTY
                && Marker::Forced.is_set(dir)? =>
            {
                former.origin
            }
            id => id,
        };
        // This comes first, because the others would obey a removal by their own incarnation.
        Incarnation {
            origin,
            id: random_id(),
        }
        .write(dir)?;
        // The member can serve as soon as it is alone, so a crash must not leave out this entry.
        if let Some(loss) = loss {
            let term = clock_term().max(last_term(recovered, last)? + LOST_TERMS);
            last = append(wal, recovered, last, term, member_id, recovery(loss)).await?;
        }
        if others > 0 {
            let term = last_term(recovered, last)? + 1;
            append(wal, recovered, last, term, member_id, alone(member_id, me)).await?;
            tracing::warn!(
                others,
                "forced a new cluster with this member only; never start the other members again"
            );
        }
    }
    Marker::Diverged.clear(dir)?;
    Marker::Removed.clear(dir)?;
    Ok(Marker::Forced.set(dir)?)
}

/// Appends an entry after the `last` one, and returns its id. No other member has written in `term`.
async fn append(
    wal: &Wal,
    recovered: &mut Recovered,
    last: EntryId,
    term: u64,
    member_id: u64,
    payload: Bytes,
) -> Result<EntryId, ForceError> {
    save_vote(wal, recovered, Vote::new(term, member_id)).await?;
    let id = EntryId {
        term,
        leader: last.leader,
        index: last.index + 1,
    };
    written(|done| wal.append(vec![wal::Entry { id, payload }], done)).await?;
    Ok(id)
}

/// The highest term in which the member has voted or written.
fn last_term(recovered: &Recovered, last: EntryId) -> Result<u64, DecodeError> {
    let vote = recovered
        .vote
        .clone()
        .map(encoding::parse_vote)
        .transpose()?;
    Ok(vote.map_or(last.term, |vote| vote.leader_id.term.max(last.term)))
}

/// Stores a vote before consensus starts.
pub(super) async fn save_vote(
    wal: &Wal,
    recovered: &mut Recovered,
    vote: Vote,
) -> Result<(), ForceError> {
    let vote = encoding::vote(&vote);
    written(|done| wal.save_vote(vote.clone(), done)).await?;
    recovered.vote = Some(vote);
    Ok(())
}

/// The latest membership: the last one in the log, or else the one in the store.
pub(super) fn in_force(
    wal: &Wal,
    applied_state: Option<&AppliedState>,
) -> Result<Option<Membership>, ForceError> {
    let mut found =
        applied_state.map(|applied_state| applied_state.membership().membership().clone());
    let seen = applied_state.and_then(|applied_state| applied_state.last);
    let mut next = seen.map_or(0, |last| position_after(last.index));
    while let Some(last) = wal.last().filter(|last| last.index >= next) {
        let entries = wal.read(next..last.index + 1, READ_BYTES)?;
        for entry in entries {
            next = entry.id.index + 1;
            if let Payload::Membership(membership) = encoding::parse_payload(entry.payload)? {
                found = Some(membership);
            }
        }
    }
    Ok(found)
}

fn recovery(loss: HistoryLoss) -> Bytes {
    let record = Record {
        kind: LaterRecordKind::Recovery.into(),
        payload: loss.encode_to_vec().into(),
        own: true,
        ..Record::default()
    };
    encoding::command(vec![record], Vec::new())
}

fn alone(member_id: u64, me: MemberInfo) -> Bytes {
    let voters = vec![BTreeSet::from([member_id])];
    let nodes = BTreeMap::from([(member_id, me)]);
    let membership = Membership::new(voters, nodes).expect("the voter is a member");
    encoding::payload(&Payload::Membership(membership))
}

/// Waits until the operation that `write` queues is durable.
async fn written(write: impl FnOnce(Done) -> Result<(), WalError>) -> Result<(), ForceError> {
    let (done, reached) = oneshot::channel();
    write(Box::new(move |result| {
        // The receiver waits below.
        done.send(result).ok();
    }))?;
    let result = wait_for(reached).await;
    Ok(result.unwrap_or_else(|_| Err(io::Error::other("the log was closed")))?)
}
