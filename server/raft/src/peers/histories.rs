//! Compares this member's history with that of every member that it meets, before any Raft message.
//!
//! Raft takes two entries with the same term and index for the same entry. That holds only within
//! one life of a cluster, its [`Incarnation`]. Members exchange theirs in each handshake and ping,
//! and `history_rules.rs` decides what follows.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use keystead_mvcc::Read as _;
use keystead_proto::peer::{Claim, Relation};
use keystead_state::Reader;
use keystead_storage::data_dir::{Incarnation, Marker};
use keystead_storage::halt::halt;
use keystead_storage::position_after;
use openraft::raft::AppendEntriesRequest;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::history_rules::{self as rules, Cause};
use crate::advice::{KEEP_THIS_HISTORY, REPLACE_MEMBER};
use crate::callbacks::Observer;
use crate::config::Config;
use crate::log_storage::{self, LogReader};
use crate::member_state::MemberState;
use crate::types::type_config::{LogId, TypeConfig};

/// For this many election timeouts after it has lost its leader, a member may be part of a majority
/// that is electing the next one. That allows for several split votes.
const ELECTION_GRACE_TIMEOUTS: u32 = 10;
/// How many dropped members must report a leader before a recovered member gives way. A single one
/// may be a former leader that was frozen, and has not noticed the quorum loss yet.
const MIN_WITNESSES: usize = 2;

/// What this member knows about its own history and that of the others.
pub(crate) struct Histories {
    me: u64,
    data_dir: PathBuf,
    election_timeout: Duration,
    /// Whether the member joins its cluster again by itself after a removal.
    rejoins: bool,
    reader: Reader,
    log: LogReader,
    member_state: Arc<MemberState>,
    observer: Arc<dyn Observer>,
    /// The members whose release knows incarnations, by their last handshake.
    upgraded: Mutex<BTreeSet<u64>>,
    /// The members that this one has removed, and whose last handshake reported a leader in another
    /// history.
    witnesses: Mutex<BTreeSet<u64>>,
    /// When a member of this history first reported a recent leader. After a restart, only the
    /// others know of it.
    leader_reported: Mutex<Option<Instant>>,
    /// The claims to which this member may have to give way. `None` once it has pinged all members
    /// after its start.
    deferred: Mutex<Option<BTreeMap<u64, Claim>>>,
}

/// Another member has another history, so no message may pass between the two.
#[must_use]
pub(crate) struct Conflict {
    peer: u64,
    had_leader: bool,
    cause: Option<Cause>,
}

impl Conflict {
    /// The reason for refusing the connection, for the logs of both members.
    pub(crate) const REFUSAL: &str = "history mismatch: the two members have data of different incarnations of the cluster, \
        because one of them was emptied, restored or recovered without the other";
}

impl Histories {
    pub(super) fn new(
        config: &Config,
        member_state: Arc<MemberState>,
        observer: Arc<dyn Observer>,
        reader: Reader,
        log: LogReader,
    ) -> Self {
        Self {
            me: config.identity.member_id,
            data_dir: config.data_dir.clone(),
            election_timeout: config.election_timeout,
            rejoins: config.permanent_peer_urls.is_some(),
            reader,
            log,
            member_state,
            observer,
            upgraded: Mutex::default(),
            witnesses: Mutex::default(),
            leader_reported: Mutex::default(),
            deferred: Mutex::new(Some(BTreeMap::new())),
        }
    }

    /// This member's incarnation. A provisional one is void once the member has published its
    /// client URLs, which only an early build of 0.1.0 does in that state.
    pub(crate) fn own(&self) -> Incarnation {
        let own = self.member_state.incarnation.get();
        match own.is_provisional() && self.relation(self.me) == Relation::Started {
            true => Incarnation::default(),
            false => own,
        }
    }

    /// Whether all other `members` have met this one with a release that knows incarnations.
    pub(crate) fn are_upgraded(&self, members: &[u64]) -> bool {
        let upgraded = self.upgraded.lock();
        members
            .iter()
            .all(|id| *id == self.me || upgraded.contains(id))
    }

    /// What this member tells `peer`.
    pub(crate) fn claim(&self, peer: u64) -> Claim {
        let Incarnation { origin, id } = self.own();
        Claim {
            origin,
            id,
            has_leader: self.member_state.has_leader(self.election_timeout),
            relation: self.relation(peer).into(),
            had_leader: self.member_state.had_leader_within(self.grace()),
        }
    }

    fn grace(&self) -> Duration {
        ELECTION_GRACE_TIMEOUTS * self.election_timeout
    }

    fn relation(&self, id: u64) -> Relation {
        // A removal moves the id from the members to the removed ids, so they are read in that
        // order.
        let member = self.reader.members().into_iter().find(|it| it.id == id);
        match member {
            Some(member) if !member.client_urls.is_empty() => Relation::Started,
            Some(_) => Relation::Listed,
            None if self.reader.was_removed(id) => Relation::Removed,
            None if !self.member_state.addresses.of(id).is_empty() => Relation::Listed,
            None if self.member_state.is_lone_voter() => Relation::Stranger,
            None => Relation::Unknown,
        }
    }

    /// Compares the histories with `peer`, a member of this cluster id, and adopts its incarnation
    /// if this member has none yet. A peer that runs an early build of 0.1.0 has no claim.
    ///
    /// # Errors
    /// The histories differ. Pass the error to [`resolve`](Self::resolve).
    pub(crate) async fn meet(&self, peer: u64, theirs: Option<Claim>) -> Result<(), Conflict> {
        let own = &self.member_state.incarnation;
        match theirs {
            Some(_) => self.upgraded.lock().insert(peer),
            None => self.upgraded.lock().remove(&peer),
        };
        // Such a peer may follow a leader that never chooses an id.
        let lacks_incarnations = theirs.is_none_or(|it| it.origin == 0 && it.has_leader);
        let theirs = theirs.unwrap_or_default();
        let can_adopt = theirs.id != 0 && rules::lists(theirs);
        // An initial member that has only bootstrapped can take any data, also those of a restored
        // cluster.
        let is_blank =
            own.get().origin == Incarnation::EMPTY && log_storage::synced(self.log.wal()) <= 1;
        if can_adopt && is_blank && theirs.relation() == Relation::Listed {
            own.set(rules::incarnation(theirs)).await;
        }
        self.compare(peer, theirs)?;
        if theirs.had_leader || theirs.has_leader {
            self.leader_reported.lock().get_or_insert_with(Instant::now);
        }
        if can_adopt {
            own.set(rules::incarnation(theirs)).await;
        } else if lacks_incarnations {
            own.set(Incarnation::default()).await;
        }
        Ok(())
    }

    /// Like [`meet`](Self::meet), if one of the two members has removed the other. Nothing is
    /// adopted.
    ///
    /// # Errors
    /// The histories differ, so the removal does not count.
    pub(crate) fn check_removal(&self, peer: u64, theirs: Option<Claim>) -> Result<(), Conflict> {
        match theirs {
            Some(theirs) if !failpoint!(ObeyAnyRemoval) => self.compare(peer, theirs),
            _ => Ok(()),
        }
    }

    fn compare(&self, peer: u64, theirs: Claim) -> Result<(), Conflict> {
        let mine = self.claim(peer);
        if !rules::conflict(mine, theirs) || failpoint!(AcceptOtherHistory) {
            return Ok(());
        }
        let cause = rules::cause_to_stop(mine, theirs);
        let mut witnesses = self.witnesses.lock();
        witnesses.remove(&peer);
        let is_certain = match cause {
            // Once the recovered cluster has grown, stopping one of its members would not end the
            // split brain.
            Some(Cause::NeedlessRecovery) => {
                witnesses.insert(peer);
                witnesses.len() >= MIN_WITNESSES && self.member_state.is_lone_voter()
            }
            Some(Cause::Dropped | Cause::OtherIncarnation) if !mine.has_leader => {
                let reported = *self.leader_reported.lock();
                let is_electing =
                    mine.had_leader || reported.is_some_and(|at| at.elapsed() < self.grace());
                !is_electing && !self.defer(peer, theirs)
            }
            _ => true,
        };
        Err(Conflict {
            peer,
            had_leader: mine.has_leader,
            cause: cause.filter(|_| is_certain),
        })
    }

    /// Keeps a claim for later, if this member may still learn that it belongs to a majority.
    fn defer(&self, peer: u64, theirs: Claim) -> bool {
        let mut deferred = self.deferred.lock();
        let deferred = deferred.as_mut().filter(|_| !self.own().is_provisional());
        deferred.map(|claims| claims.insert(peer, theirs)).is_some()
    }

    /// Decides about the deferred claims. Call it when every member has responded to a ping, or has
    /// failed to.
    pub(crate) fn resolve_deferred(&self) {
        let deferred = self.deferred.lock().take();
        for (peer, theirs) in deferred.unwrap_or_default() {
            if let Err(conflict) = self.compare(peer, theirs) {
                self.resolve(conflict);
            }
        }
    }

    /// The conflict with a `peer` of another cluster id, if one of the two lists the other with its
    /// right member id.
    pub(crate) fn meet_other_cluster(&self, peer: u64, theirs: Claim) -> Conflict {
        let (mine, has_keys) = (self.claim(peer), self.reader.store().current() > 1);
        Conflict {
            peer,
            had_leader: mine.has_leader,
            cause: rules::cause_to_stop_across_clusters(mine, theirs, has_keys),
        }
    }

    /// Stops this member if a leader that it would follow contradicts an entry that it has applied.
    /// That leader was elected with the vote of an older copy, which this member did not see start.
    /// openraft assumes that committed entries match.
    pub(crate) fn check_leader(&self, request: &AppendEntriesRequest<TypeConfig>) {
        let (leader, saved) = (request.vote.leader_id, self.log.saved_vote());
        let own_term = saved.map_or(0, |vote| vote.leader_id.term);
        if leader.term < own_term.max(self.member_state.vote_term()) {
            return;
        }
        let (applied, applied_term) = (
            self.member_state.applied(),
            self.member_state.applied_term(),
        );
        // Terms never decrease within a log.
        let contradicts = |id: &LogId| match position_after(id.index).cmp(&applied) {
            Ordering::Less => id.leader_id.term > applied_term,
            Ordering::Equal => id.leader_id.term != applied_term,
            Ordering::Greater => id.leader_id.term < applied_term,
        };
        let entries = request.entries.iter().map(|entry| &entry.log_id);
        let mut ids = entries
            .chain(&request.prev_log_id)
            .chain(&request.leader_commit);
        let is_second_leader = saved
            .is_some_and(|it| it.committed && own_term == leader.term && it.leader_id != leader);
        if (is_second_leader || ids.any(contradicts)) && !failpoint!(AcceptOtherHistory) {
            self.resolve(Conflict {
                peer: leader.voted_for,
                had_leader: false,
                cause: Some(Cause::LostWrites),
            });
        }
    }

    /// Counts the conflict, and stops this member if it must give way.
    pub(crate) fn resolve(&self, conflict: Conflict) {
        self.member_state.metrics.history_conflicts.add(1);
        let Some(cause) = conflict.cause else { return };
        let (me, peer) = (self.me, conflict.peer);
        let reason = format!(
            "member {me:x} has another history than member {peer:x}: {}",
            cause.text()
        );
        // Without an id, the member has not served a client.
        if self.rejoins && self.own().is_provisional() {
            tracing::error!(reason, "this member must join its cluster again");
            return self.observer.removed();
        }
        // As in etcd, it exits like a removed member. In the start mode `auto`, that would set its
        // data aside, although they may have writes that the recovered member lacks.
        if cause == Cause::Dropped && !self.rejoins {
            tracing::warn!("{reason}. Its data are unchanged. {KEEP_THIS_HISTORY}");
            return self.observer.removed();
        }
        // After a restart, it could serve its clients again until it meets that member.
        if (conflict.had_leader || cause == Cause::Dropped)
            && let Err(error) = Marker::Diverged.set(&self.data_dir)
        {
            tracing::warn!(%error, "could not record that this member must not serve again");
        }
        halt(&format!(
            "{reason}. Its data are unchanged. {KEEP_THIS_HISTORY}. To keep those of the others, {REPLACE_MEMBER}"
        ));
    }
}

impl Cause {
    fn text(self) -> &'static str {
        match self {
            Self::Emptied => {
                "it had already joined that cluster, lost its data directory, and was bootstrapped again"
            }
            Self::OlderCopy => {
                "it runs on an older copy of its data, from the time when it was the only voter"
            }
            Self::OtherIncarnation => {
                "that member's cluster has a leader, and one of the two was emptied, restored or recovered without the other"
            }
            Self::Dropped => "a forced recovery of its cluster has left it out",
            Self::NeedlessRecovery => {
                "it was recovered as a cluster of its own, but the other members still have a quorum"
            }
            Self::LostWrites => {
                "that member leads without writes that this one has applied, so a member that voted for it runs on an older \
                 copy of its data"
            }
            Self::RestoredAlone => {
                "it was restored as a cluster of one, and the others as a cluster that includes it"
            }
            Self::SecondCluster => {
                "it was bootstrapped with an --initial-cluster that lists that member, which already has another cluster"
            }
        }
    }
}
