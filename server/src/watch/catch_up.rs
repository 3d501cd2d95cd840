//! Sends missed events to watchers that are behind, by reading history in rounds of limited size.
//!
//! A round serves one stream. It reads history once, from one watcher's cursor on, for all watchers
//! of the stream whose cursor lies in the part that was read. The stream's task runs the rounds and
//! yields between them, so a watcher that is a million revisions behind does not delay other
//! streams. A round that needs the disk is read on a reader thread, one at a time for each stream.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use keystead_mvcc::{ReadError, Row};
use tokio::sync::oneshot;

use super::event::key_of;
use super::history::History;
use super::hub::{Core, Hit};
use super::message::Head;
use super::registry::Registry;
use super::round::{Round, RoundRead};
use super::send_buffer::HeaderRevision;

/// The most revisions that a round reads. etcd has the same limit.
const ROUND_REVISIONS: i64 = 1000;
/// The most watchers that a round serves.
const ROUND_WATCHERS: usize = 1024;
/// With up to this many watchers, each row is compared with every watcher. More are indexed first.
const COMPARED_WATCHERS: usize = 8;

impl<H: History> Core<H> {
    /// Runs one round for a stream. Pending while the round waits for the disk.
    pub(super) fn catch_up(&mut self, stream: u32, cx: &mut Context<'_>) -> Poll<()> {
        if self.streams[stream as usize].reading.is_none() && !self.cancel_compacted(stream) {
            self.begin_round(stream);
        }
        let state = &mut self.streams[stream as usize];
        if let Some(reading) = &mut state.reading {
            let round = ready!(Pin::new(reading).poll(cx));
            state.reading = None;
            if let Ok(round) = round {
                self.end_round(stream, round);
            }
        }
        self.send_owed_progress(stream);
        Poll::Ready(())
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
        };
        if let Some(round) = self.history.now(|history| read.run(history)) {
            return self.end_round(stream, round);
        }
        let (sender, reading) = oneshot::channel();
        self.streams[stream as usize].reading = Some(reading);
        self.history.later(Box::new(move |history| {
            if !sender.is_closed() {
                sender.send(read.run(history)).ok();
            }
        }));
    }

    /// Watchers may have come and gone since the round began. Its rows are right for every watcher
    /// whose cursor lies among them.
    fn end_round(&mut self, stream: u32, round: Round) {
        match &round.rows {
            Ok(rows) => self.deliver_history(stream, &round, rows),
            // History was compacted since the round began. The next round cancels the watchers.
            Err(ReadError::Compacted) => {}
            Err(error) => self.cancel_unreadable(stream, round.from, error),
        }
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

    fn deliver_history(&mut self, stream: u32, round: &Round, rows: &[Row]) {
        let covered = rows.last().map_or(round.upto, |row| row.revision.main);
        // Watchers at `covered + 1` after this round wait until the others have had their turn.
        self.streams[stream as usize].turn = covered + 2;
        let mut slots: Vec<u32> = self.taking_part(stream, round.from, covered).collect();
        slots.sort_unstable();
        let hits = self.match_behind(&slots, rows);
        self.start_messages(rows.len());
        let mut rest = hits.as_slice();
        for slot in slots {
            let (own, others) = rest.split_at(rest.partition_point(|hit| hit.0 == slot));
            rest = others;
            let unsent = self.deliver(slot, own, rows, &round.previous, HeaderRevision::Published);
            self.move_cursor(slot, unsent.unwrap_or(covered + 1));
        }
    }

    /// Returns the rows that each of `slots` must get, sorted by slot and row.
    fn match_behind(&self, slots: &[u32], rows: &[Row]) -> Vec<Hit> {
        let mut hits = Vec::new();
        let mut indexed = Registry::new();
        if slots.len() > COMPARED_WATCHERS {
            for (position, slot) in slots.iter().enumerate() {
                indexed.insert(self.registry.range(*slot), position as u32);
            }
        }
        for (index, row) in rows.iter().enumerate() {
            let key = key_of(row);
            let mut hit = |slot: u32| {
                if self.watchers[slot as usize].wants(row) {
                    hits.push((slot, index as u32));
                }
            };
            if indexed.is_empty() {
                slots
                    .iter()
                    .filter(|slot| self.registry.range(**slot).contains(key))
                    .for_each(|slot| hit(*slot));
            } else {
                indexed.stab(key, &mut |position| hit(slots[position as usize]));
            }
        }
        hits.sort_unstable();
        hits
    }

    /// Sets the cursor of a watcher that is behind. Above the published revision, the watcher is
    /// live.
    fn move_cursor(&mut self, slot: u32, cursor: i64) {
        let watcher = &mut self.watchers[slot as usize];
        let behind = &mut self.streams[watcher.stream as usize].behind;
        behind.remove(&(watcher.cursor, slot));
        watcher.cursor = cursor;
        let is_behind = cursor <= self.published;
        self.metrics.note_behind(watcher.behind, is_behind);
        watcher.behind = is_behind;
        if watcher.behind {
            behind.insert((cursor, slot));
        } else if failpoint!(LoseHandoverEvent) {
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
        let reason = error.to_string();
        for slot in self.slots_behind(stream, from) {
            let watcher = self.remove_watcher(slot);
            let head = Head {
                watch_id: watcher.id,
                canceled: true,
                cancel_reason: &reason,
                ..Head::default()
            };
            self.put_message(stream, self.published, head);
        }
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
