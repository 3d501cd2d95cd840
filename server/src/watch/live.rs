//! Sends the events of new revisions to the watchers that are current, and removes watchers and
//! streams.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use keystead_mvcc::{Revision, Row, Rows};

use super::event::key_of;
use super::history::{History, PreviousVersions};
use super::hub_state::{Core, Match, Watcher, wake};
use super::send_buffer::{HeaderRevision, RowBatch};

/// A dispatch is delivered in parts of about this many events for all watchers together, cut
/// between revisions. This limits the memory of the matches, and how far one part can overfill the
/// send buffers.
const SLICE_EVENTS: usize = 64 << 10;

/// The most rows of a large deletion that are unpacked for one range. A watcher of more falls
/// behind, and gets them within the memory budget.
const UNPACKED_ROWS: usize = 32 << 10;

impl<H: History> Core<H> {
    /// Sends `batch` to the live watchers and moves the published revision past it.
    pub(super) fn dispatch(&mut self, batch: &Rows) {
        let is_new = |(_, last): &(i64, i64)| *last > self.published;
        let Some((first, last)) = batch.revisions().filter(is_new) else {
            return;
        };

        // Watchers must not get these rows before the revisions in the gap, so they fall behind
        // first.
        if first > self.published + 1 {
            self.skip(first - 1);
        }

        let Some(rows) = batch.as_slice() else {
            return self.dispatch_packed(batch, last);
        };
        let mut rows = &rows[rows.partition_point(|row| row.revision.main <= self.published)..];
        while !rows.is_empty() {
            let (slice, rest) = rows.split_at(self.match_live(rows));
            self.deliver_live(slice);
            rows = rest;
        }
    }

    /// Unpacks the rows of one group of watchers at a time.
    fn dispatch_packed(&mut self, batch: &Rows, last: i64) {
        let mut by_group = BTreeMap::<u32, Vec<Revision>>::new();
        let published = self.published;
        for row in batch.iter().filter(|row| row.revision.main > published) {
            let key = key_of(&row);
            self.registry.stab_groups(key, &mut |group| {
                let revisions = by_group.entry(group).or_default();
                if revisions.len() <= UNPACKED_ROWS {
                    revisions.push(row.revision);
                }
            });
            self.waits.offer(&row, key);
        }

        for (group, revisions) in by_group {
            if revisions.len() > UNPACKED_ROWS {
                self.leave_group_behind(group, revisions[0].main..=last);
                continue;
            }
            let rows = revisions.into_iter().filter_map(|it| batch.get(it));
            let rows = Vec::from_iter(rows.map(Cow::into_owned));
            let matches = Vec::from_iter((0..rows.len() as u32).map(|row| Match { group, row }));
            self.start_messages(rows.len());
            self.deliver_to_group(&matches, &rows);
            self.events.end();
        }
        self.published = last;
        self.waits.respond();
    }

    fn leave_group_behind(&mut self, group: u32, missed: RangeInclusive<i64>) {
        for slot in self.registry.slots(group).to_vec() {
            let watcher = &self.watchers[slot as usize];
            let cursor = watcher.cursor.max(*missed.start());
            if !watcher.behind && missed.contains(&cursor) {
                self.streams[watcher.stream as usize].waits_for_disk = true;
                self.leave_behind(slot, cursor);
            }
        }
    }

    /// Collects the matches of the next whole revisions, up to [`SLICE_EVENTS`], and returns their
    /// row count.
    fn match_live(&mut self, rows: &[Row]) -> usize {
        self.matches.clear();
        let (mut revision, mut events) = (0, 0);
        for (index, row) in rows.iter().enumerate() {
            if row.revision.main != revision {
                if events >= SLICE_EVENTS {
                    return index;
                }
                revision = row.revision.main;
            }

            let key = key_of(row);
            self.registry.stab_groups(key, &mut |group| {
                let slots = self.registry.slots(group);
                let mut watchers = slots.iter().map(|slot| &self.watchers[*slot as usize]);
                if watchers.any(|watcher| !watcher.behind && watcher.wants(row)) {
                    events += slots.len();
                    let row = index as u32;
                    self.matches.push(Match { group, row });
                }
            });
            self.waits.offer(row, key);
        }
        rows.len()
    }

    fn deliver_live(&mut self, rows: &[Row]) {
        let mut matches = std::mem::take(&mut self.matches);

        // Sorting brings each group's matches together, in revision order.
        matches.sort_unstable();
        self.start_messages(rows.len());
        for of_group in matches.chunk_by(|a, b| a.group == b.group) {
            self.deliver_to_group(of_group, rows);
        }

        self.matches = matches;
        self.events.end();
        if let Some(last) = rows.last() {
            debug_assert!(
                last.revision.main > self.published,
                "a revision is dispatched twice"
            );
            self.published = last.revision.main;
        }
        self.waits.respond();
    }

    fn deliver_to_group(&mut self, of_group: &[Match], rows: &[Row]) {
        let source = RowBatch {
            rows,
            versions: &PreviousVersions::new(),
            header_revision: HeaderRevision::LastEvent,
            is_paid: false,
        };
        let group = of_group[0].group;
        for position in 0..self.registry.slots(group).len() {
            let slot = self.registry.slots(group)[position];
            let Watcher { stream, behind, .. } = self.watchers[slot as usize];
            if !behind && let Some(unsent) = self.deliver(slot, of_group, &source) {
                self.streams[stream as usize].waits_for_disk |= self.has_room(stream);
                self.leave_behind(slot, unsent);
            }
        }
    }

    /// Moves the published revision to `missed` without events. Live watchers read them from
    /// history.
    fn skip(&mut self, missed: i64) {
        debug_assert!(missed > self.published, "the published revision goes back");
        let next = self.published + 1;
        let late = |watcher: &Watcher| !watcher.behind && watcher.cursor <= missed;
        let slots: Vec<u32> = self
            .watchers
            .iter()
            .filter(|(_, watcher)| late(watcher))
            .map(|(slot, _)| slot as u32)
            .collect();
        for slot in slots {
            let cursor = self.watchers[slot as usize].cursor.max(next);
            self.leave_behind(slot, cursor);
        }

        self.waits.skip(self.published, missed);
        self.published = missed;
    }

    /// Moves the published revision to the newest one in history. This misses no batch that the
    /// queue dropped, because the applier makes a revision readable before it publishes the batch.
    pub(super) fn skip_to_newest(&mut self) {
        let revision = self.history.revision();
        if revision > self.published {
            self.skip(revision);
        }
    }

    fn leave_behind(&mut self, slot: u32, cursor: i64) {
        let watcher = &mut self.watchers[slot as usize];
        debug_assert!(
            !watcher.behind,
            "only catch-up moves a watcher that is behind"
        );
        watcher.cursor = cursor;
        self.metrics.note_behind(watcher.behind, true);
        watcher.behind = true;

        let stream = &mut self.streams[watcher.stream as usize];
        stream.behind.insert((cursor, slot));
        wake(stream);
    }

    pub(super) fn remove_watcher(&mut self, slot: u32) -> Watcher {
        let watcher = self.watchers.remove(slot as usize);
        self.metrics.watchers.set(self.watchers.len() as u64);
        self.metrics.note_behind(watcher.behind, false);
        self.registry.remove(slot);

        let stream = &mut self.streams[watcher.stream as usize];
        stream.watchers.remove(&watcher.id);
        let was_listed = stream.behind.remove(&(watcher.cursor, slot));
        debug_assert_eq!(
            was_listed, watcher.behind,
            "a stream lists the watchers that are behind"
        );
        stream.future.remove(&(watcher.start, slot));
        watcher
    }

    /// Removes a stream with its watchers and queued messages.
    pub(super) fn close(&mut self, stream: u32) {
        let slots: Vec<u32> = self.streams[stream as usize]
            .watchers
            .values()
            .copied()
            .collect();
        for slot in slots {
            self.remove_watcher(slot);
        }

        self.take(stream);
        self.streams.remove(stream as usize);
        self.metrics.streams.set(self.streams.len() as u64);
    }
}
