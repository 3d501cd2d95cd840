//! Progress that the application has requested on a shared stream. A server ignores a progress
//! request while any watch of the stream is catching up or starts above the store's revision, so
//! the task repeats it until no feed waits.

use tokio::time::Instant;

use super::open_stream::OpenStream;
use super::watch_stream::WatchStream;
use crate::types::backoff::ATTEMPTS;

impl WatchStream {
    /// Sends a progress request and schedules the next one, if a watch on the stream still waits
    /// for progress.
    pub(super) fn repeat_progress_request(&mut self, stream: &mut OpenStream) {
        let Some((attempts, _)) = stream.progress_due.take() else {
            return;
        };
        let feeds = self.slots.values().map(|slot| &slot.feed);
        let Some(awaited) = feeds.filter_map(|feed| feed.awaited_progress()).max() else {
            return;
        };
        self.suspend_watches_above(stream, awaited.max(stream.revision));
        stream.progress_overlaps = true;
        stream.send_progress_request();
        let attempts = attempts.saturating_add(1);
        stream.progress_due = Some((attempts, Instant::now() + ATTEMPTS.after(attempts)));
    }

    /// Takes the watches that start above `revision` off the stream for one round trip, without a
    /// notice. On an idle store they would block progress for ever.
    fn suspend_watches_above(&mut self, stream: &mut OpenStream, revision: i64) {
        for (&number, slot) in &mut self.slots {
            if let Some((id, _)) = slot.active
                && slot.start_revision > revision
                && !stream.unanswered.contains(&id)
            {
                slot.active = None;
                slot.leaving = true;
                slot.feed.off_stream(None);
                stream.leave(id, number);
            }
        }
    }
}
