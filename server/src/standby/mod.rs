//! The member's side of a standby: it puts the changes of a source into its own log.
//! `tools/standby/src/lib.rs` introduces the subsystem.
//!
//! ```text
//! source ─► Replicator ─► Standby::apply, load ─► records FOLLOW ─► the standby's log ─► every member
//! ```
//! Each record specifies the cursor at which it begins, and is rejected at any other. The source's
//! records see the same keys, leases and permissions as on the source, plus a copy of its alarms,
//! so they have the same outcomes. An alarm on the standby itself pauses the proposals instead.
//!
//! Each row of `service/routes.rs` specifies the roles that serve it. What clients see is chosen
//! for Go's clientv3:
//!
//! - A rejected call gets etcd's exact error for learners, so that even a write is retried on the
//!   next endpoint. The trailer `keystead-role` reports the role.
//! - Streams are closed with `UNAVAILABLE`, because clientv3 abandons its watches after any other
//!   code.
//! - Response headers carry the source's cluster id, because clients interpret a new id as a
//!   restore.

mod error;
mod history;
pub(crate) mod role_status;
pub(crate) mod ticket;

use std::hash::{BuildHasher, RandomState};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::{fs, io};

use keystead_mvcc::Read;
use keystead_proto::etcdserverpb::AlarmType;
use keystead_proto::internal::role_step::Step;
use keystead_proto::internal::{
    Author, Copy as CopyRecord, Cursor, Follow, LaterRecordKind, Promotion, Record, RecordKind,
    Role, RoleStep, SourceFacts, Stage, Timeline,
};
use keystead_proto::replication::Batch;
use keystead_raft::Urgency;
use keystead_state::{Format, Lineage, Reader, Refusal, keep_known_fields, timeline};
use tokio::sync::mpsc;

pub use crate::replicator::{DETACHED_AFTER, OtherPrimary, Replicator, Report, Switchover};
pub use error::StandbyError;
pub use history::Page;

use crate::cluster::renewals::Renewals;
use crate::lease::{Lessor, Renewal};
use crate::member::cluster_role::{client_urls, own_record};
use crate::member::local_member::LocalMember;
use crate::snapshot::Difference;
use crate::threads::low_priority::spawn_low_priority;

/// The directory for a snapshot of the source, in the data directory.
const SCRATCH: &str = "member/standby";
/// The origin in the cursors of an unfinished load. No source has it, so no batch continues there.
const UNFINISHED: u64 = 0;
/// How many copies are read ahead of the log: about a megabyte.
const QUEUED_COPIES: usize = 2;

/// Feeds a member with the changes of a source. Cheap to clone, and usable from any runtime. It
/// does not keep the member running.
#[derive(Clone)]
pub struct Standby {
    member: Weak<LocalMember>,
    reader: Reader,
    lessor: Arc<Lessor>,
    scratch_dir: PathBuf,
}

/// What a member has applied of its source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    /// The cluster's role. A cluster without data is a primary here.
    pub role: Role,
    /// Where the source's changes continue. None if the cluster needs a [load](Standby::load)
    /// first.
    pub cursor: Option<Cursor>,
    /// The store's revision.
    pub revision: i64,
    /// The source's cluster id; 0 if the cluster never had a source.
    pub cluster_id: u64,
    /// Whether the cluster is a primary because it was promoted.
    pub promoted: bool,
    /// Whether the cluster is a primary without any data, which may become a standby.
    pub empty: bool,
}

impl Standby {
    /// Removes what an earlier run has left in the scratch directory.
    pub(crate) fn new(member: &Arc<LocalMember>, lessor: Arc<Lessor>) -> io::Result<Self> {
        let scratch_dir = member.config.data_dir.join(SCRATCH);
        if scratch_dir.exists() {
            fs::remove_dir_all(&scratch_dir)?;
        }
        if member.config.replicator.is_some() {
            fs::DirBuilder::new().mode(0o700).create(&scratch_dir)?;
        }
        Ok(Self {
            member: Arc::downgrade(member),
            reader: member.reader.clone(),
            lessor,
            scratch_dir,
        })
    }

    /// What this member has applied. The revision is at least that of the cursor.
    pub fn place(&self) -> Progress {
        let state = self.reader.role_state();
        Progress {
            role: state.role,
            cursor: state.cursor.filter(|cursor| cursor.origin != UNFINISHED),
            revision: self.reader.store().current(),
            cluster_id: state.cluster_id,
            promoted: state.role == Role::Primary && state.promoted_at > 0,
            empty: self.reader.is_empty(),
        }
    }

    /// The cluster id that clients see: the source's, if the cluster has had one. 0 if the member
    /// has stopped.
    pub fn cluster_id(&self) -> u64 {
        self.member()
            .map_or(0, |member| member.headers.at(0).cluster_id)
    }

    /// The revision at which the store is compacted.
    pub fn compacted(&self) -> i64 {
        self.reader.store().compacted()
    }

    /// The ids of all leases.
    pub fn leases(&self) -> Vec<i64> {
        self.reader.leases().into_iter().map(|(id, _)| id).collect()
    }

    /// The revision of users and roles, and whether authentication is enabled.
    pub fn auth_status(&self) -> (u64, bool) {
        let auth = self.reader.auth();
        (auth.revision(), auth.enabled())
    }

    /// Whether this member leads its cluster. Only the leader can apply and load.
    pub fn leads(&self) -> bool {
        self.member().is_ok_and(|member| member.consensus.leads())
    }

    /// A directory for the source's snapshot. It is empty at each start.
    pub fn scratch_dir(&self) -> PathBuf {
        self.scratch_dir.clone()
    }

    /// Applies a batch that begins at the cursor of [`place`](Self::place), in one record.
    ///
    /// # Errors
    /// [`StandbyError::Diverged`] after the batch was applied. After [`StandbyError::Moved`] and
    /// [`StandbyError::Refused`] it may have been. Otherwise nothing was changed.
    pub async fn apply(&self, batch: Batch) -> Result<(), StandbyError> {
        let member = self.member()?;
        let after = batch.after.ok_or(StandbyError::Moved)?;
        let mut end = after;
        let mut records = Vec::new();
        let has_changes = !batch.changes.is_empty();
        for change in batch.changes {
            if Format::numbered(change.format) > Format::NEWEST {
                return Err(StandbyError::Newer(change.format));
            }
            (end.position, end.digest) = (change.position, change.digest);
            records.extend(change.records);
        }
        let known = records.iter_mut().try_for_each(keep_known_fields);
        known.map_err(|error| Refusal::NotUnderstood(error.to_string().into()))?;
        let term = member.consensus.status().term;
        if batch.timeline.is_some() {
            self.check_timeline(batch.timeline.as_ref())?;
            adopt(&member, term, batch.timeline).await?;
        }
        if records.iter().any(|record| record.author.is_some()) {
            record_authors(&member, term).await?;
        }
        if has_changes {
            let follow = Follow {
                after: Some(after),
                end: Some(end),
                records,
                cluster_id: batch.cluster_id,
                loading: false,
            };
            propose(&member, term, &follow, Some(Author::default())).await?;
        }
        let place = self.place();
        if place.role != Role::Standby || place.cursor != Some(end) {
            return Err(StandbyError::Moved);
        }
        let (store, expected) = (place.revision, batch.source_revision);
        if end.position == batch.source_position && expected > 0 && store != expected {
            return Err(StandbyError::Diverged { store, expected });
        }
        Ok(())
    }

    /// Brings the store to the state of a snapshot file, after which the source's changes continue
    /// at `cursor`. The caller must have checked the file's digest.
    ///
    /// Only rows above the store's revision enter the log. If the file lacks some of them, the
    /// standby serves only its last consistent revision meanwhile.
    ///
    /// # Errors
    /// [`StandbyError::Behind`], [`StandbyError::Contradicts`] and [`StandbyError::Unrelated`]:
    /// nothing was changed. After the others, and if the future is dropped, a part may have been
    /// loaded. The next load continues there, also with another file.
    pub async fn load(
        &self,
        file: &Path,
        cursor: Cursor,
        cluster_id: u64,
        timeline: Option<Timeline>,
    ) -> Result<(), StandbyError> {
        let member = self.member()?;
        let term = member.consensus.status().term;
        member.consensus.read_barrier().await?;
        let before = self.reader.role_state();
        if before.role == Role::Primary && !self.reader.is_empty() {
            return Err(Refusal::HasOwnData.into());
        }
        self.check_timeline(timeline.as_ref())?;
        let failed = |error| StandbyError::of_load(error, file);
        let (path, reader) = (file.to_owned(), self.reader.clone());
        let compared = spawn_low_priority(move || Difference::of(&path, reader));
        let mut difference = compared
            .await
            .map_err(|_| Refusal::Stopped)?
            .map_err(failed)?;
        let mut follow = Follow {
            end: before.cursor,
            cluster_id,
            loading: before.role != Role::Standby || difference.skips_revisions(),
            ..Follow::default()
        };
        if follow.loading && matches!(before.role, Role::Standby | Role::Demoted) {
            step_if_understood(&member, term, Step::BeginLoad(true)).await?;
        }
        // The oldest rows of a file with stamps may have none. The time of this load would make
        // them the newest.
        let author = (!difference.has_stamps()).then(Author::default);
        if difference.has_stamps() {
            record_authors(&member, term).await?;
        }
        // The last consistent revision is served meanwhile, so its users stay until the end.
        let keeps_users = follow.loading && self.reader.lineage().whole_revision > 0;
        let mut tables = None;
        // Each record gets a cursor that no earlier record of this cluster had.
        let mut unfinished = Cursor {
            origin: UNFINISHED,
            digest: RandomState::new().hash_one(term),
            ..Cursor::default()
        };
        let facts = difference.facts();
        let (sender, mut copies) = mpsc::channel(QUEUED_COPIES);
        let reading = spawn_low_priority(move || difference.send(&sender));
        while let Some(mut copy) = copies.recv().await {
            tables = tables.or(copy.tables.take_if(|_| keeps_users));
            unfinished.position += 1;
            advance(&mut follow, &copy, unfinished);
            propose(&member, term, &follow, author.clone()).await?;
            // The first copy has no rows, and has made a new cluster a standby.
            if unfinished.position == 1 {
                adopt(&member, term, timeline.clone()).await?;
            }
        }
        let mut last = reading
            .await
            .map_err(|_| Refusal::Stopped)?
            .map_err(failed)?;
        for facts in &facts {
            remember(&member, term, facts).await?;
        }
        last.tables = tables;
        advance(&mut follow, &last, cursor);
        follow.loading = false;
        propose(&member, term, &follow, author).await
    }

    /// Checks that the store has no revision that the source's timeline lacks. Passes if that
    /// cannot be determined.
    ///
    /// # Errors
    /// [`StandbyError::Contradicts`] and [`StandbyError::Unrelated`].
    pub fn check_timeline(&self, source: Option<&Timeline>) -> Result<(), StandbyError> {
        let Some(source) = source.filter(|_| !self.reader.is_empty()) else {
            return Ok(());
        };
        let is_of_etcd = self.place().cursor.is_some_and(|it| it.by_revision);
        let shared = match (self.reader.timeline(), source.ancestors.last()) {
            (Some(own), _) => timeline::shared_revision(&own, source),
            // The source has taken over from etcd too.
            (None, Some(etcd)) if is_of_etcd && etcd.id == 0 => Some(etcd.last_revision),
            (None, _) => return Ok(()),
        };
        match shared {
            Some(shared) if shared >= self.reader.store().current() => Ok(()),
            Some(shared) => Err(StandbyError::Contradicts(shared + 1)),
            None => Err(StandbyError::Unrelated),
        }
    }

    /// Stores that the standby must keep its data, until an operator decides.
    ///
    /// # Errors
    /// [`StandbyError::Refused`] and [`StandbyError::Moved`]: it may not be stored.
    pub async fn hold(&self, reason: String) -> Result<(), StandbyError> {
        Ok(self.member()?.step(Step::Hold(reason)).await?)
    }

    /// Stores a revision of the source that this standby will not reach, so that a forced promotion
    /// continues above it. Does nothing while a member is too old for that.
    ///
    /// # Errors
    /// As [`hold`](Self::hold).
    pub async fn remember_source_revision(&self, revision: i64) -> Result<(), StandbyError> {
        let member = self.member()?;
        let facts = SourceFacts {
            revision,
            ..SourceFacts::default()
        };
        Ok(remember(&member, member.consensus.status().term, &facts).await?)
    }

    /// Stores that a promotion never finishes.
    ///
    /// # Errors
    /// As [`hold`](Self::hold). It is refused if the promotion has finished.
    pub async fn abort_promotion(&self, mut promotion: Promotion) -> Result<(), StandbyError> {
        promotion.set_stage(Stage::Aborted);
        Ok(self.member()?.step(Step::Promotion(promotion)).await?)
    }

    /// Ends a promotion for which the source is not stopped.
    ///
    /// # Errors
    /// As [`hold`](Self::hold).
    pub async fn forget_promotion(&self, id: u64) -> Result<(), StandbyError> {
        Ok(self.member()?.step(Step::ForgetPromotion(id)).await?)
    }

    /// The timeline, the promotion and the hold, as this member has applied them.
    pub fn lineage(&self) -> Arc<Lineage> {
        self.reader.lineage()
    }

    /// The cluster's timeline: that of its source, until it is promoted.
    pub fn timeline(&self) -> Option<Timeline> {
        self.reader.timeline()
    }

    /// The client URLs of all members.
    pub fn client_urls(&self) -> Vec<String> {
        client_urls(&self.reader)
    }

    /// Renews a lease of a promoted cluster, as a client's keepalive does. Returns whether the
    /// lease was renewed.
    pub async fn renew(&self, lease: i64) -> bool {
        let Some(member) = self
            .member
            .upgrade()
            .filter(|member| member.role() == Role::Primary)
        else {
            return false;
        };
        let renewals = Renewals::new(
            member.consensus.clone(),
            self.lessor.clone(),
            member.config.request_timeout(),
        );
        let renewal = renewals.renew(lease, Urgency::Immediate).await;
        matches!(renewal, Ok(Renewal::Alive { .. }))
    }

    fn member(&self) -> Result<Arc<LocalMember>, Refusal> {
        self.member.upgrade().ok_or(Refusal::Stopped)
    }
}

/// Stores the source's timeline, before any of its rows.
async fn adopt(member: &LocalMember, term: u64, timeline: Option<Timeline>) -> Result<(), Refusal> {
    if timeline == member.reader.timeline() {
        return Ok(());
    }
    step_if_understood(
        member,
        term,
        Step::SourceTimeline(timeline.unwrap_or_default()),
    )
    .await
}

/// Makes the standby store authors, as its source does.
async fn record_authors(member: &LocalMember, term: u64) -> Result<(), Refusal> {
    if member.reader.format() >= Format::AUTHORS {
        return Ok(());
    }
    propose_if_understood(member, term, own_record(RecordKind::RecordAuthors, &())).await
}

async fn remember(member: &LocalMember, term: u64, facts: &SourceFacts) -> Result<(), Refusal> {
    let record = own_record(LaterRecordKind::SourceFacts, facts);
    propose_if_understood(member, term, record).await
}

async fn step_if_understood(member: &LocalMember, term: u64, step: Step) -> Result<(), Refusal> {
    let record = own_record(RecordKind::RoleStep, &RoleStep { step: Some(step) });
    propose_if_understood(member, term, record).await
}

/// Skips the record if a member is too old to apply it, so that replication continues during an
/// upgrade.
async fn propose_if_understood(
    member: &LocalMember,
    term: u64,
    record: Record,
) -> Result<(), Refusal> {
    match member.consensus.propose_one_in_term(record, term).await {
        Ok(_) | Err(Refusal::NotUnderstood(_)) => Ok(()),
        Err(refusal) => Err(refusal),
    }
}

/// Makes `follow` the next record of a load.
fn advance(follow: &mut Follow, copy: &CopyRecord, end: Cursor) {
    follow.after = follow.end.replace(end);
    follow.records = vec![own_record(RecordKind::Copy, copy)];
}

/// Proposes a record as the leader of `term`, for as long as the flusher needs to make room for it.
/// With an `author`, revisions that have none from the source are stored as loaded now.
async fn propose(
    member: &LocalMember,
    term: u64,
    follow: &Follow,
    author: Option<Author>,
) -> Result<(), StandbyError> {
    let record = Record {
        author,
        ..own_record(RecordKind::Follow, follow)
    };
    // The state applies the source's records in spite of the standby's alarms, so they are enforced
    // here. Its quota is not: the source has admitted the records, and the compaction that frees
    // space comes after them.
    if let Some(alarm) = member.alarms().first() {
        return Err(StandbyError::Alarm(alarm.alarm().as_str_name()));
    }
    // A load holds the old state and the new one. If it needs more, the quota is too small for this
    // source.
    let cost = record.payload.len() as u64;
    let needed = member.reader.store().sizes().logical_bytes + cost;
    if follow.loading
        && member
            .reader
            .quota()
            .is_some_and(|quota| needed / 2 > quota)
    {
        let admitted = member.refuse_over_quota(cost);
        admitted.map_err(|_| StandbyError::Alarm(AlarmType::Nospace.as_str_name()))?;
    }
    loop {
        match member
            .consensus
            .propose_one_in_term(record.clone(), term)
            .await
        {
            Ok(_) => return Ok(()),
            Err(Refusal::Timeout) if member.consensus.leads() => {}
            // An attempt that timed out has been applied after all.
            Err(Refusal::OutOfOrder) if member.reader.role_state().cursor == follow.end => {
                return Ok(());
            }
            Err(refusal) => return Err(refusal.into()),
        }
    }
}
