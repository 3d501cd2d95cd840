//! Closes a gap in a watch's history. It reads the current state in pages at one revision, each
//! page only when the watcher asks for it, and returns the pages or their differences from what the
//! watcher already received.

use std::ops::Bound;

use bytes::Bytes;

use super::known_keys::KnownKeys;
use crate::client::Client;
use crate::engine::watch::delay::Delay;
use crate::engine::watch::notice::{Notice, ResetCause};
use crate::kv::scan::{Scan, Scanner};
use crate::types::error::Result;
use crate::types::key_range::KeyRange;
use crate::types::mutex::Mutex;

/// One pass over the state.
pub(super) struct Resync {
    pub cause: ResetCause,
    scan: Scanner,
    page: u32,
    delay: Delay,
    /// The next page was requested before, without success.
    pub is_repeating: bool,
    /// How far the comparison with the known keys has come; `None` when the pages are returned as
    /// they are.
    position: Option<Bound<Bytes>>,
}

/// A page, or the differences on it.
pub(super) struct Page {
    pub notice: Notice,
    /// Set on the last page: the revision after which the watch continues.
    pub closed_at: Option<i64>,
}

impl Resync {
    /// Reads nothing yet. `known` means that all delivered keys are known, so that differences can
    /// be reported.
    pub(super) fn new(client: &Client, keys: KeyRange, cause: ResetCause, known: bool) -> Resync {
        Resync {
            cause,
            scan: client.clone().timing_silence().scan(Scan::new(keys)),
            page: 0,
            delay: Delay::None,
            is_repeating: false,
            position: known.then_some(Bound::Unbounded),
        }
    }

    /// Returns the next page. It is safe to drop the future: the same page is read again.
    ///
    /// # Errors
    /// `Compacted`: the revision is gone, so begin a new `Resync`. After any other error, call
    /// again for the same page.
    pub(super) async fn next(&mut self, known_keys: Option<&Mutex<KnownKeys>>) -> Result<Page> {
        self.is_repeating = true;
        let kvs = self.scan.next_batch().await;
        let kvs = kvs.inspect_err(|error| self.delay.continues(error))?;
        let kvs = kvs.unwrap_or_default();
        self.is_repeating = false;

        // Nothing awaits from here on, so a dropped future cannot lose a page that was read.
        let (cause, revision) = (self.cause, self.scan.revision());
        let last = self.scan.is_done();
        let mut known_keys = known_keys.map(Mutex::lock);
        let notice = match (&mut self.position, &mut known_keys) {
            (Some(position), Some(known_keys)) => {
                let trusted = cause != ResetCause::Restored;
                let events = known_keys.diff(position, kvs, revision, last, trusted);
                Notice::Diff {
                    cause,
                    revision,
                    events,
                    last,
                }
            }
            (_, known_keys) => {
                let notice = Notice::Reset {
                    cause,
                    revision,
                    page: self.page,
                    kvs,
                    last,
                };
                if let Some(known_keys) = known_keys {
                    known_keys.record(&notice);
                }
                notice
            }
        };

        self.page += 1;
        Ok(Page {
            notice,
            closed_at: last.then_some(revision),
        })
    }
}
