//! The formats of the replicated state: which records, fields and stored forms a release
//! understands.
//!
//! Formats are numbered, and each contains the earlier ones. A cluster moves to a newer format with
//! the first log entry that needs it, and consensus accepts such an entry only when every member
//! understands it.
//!
//! To add a kind of record or a field of a request, raise [`Format::NEWEST`] and return it from
//! [`Format::needed_to_apply`] for the records that have the addition, and for a `Follow` that
//! contains one.
//! A new stored form may be written once [`Reader::format`](crate::Reader::format) allows it.

use std::fmt;

use keystead_proto::internal::{LaterRecordKind, Record, RecordKind};

/// The number of a format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Format(u32);

impl Format {
    /// The format of a new cluster, and of members that do not say which they understand.
    pub const FIRST: Self = Self(1);
    /// Adds the record `Downgrade`.
    const DOWNGRADES: Self = Self(2);
    /// Adds the records `Follow`, `Copy` and `RoleChange`, and the tables of a standby.
    pub const REPLICATION: Self = Self(3);
    /// Adds the records `Timeline` and `RoleStep`, and the tables of the lineage and of ending
    /// leases.
    pub const TIMELINES: Self = Self(4);
    /// Adds the author of a record, the stamp of a row, and the record `RecordAuthors`.
    pub const AUTHORS: Self = Self(5);
    /// Adds the record `Recovery`.
    const RECOVERIES: Self = Self(6);
    /// Adds the record `SourceFacts`.
    const SOURCE_FACTS: Self = Self(7);
    /// The newest format that this release understands.
    pub const NEWEST: Self = Self::SOURCE_FACTS;

    /// The format with this number. An absent number, which reads as 0, stands for the first
    /// format.
    pub fn numbered(number: u32) -> Self {
        Self(number).max(Self::FIRST)
    }

    /// The format's number.
    pub fn number(self) -> u32 {
        self.0
    }

    /// The oldest format that has this record.
    pub fn needed_by(record: &Record) -> Self {
        match record.author {
            Some(_) => Self::needed_to_apply(record).max(Self::AUTHORS),
            None => Self::needed_to_apply(record),
        }
    }

    /// The oldest format that gives this record its outcome. A backup or a standby of that format
    /// drops the author. For the same reason, the authors inside a `Follow` need no format: the
    /// state stores them only if the cluster's allows it.
    pub fn needed_to_apply(record: &Record) -> Self {
        match record.kind() {
            RecordKind::Downgrade => Self::DOWNGRADES,
            RecordKind::Follow | RecordKind::Copy | RecordKind::RoleChange => Self::REPLICATION,
            RecordKind::Timeline | RecordKind::RoleStep => Self::TIMELINES,
            RecordKind::RecordAuthors => Self::AUTHORS,
            _ if record.kind == LaterRecordKind::Recovery as i32 => Self::RECOVERIES,
            _ if record.kind == LaterRecordKind::SourceFacts as i32 => Self::SOURCE_FACTS,
            _ => Self::FIRST,
        }
    }

    /// Whether the record may raise the format although a member was not reached. Roles change when
    /// machines fail, so they must not wait for one. If that member is too old, it applies nothing
    /// and exits until it is upgraded.
    pub fn may_pass_absent_members(record: &Record) -> bool {
        matches!(record.kind(), RecordKind::RoleChange | RecordKind::RoleStep)
            || record.kind == LaterRecordKind::SourceFacts as i32
    }
}

impl Default for Format {
    fn default() -> Self {
        Self::FIRST
    }
}

impl fmt::Display for Format {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(out)
    }
}

/// The cluster uses this format, which is newer than [`Format::NEWEST`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "this release is too old for the cluster: the cluster uses format {0}, and this release understands formats up to {newest}; \
     run a newer release",
    newest = Format::NEWEST
)]
pub struct NewerFormat(pub Format);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_record_needs_the_format_that_added_it() {
        for (kind, number, passes_absent) in [
            (RecordKind::Put.into(), 1, false),
            (RecordKind::Downgrade.into(), 2, false),
            (RecordKind::RoleChange.into(), 3, true),
            (RecordKind::Timeline.into(), 4, false),
            (RecordKind::RoleStep.into(), 4, true),
            (RecordKind::RecordAuthors.into(), 5, false),
            (LaterRecordKind::Recovery.into(), 6, false),
            (LaterRecordKind::SourceFacts.into(), 7, true),
        ] {
            let mut record = Record {
                kind,
                ..Record::default()
            };
            assert_eq!(Format::needed_by(&record).number(), number);
            assert_eq!(Format::may_pass_absent_members(&record), passes_absent);

            record.author = Some(Default::default());
            assert_eq!(Format::needed_by(&record).number(), number.max(5));
        }
    }
}
