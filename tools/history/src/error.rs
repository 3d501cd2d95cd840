//! The errors of this crate.

use std::io;

use jiff::Timestamp;
use keystead_backup::ChainId;

/// Why an operation failed. Only after [`Error::Interrupted`] and [`Error::Conflict`] may keys have
/// been changed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A call to the cluster failed.
    #[error(transparent)]
    Cluster(#[from] keystead_client::Error),
    /// A write failed.
    #[error("{cause}; at least {written} keys were changed, and the command is safe to repeat")]
    Interrupted {
        /// The keys that were written before.
        written: usize,
        /// The error of the call.
        cause: keystead_client::Error,
    },
    /// Another client has written a key since the plan read it.
    #[error("another client changed one of the keys meanwhile; {}, and the command is safe to repeat", changed(*written))]
    Conflict {
        /// The keys that earlier parts of a split plan have written.
        written: usize,
    },
    /// The writes exceed one request, and change an existing key.
    #[error(
        "the changes of {keys} keys do not fit into one revision ({cause}), so no key was changed; --split allows several revisions"
    )]
    TooLarge {
        /// The number of writes.
        keys: usize,
        /// The server's refusal.
        cause: keystead_client::Error,
    },
    /// One write alone exceeds a request.
    #[error("the value of {key:?} is too large ({cause}), so no key was changed")]
    ValueTooLarge {
        /// Its key.
        key: String,
        /// The server's refusal.
        cause: keystead_client::Error,
    },
    /// The store would be full before the last write.
    #[error(
        "the changes need {needed_bytes} bytes, but only {free_bytes} of the cluster's quota are free, so no key was changed"
    )]
    Quota {
        /// The size of the keys and values.
        needed_bytes: usize,
        /// The quota less the space in use.
        free_bytes: usize,
    },
    /// A prefix without its final slash matches a key that the user probably did not mean.
    #[error(
        "the prefix {prefix:?} also matches {key:?}; end it with a slash, or add --raw-prefix to include such keys"
    )]
    AmbiguousPrefix {
        /// The prefix.
        prefix: String,
        /// The first such key.
        key: String,
    },
    /// A prefix with a separator would replace one without.
    #[error(
        "the file's prefix {0:?} lacks the final slash that the new one has; add it in the file, or add --raw-prefix"
    )]
    UnevenPrefixes(String),
    /// The server sent what cannot be decoded.
    #[error("the server's response is malformed: {0}")]
    Malformed(#[from] prost::DecodeError),
    /// A watch of the history has not reached the present.
    #[error("the server has stopped sending its history")]
    Silent,
    /// The server has no History service.
    #[error("the server is etcd or an older Keystead, which stores no times and authors")]
    Unsupported,
    /// The cluster was upgraded, and still has an older format.
    #[error(
        "the cluster stores no times yet; run `keystead history --enable` to start recording them"
    )]
    Disabled,
    /// The history does not reach back to the time. It has the earliest time that it knows, if any.
    #[error("the cluster's history does not reach back to that time{}", begins(*.0))]
    TooEarly(Option<Timestamp>),
    /// The state that is needed was compacted.
    #[error("the state at revision {0} has been compacted")]
    Compacted(i64),
    /// The backup cannot give the state.
    #[error(transparent)]
    Backup(#[from] keystead_backup::Error),
    /// The state is that of a cluster with another id.
    #[error(
        "this state in the backup comes from another cluster; if this one was restored from that one, add --chain {0}"
    )]
    OtherCluster(ChainId),
    /// A file in JSON cannot be imported.
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    /// A file in YAML cannot be imported.
    #[error(transparent)]
    Yaml(#[from] keystead_yaml::Error),
    /// A file to import has a mistake.
    #[error("line {line}: {cause}")]
    Syntax {
        /// The line, counted from 1.
        line: usize,
        /// What is wrong.
        cause: String,
    },
    /// A file as a whole cannot be imported, or its format is unclear.
    #[error("{0}")]
    Unusable(String),
    /// A file has a key that lacks its prefix.
    #[error("the key {key:?} does not begin with the file's prefix {prefix:?}")]
    OutsidePrefix {
        /// The key, as the file has it.
        key: String,
        /// The prefix.
        prefix: String,
    },
    /// Pruning was requested, but no prefix limits which keys are deleted.
    #[error(
        "the file has no \"prefix\", so --prune would delete all other keys of the cluster; add --prefix, or \
         --prefix '' --raw-prefix for the whole store"
    )]
    NoPrefix,
    /// Pruning was requested for what may be the error message of a failed download.
    #[error("the input is not an export, and has no known extension, so --prune needs --format")]
    UnknownFormat,
    /// The stored items of a list are unknown, so some could remain beside the new ones.
    #[error(
        "a list or an empty value replaces all stored items, which needs permission on all keys that begin with its \
         name; grant it on the prefix: {0}"
    )]
    UnreadableList(keystead_client::Error),
    /// The export cannot be written.
    #[error(transparent)]
    Output(#[from] io::Error),
}

impl Error {
    pub(crate) fn syntax(line: usize, cause: impl Into<String>) -> Error {
        let cause = cause.into();
        Error::Syntax { line, cause }
    }

    /// Whether the cluster lacks a past state that a backup may have.
    pub fn needs_backup(&self) -> bool {
        use Error::*;
        matches!(self, Unsupported | Disabled | TooEarly(_) | Compacted(_))
    }
}

fn changed(keys: usize) -> String {
    match keys {
        0 => "no key was changed".to_owned(),
        _ => format!("{keys} keys were changed before"),
    }
}

fn begins(time: Option<Timestamp>) -> String {
    time.map_or_else(String::new, |time| {
        format!(": its times begin at {time:.3}")
    })
}
