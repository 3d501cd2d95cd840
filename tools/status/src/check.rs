//! What must be known about each member before its cluster counts as healthy.

/// One item of a cluster's checklist.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Check {
    /// What is read.
    pub subject: Subject,
    /// The name of the member.
    pub member: String,
}

/// What is read from a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    /// Its leader, alarms and condition.
    Status,
    /// Its certificates, waiting writes and replication lag.
    Metrics,
    /// A hash of its data that is comparable with another member's.
    Data,
}

impl Subject {
    /// Its name in sentences.
    pub fn name(self) -> &'static str {
        match self {
            Subject::Status => "status",
            Subject::Metrics => "metrics",
            Subject::Data => "data",
        }
    }
}
