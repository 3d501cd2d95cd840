//! The small objects that describe a chain. They have no keys or values, and are not encrypted.

use std::time::Duration;

use keystead_proto::internal::{Cursor, Timeline};
use prost::Message;

use super::frame::{self, damaged};
use super::names::{ChainDir, Mark};
use crate::error::{Error, Problem};
use crate::storage::Storage;
use crate::time::{RunTime, Time};

/// How often the heads are listed. An agent of a release before 0.5.0 removes its last head as soon
/// as it has written the next one.
const LISTINGS: usize = 3;

/// The end of a chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Head {
    pub mark: Mark,
    /// Where the feed continues.
    pub cursor: Cursor,
    /// The last time at which the source was seen without later changes.
    pub current: Time,
}

impl Head {
    /// The chain's latest time.
    pub(crate) fn time(&self) -> Time {
        self.mark.time.max(self.current)
    }
}

/// The content of an object in `heads/`.
pub(crate) struct HeadObject {
    pub head: Head,
    pub label: Label,
    /// When the next one follows at the latest, if its agent is idle and has slowed down.
    pub idle_interval: Option<Duration>,
    /// Whether its agent has continued to record the chain.
    pub is_running: bool,
}

/// The metadata that orders a chain and identifies its source. All fields are 0 in format 1.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Label {
    /// Higher than the generation of every chain that existed when this one began.
    #[prost(uint64, tag = "1")]
    pub generation: u64,
    /// The next chain inherits this number, or gets another if its source was found to have another
    /// history.
    #[prost(fixed64, tag = "2")]
    pub history: u64,
    /// Absent if the source has none.
    #[prost(message, optional, tag = "3")]
    pub timeline: Option<Timeline>,
    /// The checksum of the keys to which the chain is encrypted. 0 if it is not.
    #[prost(fixed32, tag = "4")]
    pub recipients: u32,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct StoredHead {
    #[prost(string, tag = "1")]
    mark: String,
    #[prost(message, required, tag = "2")]
    cursor: Cursor,
    #[prost(int64, tag = "3")]
    current_ms: i64,
    #[prost(message, optional, tag = "4")]
    label: Option<Label>,
    #[prost(uint64, optional, tag = "5")]
    idle_interval_secs: Option<u64>,
    #[prost(bool, tag = "6")]
    is_running: bool,
}

impl StoredHead {
    pub(super) fn new(head: &Head) -> StoredHead {
        StoredHead {
            mark: head.mark.to_string(),
            cursor: head.cursor,
            current_ms: head.current.0,
            label: None,
            idle_interval_secs: None,
            is_running: false,
        }
    }

    /// `name` is the object that has it.
    pub(super) fn head(&self, name: &str) -> Result<Head, Error> {
        Ok(Head {
            mark: Mark::parse(&self.mark).ok_or_else(|| damaged(name, "its mark is malformed"))?,
            cursor: self.cursor,
            current: Time(self.current_ms),
        })
    }
}

pub(crate) async fn write_head(
    storage: &Storage,
    name: &str,
    object: &HeadObject,
) -> Result<u64, Error> {
    let stored = StoredHead {
        label: Some(object.label.clone()),
        idle_interval_secs: object.idle_interval.map(|it| it.as_secs()),
        is_running: object.is_running,
        ..StoredHead::new(&object.head)
    };
    frame::write(storage, name, &stored.encode_to_vec()).await
}

/// When the chain's heads were written, and the last one.
///
/// # Errors
/// [`Error::Storage`] and [`Problem::Newer`].
pub(crate) async fn read_heads(
    storage: &Storage,
    dir: ChainDir,
) -> Result<(Vec<RunTime>, Result<HeadObject, Problem>), Error> {
    for _ in 0..LISTINGS {
        let mut heads = Vec::new();
        let add = |name: &str, _| heads.extend(name.parse().map(RunTime));
        storage.list(&dir.heads(), None, add).await?;
        heads.sort();
        if heads.is_empty() {
            heads.push(RunTime(0));
        }
        match read_head(storage, &dir.head(heads[heads.len() - 1])).await {
            Ok(last) => return Ok((heads, Ok(last))),
            Err(Error::Problem(Problem::Missing(_))) => {}
            Err(Error::Problem(damage @ Problem::Damaged { .. })) => {
                return Ok((heads, Err(damage)));
            }
            Err(error) => return Err(error),
        }
    }
    Ok((Vec::new(), Err(Problem::Missing(dir.heads()))))
}

pub(super) async fn read_head(storage: &Storage, name: &str) -> Result<HeadObject, Error> {
    let (_, content) = frame::read(storage, name).await?;
    let stored = StoredHead::decode(content).map_err(|error| damaged(name, error))?;
    Ok(HeadObject {
        head: stored.head(name)?,
        label: stored.label.unwrap_or_default(),
        idle_interval: stored.idle_interval_secs.map(Duration::from_secs),
        is_running: stored.is_running,
    })
}

/// Writes a snapshot's `.stored` or `.oldest` marker.
pub(crate) async fn write_marker(
    storage: &Storage,
    name: &str,
    label: &Label,
) -> Result<u64, Error> {
    frame::write(storage, name, &label.encode_to_vec()).await
}

pub(super) async fn read_label(storage: &Storage, marker: &str) -> Result<Label, Error> {
    let (_, content) = frame::read(storage, marker).await?;
    Label::decode(content).map_err(|error| damaged(marker, error))
}
