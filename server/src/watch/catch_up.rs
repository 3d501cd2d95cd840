//! Sends missed events to watchers that are behind, by reading history in rounds of limited size.
//!
//! A round serves one stream. It reads history once, from one watcher's cursor on, for all watchers
//! of the stream whose cursor lies in the part that was read. The stream's task runs the rounds and
//! yields between them, so a watcher that is a million revisions behind does not delay other
//! streams. A round that needs the disk is read on a reader thread, one at a time for each stream.
//!
//! A round has little memory by itself. A watcher whose next revision needs more is stuck: its
//! stream waits for the budget, and then reads that revision alone, unless another stream has
//! encoded it meanwhile. If even that revision's rows are too many to hold, it is *oversized*, and
//! is encoded in parts for one watcher at a time (`oversized.rs`).

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures::FutureExt as _;
use keystead_mvcc::{ReadError, Row};
use tokio::sync::oneshot;

use super::event::key_of;
use super::history::History;
use super::hub_state::{Core, Match};
use super::message::Head;
use super::oversized::{Encoded, OversizedRead};
use super::registry::Registry;
use super::round::{Read, Round, RoundMemory, RoundRead, Stuck};
use super::send_buffer::{HeaderRevision, RowBatch};
use super::shared_events::Filter;

/// The most revisions that a round reads. etcd has the same limit.
const ROUND_REVISIONS: i64 = 1000;
/// The most watchers that a round serves.
const ROUND_WATCHERS: usize = 1024;

/// What an ordinary round may read. It is *unpaid*: it takes nothing from the memory budget.
const UNPAID_BYTES: usize = 512 << 10;
/// What the first round for a stuck watcher may read: a request of the default size.
const FIRST_PAID_BYTES: usize = 2 << 20;

/// The reason for cancelling a watcher that needs too much memory. It has the form of etcd's
/// refusals, because clients treat any other reason as an interruption and reopen their whole
/// stream.
const TOO_LARGE: &str = "rpc error: code = InvalidArgument desc = etcdserver: the previous values of one revision do not fit \
    in the member's memory; read the keys again and watch from there, or watch without previous values, or raise \
    --memory-budget-bytes";

impl<H: History> Core<H> {
    /// Runs one round for a stream. Pending while the round waits for the disk or for memory.
    pub(super) fn catch_up(&mut self, stream: u32, cx: &mut Context<'_>) -> Poll<()> {
        if self.streams[stream as usize].reading.is_none() && !self.cancel_compacted(stream) {
            match ready!(self.poll_round_memory(stream, cx)) {
                Some((revision, round_memory)) if round_memory.is_oversized => {
                    self.begin_oversized(stream, revision, round_memory)
                }
                Some((revision, round_memory)) => {
                    self.begin_paid_round(stream, revision, round_memory)
                }
                None => self.begin_round(stream),
            }
        }

        let state = &mut self.streams[stream as usize];
        if let Some(reading) = &mut state.reading {
            let round = ready!(Pin::new(reading).poll(cx));
            state.reading = None;
            match round {
                Ok((Read::Round(round), memory)) => self.end_round(stream, round, memory),
                Ok((Read::Oversized(read, encoded), Some(memory))) => {
                    self.end_oversized(stream, memory.slot, &read, encoded)
                }
                Ok((Read::Oversized(..), None)) | Err(_) => {}
            }
        }

        self.send_owed_progress(stream);
        Poll::Ready(())
    }

    /// Returns the revision of the stuck watcher, and the memory for it. None if an ordinary round
    /// comes next.
    fn poll_round_memory(
        &mut self,
        stream: u32,
        cx: &mut Context<'_>,
    ) -> Poll<Option<(i64, RoundMemory)>> {
        let state = &mut self.streams[stream as usize];
        let is_still_stuck = |it: &Stuck| state.behind.contains(&(it.revision, it.slot));
        let Some(mut stuck) = state.stuck.take().filter(is_still_stuck) else {
            return Poll::Ready(None);
        };

        let Poll::Ready(memory) = stuck.memory.poll_unpin(cx) else {
            state.stuck = Some(stuck);
            return Poll::Pending;
        };

        Poll::Ready(memory.map(|_memory| {
            let (slot, allowed_bytes) = (stuck.slot, stuck.allowed_bytes);
            (
                stuck.revision,
                RoundMemory {
                    slot,
                    allowed_bytes,
                    is_oversized: stuck.is_oversized || stuck.revision == self.oversized_revision,
                    _memory,
                },
            )
        }))
    }

    fn begin_paid_round(&mut self, stream: u32, revision: i64, round_memory: RoundMemory) {
        let mut with_previous = Registry::new();
        if self.watchers[round_memory.slot as usize].prev_kv {
            with_previous.insert(self.registry.range(round_memory.slot), 0);
        }

        let read = RoundRead {
            from: revision,
            upto: revision,
            with_previous,
            send_buffer_bytes: self.limits.send_buffer_bytes,
            rows_bytes: round_memory.allowed_bytes.min(self.limits.revision_bytes),
            previous_bytes: round_memory.allowed_bytes,
        };
        self.read_round(stream, read, Some(round_memory));
    }

    fn begin_oversized(&mut self, stream: u32, revision: i64, round_memory: RoundMemory) {
        // The last attempt encodes events of any size. The limit of a deletion covers them.
        let is_last = round_memory.allowed_bytes == self.limits.previous_bytes;
        let read = OversizedRead {
            revision,
            filter: self.filter_of(round_memory.slot),
            with_previous: self.watchers[round_memory.slot as usize].prev_kv,
            allowed_bytes: (!is_last).then_some(2 * round_memory.allowed_bytes),
            previous_bytes: self.limits.previous_bytes,
            shared: self.shared.clone(),
        };
        let (sender, reading) = oneshot::channel();
        self.streams[stream as usize].reading = Some(reading);
        self.history.later(Box::new(move |history| {
            if !sender.is_closed() {
                let encoded = read.run(history);
                let read = Read::Oversized(read, encoded);
                sender.send((read, Some(round_memory))).ok();
            }
        }));
    }

    fn end_oversized(
        &mut self,
        stream: u32,
        slot: u32,
        read: &OversizedRead,
        encoded: Result<Encoded, ReadError>,
    ) {
        // Another watcher may have taken the slot during the read.
        let revision = read.revision;
        if !self.streams[stream as usize]
            .behind
            .contains(&(revision, slot))
            || self.filter_of(slot) != read.filter
            || self.watchers[slot as usize].prev_kv != read.with_previous
        {
            return;
        }
        match encoded {
            Ok(Encoded::Block(block)) => {
                self.deliver_block(slot, revision, &block);
                self.move_cursor(slot, revision + 1);
            }
            Ok(Encoded::Lacking(bytes)) => self.wait_for_memory(slot, bytes.div_ceil(2), true),
            Ok(Encoded::TooLarge) => self.cancel_too_large(stream, slot),
            // The next round cancels the watcher.
            Err(ReadError::Compacted) => {}
            Err(error) => self.cancel_unreadable(stream, revision, &error),
        }
    }

    fn filter_of(&self, slot: u32) -> Filter {
        let watcher = &self.watchers[slot as usize];
        Filter {
            range: self.registry.range(slot).clone(),
            no_put: watcher.no_put,
            no_delete: watcher.no_delete,
        }
    }

    fn begin_round(&mut self, stream: u32) {
        let Some(from) = self.next_turn(stream) else {
            return;
        };
        let upto = self.published.min(from + ROUND_REVISIONS - 1);

        let mut with_previous = Registry::new();
        let slots = self.taking_part(stream, from, upto);
        let slots = slots.filter(|slot| self.watchers[*slot as usize].prev_kv);
        for (position, slot) in slots.enumerate() {
            with_previous.insert(self.registry.range(slot), position as u32);
        }

        let read = RoundRead {
            from,
            upto,
            with_previous,
            send_buffer_bytes: self.limits.send_buffer_bytes,
            rows_bytes: UNPAID_BYTES.min(self.limits.revision_bytes),
            previous_bytes: UNPAID_BYTES,
        };
        self.read_round(stream, read, None);
    }

    fn read_round(&mut self, stream: u32, read: RoundRead, round_memory: Option<RoundMemory>) {
        if let Some(round) = self.history.now(|history| read.run(history)) {
            return self.end_round(stream, round, round_memory);
        }

        let (sender, reading) = oneshot::channel();
        self.streams[stream as usize].reading = Some(reading);
        self.history.later(Box::new(move |history| {
            if !sender.is_closed() {
                sender
                    .send((Read::Round(read.run(history)), round_memory))
                    .ok();
            }
        }));
    }

    /// Watchers may have come and gone since the round began. Its rows are right for every watcher
    /// whose cursor lies among them.
    fn end_round(&mut self, stream: u32, round: Round, round_memory: Option<RoundMemory>) {
        let stuck = match &round.rows {
            Ok(Some(rows)) => self.deliver_history(stream, &round, rows, round_memory.is_some()),
            Ok(None) => self.taking_part(stream, round.from, round.from).next(),
            // History was compacted since the round began. The next round cancels the watchers.
            Err(ReadError::Compacted) => None,
            Err(error) => return self.cancel_unreadable(stream, round.from, error),
        };
        let Some(slot) = stuck else {
            return;
        };

        let tried = round_memory.filter(|round_memory| round_memory.slot == slot);
        let tried_bytes = tried.map_or(0, |round_memory| round_memory.allowed_bytes);
        let limit_bytes = self.limits.previous_bytes;
        if matches!(round.rows, Ok(None))
            && tried_bytes >= limit_bytes.min(self.limits.revision_bytes)
        {
            self.oversized_revision = round.from;
            return self.wait_for_memory(slot, 0, true);
        }
        if tried_bytes == limit_bytes {
            return self.cancel_too_large(stream, slot);
        }

        let estimated_bytes = round.missing_bytes.saturating_add(round.missing_bytes / 8);
        self.wait_for_memory(slot, estimated_bytes.max(2 * tried_bytes), false);
    }

    fn wait_for_memory(&mut self, slot: u32, wanted_bytes: usize, is_oversized: bool) {
        let wanted_bytes = wanted_bytes.max(FIRST_PAID_BYTES);
        let allowed_bytes = wanted_bytes.min(self.limits.previous_bytes);
        let watcher = &self.watchers[slot as usize];
        self.streams[watcher.stream as usize].stuck = Some(Stuck {
            slot,
            revision: watcher.cursor,
            allowed_bytes,
            is_oversized,
            // The events are in memory twice: as they were read, and encoded.
            memory: self.shared.memory_for(watcher.cursor, 2 * allowed_bytes),
        });
    }

    fn cancel_too_large(&mut self, stream: u32, slot: u32) {
        self.shared.pool().count_refusal();
        tracing::warn!(
            error = TOO_LARGE,
            "cancelled a watcher that exceeds a memory limit"
        );
        self.cancel_for(stream, slot, TOO_LARGE);
    }

    /// The watchers that a round over `from..=upto` serves.
    fn taking_part(&self, stream: u32, from: i64, upto: i64) -> impl Iterator<Item = u32> {
        let behind = &self.streams[stream as usize].behind;
        let among = behind.range((from, 0)..=(upto, u32::MAX));
        among.take(ROUND_WATCHERS).map(|(_, slot)| *slot)
    }

    /// Returns the revision to read from. Watchers far behind alternate with the others.
    fn next_turn(&self, stream: u32) -> Option<i64> {
        let stream = &self.streams[stream as usize];
        let next = stream
            .behind
            .range((stream.turn, 0)..)
            .next()
            .or_else(|| stream.behind.first());
        next.map(|(cursor, _)| *cursor)
    }

    /// Returns the first watcher that stays behind although its stream has room.
    fn deliver_history(
        &mut self,
        stream: u32,
        round: &Round,
        rows: &[Row],
        is_paid: bool,
    ) -> Option<u32> {
        let covered = rows.last().map_or(round.upto, |row| row.revision.main);
        // Watchers at `covered + 1` after this round wait until the others have had their turn.
        self.streams[stream as usize].turn = covered + 2;

        let mut slots: Vec<u32> = self.taking_part(stream, round.from, covered).collect();
        slots.sort_unstable();
        let mut ranges = Registry::new();
        for (position, slot) in (0..).zip(&slots) {
            ranges.insert(self.registry.range(*slot), position);
        }
        let matches = sorted_matches(&ranges, rows);

        self.start_messages(rows.len());
        let source = RowBatch {
            rows,
            versions: &round.previous,
            header_revision: HeaderRevision::Published,
            is_paid,
        };
        let mut stuck = None;
        for (position, slot) in (0..).zip(slots) {
            let group = ranges.group(position);
            let start = matches.partition_point(|it| it.group < group);
            let end = matches.partition_point(|it| it.group <= group);
            let unsent = self.deliver(slot, &matches[start..end], &source);
            self.move_cursor(slot, unsent.unwrap_or(covered + 1));
            if unsent.is_some() && self.has_room(stream) {
                stuck = stuck.or(Some(slot));
            }
        }

        self.events.end();
        stuck
    }

    /// Sets the cursor of a watcher that is behind. Above the published revision, the watcher is
    /// live.
    fn move_cursor(&mut self, slot: u32, cursor: i64) {
        let watcher = &mut self.watchers[slot as usize];
        let behind = &mut self.streams[watcher.stream as usize].behind;
        debug_assert!(watcher.behind, "catch-up moves a live watcher");
        debug_assert!(cursor >= watcher.cursor, "a cursor goes back");
        behind.remove(&(watcher.cursor, slot));
        watcher.cursor = cursor;
        let is_behind = cursor <= self.published;
        self.metrics.note_behind(watcher.behind, is_behind);
        watcher.behind = is_behind;
        if watcher.behind {
            behind.insert((cursor, slot));
        } else if failpoint!(LoseCatchUpEvent) {
            watcher.cursor += 1;
        }
    }

    /// Cancels the watchers whose next revision is compacted. Returns true if there were any.
    fn cancel_compacted(&mut self, stream: u32) -> bool {
        let compacted = self.history.compacted();
        let slots = self.slots_behind(stream, compacted - 1);
        for slot in &slots {
            let watcher = self.remove_watcher(*slot);
            // etcd also sends no reason here, and revision 0 in the header.
            let head = Head {
                watch_id: watcher.id,
                canceled: true,
                compact_revision: compacted,
                ..Head::default()
            };
            self.put_message(stream, 0, head);
        }
        !slots.is_empty()
    }

    /// Cancels the watchers that need revisions which cannot be read.
    fn cancel_unreadable(&mut self, stream: u32, from: i64, error: &ReadError) {
        tracing::error!(revision = from, %error, "watchers cancelled: history cannot be read");
        self.streams[stream as usize].has_failed_read = true;
        let reason = error.to_string();
        for slot in self.slots_behind(stream, from) {
            self.cancel_for(stream, slot, &reason);
        }
    }

    fn cancel_for(&mut self, stream: u32, slot: u32, reason: &str) {
        let watcher = self.remove_watcher(slot);
        let head = Head {
            watch_id: watcher.id,
            canceled: true,
            cancel_reason: reason,
            ..Head::default()
        };
        self.put_message(stream, self.published, head);
    }

    /// Returns the stream's watchers that are behind with a cursor of at most `last`.
    fn slots_behind(&self, stream: u32, last: i64) -> Vec<u32> {
        let behind = &self.streams[stream as usize].behind;
        behind
            .iter()
            .take_while(|(cursor, _)| *cursor <= last)
            .map(|(_, slot)| *slot)
            .collect()
    }
}

fn sorted_matches(ranges: &Registry, rows: &[Row]) -> Vec<Match> {
    let mut matches = Vec::new();
    for (row, key) in (0..).zip(rows.iter().map(key_of)) {
        ranges.stab_groups(key, &mut |group| matches.push(Match { group, row }));
    }
    matches.sort_unstable();
    matches
}
