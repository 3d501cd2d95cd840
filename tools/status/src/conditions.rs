//! The findings about the condition that each member reports, as in the web UI's
//! `model/conditions.js`.

use crate::cluster::{Cluster, Member};
use crate::finding::Finding;
use crate::finding::Severity::{Bad, Warning};
use crate::formatting::{list, number};
use crate::status::Status;

const REPLACE: &str =
    "Check its disk, and replace the member with one that has an empty directory.";

pub(crate) fn withdrawal(Member { name, status, .. }: &Member) -> Option<Finding> {
    let status = status.as_ref()?;
    let (cause, advice) = match status.withdrawn.as_deref()? {
        "NOSPACE" => (
            "its disk is full",
            free_space(status)
                + " The member then catches up by itself; the others serve meanwhile.",
        ),
        "CORRUPT" => (
            "its store is damaged",
            format!("{REPLACE} The others serve meanwhile."),
        ),
        "SUSPECT" => (
            "it is verifying its store after a crash",
            "It returns by itself if the store is intact; the others serve meanwhile.".to_owned(),
        ),
        _ => (
            "it cannot keep up with the cluster",
            "It returns by itself when it has caught up; the others serve meanwhile.".to_owned(),
        ),
    };
    Some(Finding::new(Bad, format!("{name} is out of service, because {cause}.")).advise(advice))
}

/// These come early, because a member whose disk hangs may also know no leader.
pub(crate) fn disks(cluster: &Cluster) -> impl Iterator<Item = Finding> {
    cluster.members.iter().filter_map(|member| {
        let disks = &member.status.as_ref()?.stalled_disks;
        let (name, parts) = (&member.name, list(disks));
        let sentence =
            format!("The disk of {name} hangs or is very slow, so its {parts} cannot be written.");
        let advice = "Check the disk. The member is not ready until the disk recovers; if it does not, replace the member.";
        (!disks.is_empty()).then(|| Finding::new(Bad, sentence).advise(advice))
    })
}

/// The condition of a member that still serves what it can.
pub(crate) fn in_service(Member { name, status, .. }: &Member) -> Option<Finding> {
    let status = status.as_ref().filter(|it| it.withdrawn.is_none())?;
    Some(match status.condition.as_deref()? {
        "full" => {
            Finding::new(Bad, format!("The disk of {name} is full.")).advise(free_space(status))
        }
        "damaged" => Finding::new(Bad, format!("The store of {name} is damaged.")).advise(REPLACE),
        "suspect" => Finding::new(
            Warning,
            format!("{name} is verifying its store after a crash."),
        )
        .advise("Check its disk. The member reports it if the store is damaged."),
        "stopping" => Finding::new(Warning, format!("{name} is stopping."))
            .advise("Let it return before you stop another member."),
        _ => return None,
    })
}

/// A scrub that does not succeed, unless it has already found the member damaged.
pub(crate) fn scrub(member: &Member) -> Option<Finding> {
    let (name, status) = (&member.name, member.status.as_ref()?);
    let is_set = |metric| member.metrics.as_ref().and_then(|it| it.value(metric)) == Some(1.0);
    if status.condition.as_deref() == Some("damaged") {
        None
    } else if is_set("keystead_scrub_failing") {
        let advice =
            "Check its disk; its log has the error. A read error that lasts counts as damage.";
        Some(
            Finding::new(Bad, format!("The scrub of {name} cannot read its store.")).advise(advice),
        )
    } else if is_set("keystead_scrub_overdue") {
        let advice = "It scrubs its store now. If this lasts, check its disk and its CPU.";
        Some(Finding::new(Warning, format!("The scrub of {name} is overdue.")).advise(advice))
    } else {
        None
    }
}

fn free_space(status: &Status) -> String {
    match status.missing_bytes {
        Some(bytes) => format!(
            "Free another {} MB on that disk.",
            number(bytes.div_ceil(1_000_000))
        ),
        None => "Free space or inodes on that disk.".to_owned(),
    }
}
