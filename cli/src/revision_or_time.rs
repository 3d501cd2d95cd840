//! An argument that specifies a point in the history: a revision, or a time that the cluster
//! resolves to a revision.

use std::str::FromStr;

use jiff::{SignedDuration, Timestamp};
use keystead_client::Client;
use keystead_history::{Error, revision_at};

use crate::command_error::{CommandError, Exit, Result};
use crate::timestamp;

/// A time may be this far ahead, because clocks differ. A later one is a mistake, such as
/// yesterday's 23:50 without its date.
const CLOCK_TOLERANCE: SignedDuration = SignedDuration::from_mins(1);

/// A revision or a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RevisionOrTime {
    /// A plain number.
    Revision(i64),
    /// Anything that [`timestamp::parse`] takes.
    Time(Timestamp),
}

impl FromStr for RevisionOrTime {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if let Ok(revision) = text.trim().parse() {
            return Ok(Self::Revision(revision));
        }
        let time = timestamp::parse(text)?.time;
        if time > Timestamp::now() + CLOCK_TOLERANCE {
            let time = time.strftime("%F %T%.f UTC");
            return Err(format!("{time} is in the future"));
        }
        Ok(Self::Time(time))
    }
}

impl RevisionOrTime {
    /// Returns the revision. A time resolves to the last revision created at or before it.
    ///
    /// # Errors
    /// The cluster cannot be reached, or does not know the time.
    pub async fn last(self, client: &Client, serializable: bool) -> Result<i64> {
        match self {
            Self::Revision(revision) => Ok(revision),
            Self::Time(time) => Ok(revision_at(client, time, serializable).await?),
        }
    }

    /// Returns the revision. A time resolves to the first revision created at or after it.
    ///
    /// # Errors
    /// As [`last`](Self::last).
    pub async fn first(self, client: &Client, serializable: bool) -> Result<i64> {
        match self {
            Self::Revision(revision) => Ok(revision),
            Self::Time(time) => {
                let before = Self::Time(time - SignedDuration::from_millis(1));
                Ok(before.last(client, serializable).await? + 1)
            }
        }
    }

    /// Returns the revision, for callers that cannot ask a cluster to resolve a time.
    ///
    /// # Errors
    /// The argument is a time.
    pub fn revision(self) -> Result<i64> {
        match self {
            Self::Revision(revision) => Ok(revision),
            Self::Time(_) => Err(CommandError::arguments(
                "a time is not allowed here: give a revision",
            )),
        }
    }
}

impl From<Error> for CommandError {
    fn from(error: Error) -> CommandError {
        match error {
            Error::Cluster(error) => error.into(),
            Error::Backup(error) => error.into(),
            Error::Output(error) => error.into(),
            Error::Interrupted { written, cause } => {
                CommandError::from(cause).map_message(|cause| match written {
                    0 => format!("{cause}; the command is safe to repeat"),
                    _ => format!("{cause}; {written} keys were changed before, and the command is safe to repeat"),
                })
            }
            _ => CommandError::new(Exit::Error, error.to_string()),
        }
    }
}
