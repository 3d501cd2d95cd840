//! The sentences about the items of a cluster's checklist that are not confirmed.

use keystead_checklist::Gap;

use crate::check::{Check, Subject};
use crate::cluster::Cluster;
use crate::finding::{Finding, Severity};
use crate::formatting::{distinct, list};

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
