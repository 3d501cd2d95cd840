//! What must be known about each member before its cluster counts as healthy, and the sentences
//! about what is not.

use keystead_checklist::Gap;

use crate::cluster::Cluster;
use crate::finding::{Finding, Severity};
use crate::formatting::{distinct, list};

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

/// The findings about the items that are unknown. Each failed item has a finding of its own.
pub(crate) fn unknown(gaps: &[Gap<'_, Check>]) -> Vec<Finding> {
    let unknown = gaps.iter().filter(|gap| !gap.is_failure);
    let finding = |(items, cause)| {
        let sentence = format!("The {items} could not be checked.");
        Finding::new(Severity::Neutral, sentence).advise(format!("Cause: {cause}."))
    };
    let groups = grouped(unknown.map(|gap| (gap.item, gap.cause)));
    groups.into_iter().map(finding).collect()
}

/// The finding if every item is excused, as when the only endpoint is a member that was removed.
pub(crate) fn none() -> Finding {
    Finding::new(Severity::Neutral, "No member could be checked.")
        .advise("Specify the endpoint of a member.")
}

impl Cluster {
    /// What was not checked for a harmless cause, as in "the data of m1 and m2: that needs the role
    /// root".
    pub fn unchecked(&self) -> Vec<String> {
        let groups = grouped(self.checklist.excused()).into_iter();
        groups
            .map(|(items, cause)| format!("the {items}: {cause}"))
            .collect()
    }
}

/// Each cause with its items, as in "data of m1 and m2".
fn grouped<'a>(items: impl Iterator<Item = (&'a Check, &'a str)>) -> Vec<(String, &'a str)> {
    let items = Vec::from_iter(items);
    let key = |(check, cause): &(&Check, &'a str)| (check.subject, *cause);
    let group = |(subject, cause): (Subject, &'a str)| {
        let members = items.iter().filter(|it| key(it) == (subject, cause));
        let names = list(members.map(|(check, _)| &check.member));
        (format!("{} of {names}", subject.name()), cause)
    };
    let keys = distinct(items.iter().map(key));
    keys.into_iter().map(group).collect()
}
