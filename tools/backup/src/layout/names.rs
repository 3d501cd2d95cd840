//! The names of a backup's objects. They say enough to plan a restore from a listing alone.

use std::fmt;
use std::str::FromStr;

use crate::time::{RunTime, Time};

/// Identifies an unbroken sequence of changes in a backup. It is random, and prints as eight
/// hexadecimal digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ChainId(pub(crate) u32);

impl fmt::Display for ChainId {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:08x}", self.0)
    }
}

impl FromStr for ChainId {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<ChainId, Self::Err> {
        let id = u32::from_str_radix(text, 16).ok().map(ChainId);
        let id = id.filter(|id| id.to_string() == text);
        id.ok_or("a chain's id has eight hexadecimal digits, as `keystead backup list` prints them")
    }
}

/// The directory of a chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ChainDir {
    pub cluster: u64,
    pub chain: ChainId,
}

impl ChainDir {
    pub(crate) fn heads(self) -> String {
        format!("{self}/heads")
    }

    /// Format 1 has a single head, without a run time in its name.
    pub(crate) fn head(self, written: RunTime) -> String {
        match written {
            RunTime(0) => format!("{self}/head"),
            RunTime(millis) => format!("{self}/heads/{millis:015}"),
        }
    }

    pub(crate) fn changes(self) -> String {
        format!("{self}/changes")
    }

    pub(crate) fn snapshots(self) -> String {
        format!("{self}/snapshots")
    }

    pub(crate) fn chunk(self, chunk: &Chunk) -> String {
        format!("{self}/changes/{chunk}")
    }

    pub(crate) fn snapshot(self, snapshot: &Snapshot, role: Role) -> String {
        let name = format!("{self}/snapshots/{snapshot}");
        match role {
            Role::Part(number) => format!("{name}.{number}"),
            Role::Stored(RunTime(0)) => format!("{name}.stored"),
            Role::Stored(RunTime(millis)) => format!("{name}.stored{millis}"),
            Role::Oldest => format!("{name}.oldest"),
        }
    }
}

impl fmt::Display for ChainDir {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:016x}/{}", self.cluster, self.chain)
    }
}

/// A position in a chain: `log00000000000000000123-rev45-20260102T030405.678Z`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Mark {
    /// Whether the position is a revision, as for etcd, and not a log index.
    pub by_revision: bool,
    pub position: u64,
    /// The newest revision that is known to be before this position. While the backup agent catches
    /// up, there may be later ones.
    pub revision: i64,
    /// All changes before this position were made at or before this time.
    pub time: Time,
}

/// Orders the marks of a chain.
pub(crate) type Order = (u64, Time);

impl Mark {
    /// Leases and compactions change no revision, so the time orders the marks at the same one.
    /// Within a chain it is a counter that never goes back, whatever the clock does.
    pub(crate) fn order(&self) -> Order {
        match self.by_revision {
            true => (self.position, self.time),
            false => (self.position, Time::default()),
        }
    }

    pub(crate) fn parse(text: &str) -> Option<Mark> {
        let (position, rest) = text.split_once("-rev")?;
        let (revision, time) = rest.split_once('-')?;
        let (by_revision, position) = match position.split_at_checked(3)? {
            ("log", position) => (false, position),
            ("rev", position) => (true, position),
            _ => return None,
        };
        Some(Mark {
            by_revision,
            position: position.parse().ok()?,
            revision: revision.parse().ok()?,
            time: Time::from_name(time)?,
        })
    }
}

impl fmt::Display for Mark {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = if self.by_revision { "rev" } else { "log" };
        let (position, revision, time) = (self.position, self.revision, self.time.in_name());
        write!(out, "{kind}{position:020}-rev{revision}-{time}")
    }
}

/// The changes between two marks. The name begins with the end, so that a listing can skip to the
/// chunks after a mark.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Chunk {
    pub after: Mark,
    pub end: Mark,
}

impl Chunk {
    pub(crate) fn parse(name: &str) -> Option<Chunk> {
        let (end, after) = name.split_once("_after_")?;
        let (after, end) = (Mark::parse(after)?, Mark::parse(end)?);
        (after.order() < end.order()).then_some(Chunk { after, end })
    }

    /// Whether it has the changes that directly follow `mark`.
    pub(crate) fn continues(&self, mark: &Mark) -> bool {
        (self.after.order()..self.end.order()).contains(&mark.order())
    }
}

impl fmt::Display for Chunk {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}_after_{}", self.end, self.after)
    }
}

/// A snapshot file, which is stored in parts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Snapshot {
    /// The snapshot's position. The time is from before the request, so the file may have slightly
    /// later changes.
    pub mark: Mark,
    /// A time at which the file had arrived.
    pub received: Time,
    pub parts: u32,
}

/// The kinds of object that belong to a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// A part of the file, counted from 1.
    Part(u32),
    /// Distinguishes a missing part from an interrupted upload, and records when the upload
    /// finished.
    Stored(RunTime),
    /// Distinguishes objects that the retention policy removed from objects that were lost.
    Oldest,
}

impl Snapshot {
    pub(crate) fn parse(name: &str) -> Option<(Snapshot, Role)> {
        let (name, role) = name.rsplit_once('.')?;
        let (mark, rest) = name.split_once("_until_")?;
        let (received, parts) = rest.split_once("_parts")?;
        let snapshot = Snapshot {
            mark: Mark::parse(mark)?,
            received: Time::from_name(received)?,
            parts: parts.parse().ok()?,
        };
        let role = match role.strip_prefix("stored") {
            Some("") => Role::Stored(RunTime(0)),
            Some(millis) => Role::Stored(RunTime(millis.parse().ok()?)),
            None if role == "oldest" => Role::Oldest,
            None => Role::Part(role.parse().ok()?),
        };
        Some((snapshot, role))
    }
}

impl fmt::Display for Snapshot {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let received = self.received.in_name();
        write!(out, "{}_until_{received}_parts{}", self.mark, self.parts)
    }
}
