//! openraft's log storage on top of the write-ahead log.
//!
//! It only translates. Votes, entries, truncations and purges go into the log's single queue in the
//! order in which openraft sends them. `append` returns as soon as the entries can be read; the
//! log's thread notifies openraft when they are durable. The commit index is stored with the next
//! batch and causes no sync of its own.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, Range, RangeBounds};
use std::sync::Arc;

use keystead_storage::blocking::run_blocking;
use keystead_storage::data_dir::InstallMarker;
use keystead_storage::wal::{self, EntryId, Recovered, Wal};
use keystead_storage::{Position, position_after};
use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use openraft::{OptionalSend, RaftLogReader};
use tokio::time::Instant;

use crate::config::ENTRY_BYTES;
use crate::member_state::{MemberState, VoteState};
use crate::types::encoding;
use crate::types::type_config::{Entry, LogId, Payload, TypeConfig, Vote};

/// Payload bytes in one message to a follower, or in one step of applying. A follower acknowledges
/// only whole messages, so on a slow link a larger one would delay the commit of its first entries.
const READ_BYTES: usize = ENTRY_BYTES;

/// The log for openraft's core, which is its only writer.
pub(crate) struct LogStorage {
    log: LogReader,
    committed: Option<LogId>,
    member_state: Arc<MemberState>,
    install_marker: Arc<InstallMarker>,
}

/// The log for openraft's readers.
#[derive(Clone)]
pub(crate) struct LogReader {
    wal: Arc<Wal>,
    vote: Arc<parking_lot::Mutex<Option<Vote>>>,
}

impl LogStorage {
    pub(crate) fn new(
        wal: Arc<Wal>,
        recovered: &Recovered,
        member_state: Arc<MemberState>,
        install_marker: Arc<InstallMarker>,
    ) -> Result<Self, encoding::DecodeError> {
        let vote = recovered
            .vote
            .clone()
            .map(encoding::parse_vote)
            .transpose()?;
        let log = LogReader {
            wal,
            vote: Arc::new(parking_lot::Mutex::new(vote)),
        };
        Ok(Self {
            log,
            committed: recovered.committed.map(log_id),
            member_state,
            install_marker,
        })
    }

    pub(crate) fn reader(&self) -> LogReader {
        self.log.clone()
    }
}

/// The position up to which the log is on this member's disk.
pub(crate) fn synced(wal: &Wal) -> Position {
    wal.synced_index().map_or(0, position_after)
}

pub(crate) fn log_id(id: EntryId) -> LogId {
    LogId::new_term_index(id.term, id.index)
}

/// A term has only one leader, so the leader's id is not stored.
pub(crate) fn entry_id(id: &LogId) -> EntryId {
    EntryId {
        term: id.leader_id.term,
        leader: 0,
        index: id.index,
    }
}

fn parse(entry: wal::Entry) -> io::Result<Entry> {
    let payload = encoding::parse_payload(entry.payload).map_err(io::Error::other)?;
    Ok(Entry {
        log_id: log_id(entry.id),
        payload,
    })
}

impl RaftLogReader<TypeConfig> for LogReader {
    async fn try_get_log_entries<R>(&mut self, range: R) -> io::Result<Vec<Entry>>
    where
        R: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let mut range = bounds(&range);
        let mut entries = Vec::new();
        while !range.is_empty() {
            let part = self.read(range.clone()).await?;
            let Some(last) = part.last() else { break };
            // After a purge the result may lack its beginning, but it must have no hole.
            if !begins_at(&part, range.start) {
                entries.clear();
            }
            range.start = last.log_id.index + 1;
            entries.extend(part);
        }
        Ok(entries)
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        let entries = self.read(start..end).await?;
        // If the first entry was purged, a follower would get a later one in its place.
        Ok(if begins_at(&entries, start) {
            entries
        } else {
            Vec::new()
        })
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(*self.vote.lock())
    }
}

impl LogReader {
    pub(crate) fn wal(&self) -> &Wal {
        &self.wal
    }

    /// The vote that is on disk.
    pub(crate) fn saved_vote(&self) -> Option<Vote> {
        *self.vote.lock()
    }

    /// Reads the first entries of `range`, up to [`READ_BYTES`]. Entries that are no longer in
    /// memory are read on a blocking thread.
    async fn read(&self, range: Range<u64>) -> io::Result<Vec<Entry>> {
        let entries = match self.wal.read_recent(range.clone(), READ_BYTES) {
            Some(entries) => entries,
            None => {
                let wal = self.wal.clone();
                run_blocking(move || wal.read(range, READ_BYTES)).await??
            }
        };
        entries.into_iter().map(parse).collect()
    }
}

fn begins_at(entries: &[Entry], index: u64) -> bool {
    entries
        .first()
        .is_some_and(|first| first.log_id.index == index)
}

fn bounds(range: &impl RangeBounds<u64>) -> Range<u64> {
    let start = match range.start_bound() {
        Bound::Included(&index) => index,
        Bound::Excluded(&index) => index + 1,
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(&index) => index + 1,
        Bound::Excluded(&index) => index,
        Bound::Unbounded => u64::MAX,
    };
    start..end
}

impl RaftLogStorage<TypeConfig> for LogStorage {
    type LogReader = LogReader;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        Ok(LogState {
            last_purged_log_id: self.log.wal.purged().map(log_id),
            last_log_id: self.log.wal.last().map(log_id),
        })
    }

    async fn get_log_reader(&mut self) -> LogReader {
        self.reader()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        self.member_state.begin_vote(vote.leader_id.term);
        let began = Instant::now();
        let (done, saved) = tokio::sync::oneshot::channel();
        // The receiver is gone if the core has ended.
        self.log.wal.save_vote(
            encoding::vote(vote),
            Box::new(move |result| drop(done.send(result))),
        )?;
        if !failpoint!(SkipVoteSync) {
            saved.await.map_err(io::Error::other)??;
        }
        *self.log.vote.lock() = Some(*vote);
        self.member_state.vote.send_replace(match vote.committed {
            true => VoteState::Decided,
            false => VoteState::Cast {
                sync: began.elapsed(),
            },
        });
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        if let Some(id) = &committed {
            self.log.wal.note_committed(entry_id(id));
        }
        self.committed = committed;
        Ok(())
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        Ok(self.committed)
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let mut permits = Vec::new();
        let mut stored = Vec::new();
        for mut entry in entries {
            match &mut entry.payload {
                Payload::Normal(proposal) => permits.extend(proposal.permit.take()),
                Payload::Membership(membership) => self.member_state.set_membership(membership),
                Payload::Blank => {}
            }
            stored.push(wal::Entry {
                id: entry_id(&entry.log_id),
                payload: encoding::payload(&entry.payload),
            });
        }

        let done = move |result| {
            callback.io_completed(result);
            // The permits are dropped last, so that openraft learns of this entry before the next
            // one is proposed.
            drop(permits);
        };
        if failpoint!(AcknowledgeEarly) {
            self.log.wal.append(stored, Box::new(drop))?;
            done(Ok(()));
            return Ok(());
        }
        self.log.wal.append(stored, Box::new(done))?;
        Ok(())
    }

    async fn truncate_after(&mut self, last_kept: Option<LogId>) -> io::Result<()> {
        self.member_state.doubt_membership();
        let kept = last_kept.map_or(0, |id| position_after(id.index));
        let end = self.log.wal.last().map_or(0, |id| position_after(id.index));
        if kept < end {
            let entries = end - kept;
            tracing::info!(
                from = kept,
                entries,
                "truncated log entries that the leader does not have"
            );
        }
        self.log.wal.truncate_after(last_kept.map(|id| id.index))?;
        Ok(())
    }

    async fn purge(&mut self, upto: LogId) -> io::Result<()> {
        let mut upto = entry_id(&upto);
        if failpoint!(PurgeTooFar) {
            let applied = self.log.wal.id(self.member_state.applied() - 1);
            upto = applied.unwrap_or(upto);
        }
        self.log.wal.purge(upto)?;
        if self.install_marker.is_passed(position_after(upto.index)) {
            let install_marker = self.install_marker.clone();
            let forget = move |purged: io::Result<()>| {
                if purged.is_ok() {
                    install_marker.forget();
                }
            };
            self.log.wal.barrier(Box::new(forget))?;
        }
        Ok(())
    }
}
