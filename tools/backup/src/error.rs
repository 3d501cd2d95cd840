//! Why a command fails, and what may be wrong with a backup.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;
use std::{io, iter};

use hyper::StatusCode;
use keystead_feed::{FeedError, NoPrimary};

/// Why a backup cannot be written, listed or restored.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The URL names no supported storage.
    #[error(
        "{0} is not a valid backup location: specify a directory, file:///DIRECTORY, s3://BUCKET/PREFIX, \
         az://CONTAINER/PREFIX or gs://BUCKET/PREFIX"
    )]
    Url(String),
    /// An environment variable that configures a bucket is invalid.
    #[error("{variable} cannot be used: {reason}")]
    Setting {
        /// Its name.
        variable: String,
        /// What is wrong with its value.
        reason: String,
    },
    /// The environment has no credentials for the bucket.
    #[error(
        "there are no credentials for {service}: set {variables}, or add --instance-credentials to use those of this \
         virtual machine"
    )]
    NoCredentials {
        /// The kind of bucket.
        service: &'static str,
        /// The usual variables.
        variables: &'static str,
    },
    /// The public keys cannot be used together.
    #[error("the recipients cannot be used: {0}")]
    Recipients(String),
    /// A file with private keys cannot be read.
    #[error("the identity file {0} cannot be used: {1}")]
    Identity(PathBuf, io::Error),
    /// No private key fits an object.
    #[error(
        "{0} is encrypted: use --identity to specify a file with the private key of one of its recipients"
    )]
    NoIdentity(String),
    /// A backup agent without recipients would add unencrypted data to an encrypted backup.
    #[error("{0} is encrypted: specify --encrypt-to, or use another directory or prefix")]
    Encrypted(String),
    /// The backup's directory is missing or cannot be created.
    #[error("the directory {0} cannot be used: {1}")]
    Directory(PathBuf, io::Error),
    /// A request to the storage failed.
    #[error("the storage failed: {0}")]
    Storage(#[source] object_store::Error),
    /// The storage kept asking for a lower rate of requests.
    #[error(transparent)]
    Throttled(Throttled),
    /// The storage has the backup of another cluster.
    #[error(
        "{url} has the backup of cluster {found:x}, and the endpoints belong to cluster {cluster:x}, which does not descend \
         from it: give each cluster its own directory or prefix"
    )]
    OtherCluster {
        /// The storage.
        url: String,
        /// The cluster of the backup.
        found: u64,
        /// The cluster of the endpoints.
        cluster: u64,
    },
    /// Another backup agent is storing a history there that the cluster does not continue, or it
    /// has other recipients.
    #[error(
        "another backup agent writes to {0}, for another cluster with the same id or with other recipients: stop it, or \
         give each its own directory or prefix"
    )]
    OtherRecorder(String),
    /// Objects of the newest chain have disappeared.
    #[error("objects in {0} have disappeared, so a new snapshot is needed")]
    Vanished(String),
    /// The endpoints belong only to standbys, and to former primaries after a switchover.
    #[error(
        "{0}; list the members of the primary and of its standbys in --endpoints, or use a profile of `keystead cert user`"
    )]
    NoPrimary(NoPrimary),
    /// The cluster refuses the client.
    #[error("the cluster cannot be read: {0}")]
    Cluster(#[from] keystead_client::Error),
    /// A snapshot or changes cannot be read from the cluster.
    #[error("the cluster cannot be read: {0}")]
    Feed(#[from] FeedError),
    /// The address for metrics cannot be used.
    #[error("cannot listen on {0}: {1}")]
    Listen(SocketAddr, io::Error),
    /// The backup agent could not read the source's last changes. The text is the cause.
    #[error("the backup may lack the last changes, because they could not be read: {0}")]
    Unread(String),
    /// The backup agent was stopped before it could store everything that it had read.
    #[error("stopped before the last changes were stored")]
    Unfinished,
    /// A temporary file cannot be written.
    #[error("the temporary directory cannot be used; set TMPDIR to choose another: {0}")]
    Temporary(io::Error),
    /// The restored snapshot cannot be written.
    #[error("{0} cannot be written: {1}")]
    Output(PathBuf, io::Error),
    /// The storage has no backup.
    #[error("{0} has no backup")]
    Empty(String),
    /// The backup does not have the wanted state.
    #[error("{wanted} cannot be restored: {reason}")]
    Unavailable {
        /// The state, such as `revision 7`.
        wanted: String,
        /// What the backup has instead.
        reason: String,
    },
    /// A chunk is missing or cannot be used.
    #[error(transparent)]
    Problem(#[from] Problem),
}

/// Something in a backup that is missing or cannot be used. Names are relative to the backup's URL.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Problem {
    /// An object does not exist.
    #[error("{0} is missing")]
    Missing(String),
    /// No chunk has these changes.
    #[error(
        "the changes between revisions {after} and {last} are missing: expected the backup object {name}, or several chunks in its place"
    )]
    MissingChanges {
        /// The name of one chunk with all of them.
        name: String,
        /// The revision before them.
        after: i64,
        /// The revision after them.
        last: i64,
    },
    /// A chain has changes, but no snapshot before them.
    #[error("the first snapshot in {0}/snapshots is missing")]
    MissingSnapshot(String),
    /// A chain has only changes: no head, and no complete snapshot.
    #[error(
        "{name} has changes up to revision {last}, but no snapshot to apply them to: the backup is an incomplete copy, \
         or its agent has not stored that snapshot yet"
    )]
    IncompleteChain {
        /// The chain's directory.
        name: String,
        /// Its last revision.
        last: i64,
    },
    /// The generations of two chains show that another one was between them.
    #[error("a whole chain is missing between {after} and {before}")]
    MissingChain {
        /// The directory of the earlier chain.
        after: String,
        /// That of the later one.
        before: String,
    },
    /// An object's bytes have changed.
    #[error("{name} is damaged: {reason}")]
    Damaged {
        /// The object.
        name: String,
        /// What is wrong with it.
        reason: String,
    },
    /// A newer release has written an object.
    #[error("{name} needs a newer release: {reason}")]
    Newer {
        /// The object.
        name: String,
        /// Its format and this release's.
        reason: String,
    },
    /// An object is intact, but the changes up to it do not reproduce the source's state.
    #[error("{name} is inconsistent with the changes before it: {reason}")]
    Diverged {
        /// The object.
        name: String,
        /// What differs.
        reason: String,
    },
}

/// A request that the storage has throttled in every attempt.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error(
    "the storage is throttling requests or is unavailable: it responded with {status} for {} s. This does not mean that \
     the backup is damaged; try again later",
    waited.as_secs()
)]
pub struct Throttled {
    pub(crate) status: StatusCode,
    pub(crate) waited: Duration,
}

impl From<object_store::Error> for Error {
    fn from(error: object_store::Error) -> Error {
        let first: &dyn std::error::Error = &error;
        let mut causes = iter::successors(Some(first), |it| it.source());
        let throttled = causes.find_map(|it| it.downcast_ref().copied());
        throttled.map_or(Error::Storage(error), Error::Throttled)
    }
}

impl Error {
    pub(crate) fn unread_in_time() -> Error {
        Error::Unread("the cluster or the storage did not respond in time".to_owned())
    }

    /// Returns the problem if an object is missing or unusable, so that the reader can try another.
    /// Other errors stay errors.
    pub(crate) fn into_problem(self) -> Result<Problem, Error> {
        match self {
            Error::Problem(problem) => Ok(problem),
            other => Err(other),
        }
    }
}
