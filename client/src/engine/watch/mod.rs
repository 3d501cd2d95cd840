//! Watches: every change to a set of keys, in revision order and exactly once, across reconnects.
//!
//! ```text
//!   Watcher ◄──take── Feed ◄──accept── stream task ◄── one gRPC stream for all watches of the client
//!      │             bounded          reassembles fragments, reconnects, detects silent streams
//!      └── Resync: reads the current state in pages when the history is gone
//! ```
//!
//! `stream/` is the only part that talks to the server. `feed.rs` buffers one watch between the
//! stream task and its watcher, and `fragments.rs` reassembles revisions. The public handle, which
//! also closes gaps, is in `crate::watch`.

pub(crate) mod cancel_reason;
pub(crate) mod delay;
pub(crate) mod feed;
mod fragments;
#[cfg(test)]
mod interruption_tests;
pub mod notice;
pub(crate) mod stream;

use keystead_proto::etcdserverpb::WatchCreateRequest;
use keystead_proto::etcdserverpb::watch_create_request::FilterType;
use tonic::Code;

use crate::types::error::{Error, Kind, Result};
use crate::types::key_range::KeyRange;
use crate::types::namespace::Namespace;

/// Default for `Watch::buffer_bytes`: room for a burst of tens of thousands of small events.
const BUFFER_BYTES: usize = 4 << 20;
/// Limit for the first key and the range end together. A server closes the stream when a message
/// exceeds its limit (2 MiB by default), which would interrupt every watch that shares the stream.
const MAX_KEY_BYTES: usize = 1 << 20;

/// Which keys to watch, and what to report.
///
/// ```
/// # use keystead_client::{KeyRange, OnGap, Watch};
/// let state_and_changes = Watch {
///     state_first: true,
///     on_gap: OnGap::diff(100_000),
///     ..Watch::new(KeyRange::prefix("config/"))
/// };
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs)]
pub struct Watch {
    /// The keys to watch.
    pub keys: KeyRange,
    /// The first revision to report; 0 reports only changes made after the watch was created.
    pub start_revision: i64,
    /// Begin with the current keys and values, as a [`Notice::Reset`](crate::Notice::Reset). They
    /// are read when the first notice is requested. `start_revision` must be 0.
    pub state_first: bool,
    /// Include each key's previous value in its event.
    pub prev_kv: bool,
    /// Do not report writes.
    pub no_put: bool,
    /// Do not report deletions.
    pub no_delete: bool,
    /// Report [`Notice::Progress`](crate::Notice::Progress): revisions up to which there are no
    /// further changes.
    pub progress: bool,
    /// Approximate limit for events that wait to be read, in bytes; 0 means 4 MiB. When the buffer
    /// is full the watch leaves its stream; once all its notices have been read, it continues where
    /// it stopped. A large revision that arrives in fragments may take half as much again.
    pub buffer_bytes: usize,
    /// What to do when part of the history is missing.
    pub on_gap: OnGap,
}

/// What a watch does when the next revision was compacted, or no longer exists because the cluster
/// was restored from a snapshot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum OnGap {
    /// Report the current state of all keys, then continue from there: see
    /// [`Notice::Reset`](crate::Notice::Reset).
    #[default]
    Reset,
    /// Remember the reported keys and report only the differences: see
    /// [`Notice::Diff`](crate::Notice::Diff). Requires `state_first`.
    Diff {
        /// The maximum number of keys to remember. With more keys the watch behaves as with
        /// `Reset`.
        most_keys: u32,
    },
    /// End with an error of kind `Compacted`, or `FutureRevision` after a restore.
    Fail,
}

impl OnGap {
    /// [`OnGap::Diff`] that remembers up to `max_keys` keys.
    pub const fn diff(max_keys: u32) -> OnGap {
        OnGap::Diff {
            most_keys: max_keys,
        }
    }
}

impl Watch {
    /// Watches every change of `keys` from now on.
    pub fn new(keys: KeyRange) -> Watch {
        Watch {
            keys,
            ..Watch::default()
        }
    }

    /// # Errors
    /// `InvalidArgument`: the options contradict each other. `TooLarge`: the keys' names exceed
    /// [`MAX_KEY_BYTES`].
    pub(crate) fn check(&self) -> Result<()> {
        if self.start_revision < 0 {
            return Err(Error::invalid(
                "a watch's start_revision must not be negative",
            ));
        }
        if self.keys.key.len() + self.keys.end.len() > MAX_KEY_BYTES {
            let message =
                format!("the first key and the end of a watch exceed {MAX_KEY_BYTES} bytes");
            return Err(Error::local(
                Kind::TooLarge,
                Code::ResourceExhausted,
                message,
            ));
        }
        if self.state_first && self.start_revision != 0 {
            return Err(Error::invalid(
                "a watch with state_first must have start_revision 0",
            ));
        }
        let incomplete = !self.state_first || self.no_put || self.no_delete;
        if incomplete && matches!(self.on_gap, OnGap::Diff { .. }) {
            return Err(Error::invalid(
                "a watch with OnGap::Diff needs state_first, and neither no_put nor no_delete",
            ));
        }
        Ok(())
    }

    pub(crate) fn request(&self, namespace: &Namespace) -> WatchCreateRequest {
        let keys = namespace.range(self.keys.clone());
        let filters = [
            (self.no_put, FilterType::Noput),
            (self.no_delete, FilterType::Nodelete),
        ];
        let filters = filters
            .into_iter()
            .filter_map(|(enabled, filter)| enabled.then_some(filter.into()));
        WatchCreateRequest {
            key: keys.key,
            range_end: keys.end,
            start_revision: self.start_revision,
            // Always requested: progress moves the start revision of a quiet watch ahead, so that
            // compaction does not overtake it.
            progress_notify: true,
            filters: filters.collect(),
            prev_kv: self.prev_kv,
            fragment: true,
            ..Default::default()
        }
    }

    pub(crate) fn buffer_bytes(&self) -> usize {
        match self.buffer_bytes {
            0 => BUFFER_BYTES,
            bytes => bytes,
        }
    }
}
