//! The errors of this crate.

use std::io;

use chrono::{DateTime, SecondsFormat, Utc};
use keystead_backup::ChainId;

/// Why an operation failed. Only after [`Error::Interrupted`] may keys have been changed.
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
    /// The server sent what cannot be decoded.
    #[error("the server's answer is malformed: {0}")]
    Malformed(#[from] prost::DecodeError),
    /// A watch of the history has not reached the present.
    #[error("the server has stopped sending its history")]
    Silent,
    /// The server has no History service.
    #[error("the server is etcd or an older Keystead, which stores no times and authors")]
    Unsupported,
    /// The cluster was upgraded, and still has an older format.
    #[error("the cluster stores no times yet; `keystead history --enable` makes it begin")]
    Disabled,
    /// The history does not reach back to the time. It has the earliest time that it knows, if any.
    #[error("the cluster's history does not reach back to that time{}", begins(*.0))]
    TooEarly(Option<DateTime<Utc>>),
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
    /// A file is not one that can be imported.
    #[error("{0}")]
    File(#[from] serde_json::Error),
    /// A file has a key that lacks its prefix.
    #[error("the key {key:?} does not begin with the file's prefix {prefix:?}")]
    OutsidePrefix {
        /// The key, as the file has it.
        key: String,
        /// The prefix.
        prefix: String,
    },
    /// Other keys must be deleted, and nothing says where.
    #[error("the file has no \"prefix\", so --prune would delete all other keys of the cluster")]
    NoPrefix,
    /// The export cannot be written.
    #[error(transparent)]
    Output(#[from] io::Error),
}

impl Error {
    /// Whether the cluster lacks a past state that a backup may have.
    pub fn needs_backup(&self) -> bool {
        use Error::*;
        matches!(self, Unsupported | Disabled | TooEarly(_) | Compacted(_))
    }
}

fn begins(time: Option<DateTime<Utc>>) -> String {
    let time = time.map(|it| it.to_rfc3339_opts(SecondsFormat::Millis, true));
    time.map_or_else(String::new, |time| format!(": its times begin at {time}"))
}
