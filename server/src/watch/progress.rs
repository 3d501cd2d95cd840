//! Progress messages. Each promises that all events up to its revision have been sent before it.
//!
//! If the promise does not hold yet, the hub sends nothing, not even later. The client must ask
//! again. The exception is a stream that fell behind because a previous version had to come from
//! the disk: its client could not avoid that, so the progress message follows the events.

use super::create::NO_WATCHER;
use super::history::History;
use super::hub_state::Core;
use super::message::Head;

impl<H: History> Core<H> {
    /// Responds to a progress request with one message for the whole stream. It is sent only if
    /// every watcher has all events up to the published revision and no watcher starts later.
    pub(super) fn progress(&mut self, stream: u32) {
        let published = self.published;
        let state = &mut self.streams[stream as usize];
        if state.behind.is_empty() || failpoint!(ProgressTooEarly) {
            state.owed_progress = None;
            self.send_progress(stream, published);
        } else if state.waits_for_disk {
            let oldest = state.owed_progress.map_or(published, |(oldest, _)| oldest);
            state.owed_progress = Some((oldest, published));
        }
    }

    /// Responds to the requests that came while the stream waited for the disk, once all watchers
    /// have reached a request's revision. Under steady writes they may never reach the published
    /// one.
    pub(super) fn send_owed_progress(&mut self, stream: u32) {
        let published = self.published;
        let state = &mut self.streams[stream as usize];
        let slowest = state.behind.first().map(|(cursor, _)| *cursor);
        state.waits_for_disk &= slowest.is_some();
        let reached = slowest.map_or(published, |cursor| cursor - 1);

        // Clients resume after the revision of a progress message, so it must not lie before an
        // event that they have.
        if let Some((oldest, newest)) = state.owed_progress
            && reached >= oldest.max(state.newest_sent)
        {
            state.owed_progress = (reached < newest).then_some((newest, newest));
            self.send_progress(stream, reached);
        }
    }

    fn send_progress(&mut self, stream: u32, revision: i64) {
        debug_assert!(
            revision <= self.published,
            "progress passes the published revision"
        );
        let state = &self.streams[stream as usize];
        let last_start = state.future.last().map_or(0, |(start, _)| *start);
        if !state.watchers.is_empty() && last_start <= revision {
            let head = Head {
                watch_id: NO_WATCHER,
                ..Head::default()
            };
            self.put_message(stream, revision, head);
        }
    }

    /// Like [`tick`](Self::tick), also for watchers with a recent event. It spares those whose
    /// event may have the published revision, because clientv3 3.5 would then get it again.
    pub(super) fn last_tick(&mut self, stream: u32) {
        let state = &self.streams[stream as usize];
        if state.newest_sent < self.published {
            for slot in state.watchers.values() {
                self.watchers[*slot as usize].quiet = true;
            }
        }
        self.tick(stream);
    }

    /// Sends progress to each watcher that asked for it and got no event since the last tick.
    /// Called once per progress interval.
    pub(super) fn tick(&mut self, stream: u32) {
        let slots: Vec<u32> = self.streams[stream as usize]
            .watchers
            .values()
            .copied()
            .collect();
        for slot in slots {
            if !self.has_room(stream) {
                return;
            }

            let watcher = &mut self.watchers[slot as usize];
            let quiet = std::mem::replace(&mut watcher.quiet, true);
            let due = watcher.progress_notify
                && quiet
                && !watcher.behind
                && watcher.start <= self.published;
            if due {
                let head = Head {
                    watch_id: watcher.id,
                    ..Head::default()
                };
                self.put_message(stream, self.published, head);
            }
        }
    }
}
