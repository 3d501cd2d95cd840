//! The results of `standby`, which etcdctl does not have: lines and JSON.

use std::io::{self, Write};

use keystead_proto::internal::{Promotion, Role, Stage, Timeline};
use keystead_proto::replication::{
    AbortResponse, DemoteResponse, PromoteResponse, ResumeResponse, StatusResponse,
};
use serde_json::{Value, json};

/// Prints one fact a line, and leaves out those that are not known.
pub(super) fn status_lines(out: &mut impl Write, status: &StatusResponse) -> io::Result<()> {
    writeln!(out, "Role: {}", role(status))?;
    writeln!(out, "Revision: {}", status.revision)?;
    if !status.source.is_empty() {
        writeln!(out, "Source: {}", status.source.join(","))?;
    }
    if status.source_revision != 0 {
        writeln!(out, "Source revision: {}", status.source_revision)?;
    }
    if let Some(lag_ms) = status.lag_ms {
        writeln!(out, "Lag: {:.1}s", lag_ms as f64 / 1000.0)?;
    }
    if let Some(timeline) = &status.timeline {
        write!(out, "Timeline: {}", id(timeline.id))?;
        if let Some(parent) = timeline.ancestors.first() {
            write!(out, ", after revision {}", parent.last_revision)?;
            if parent.id != 0 {
                write!(out, " of {}", id(parent.id))?;
            }
        }
        writeln!(out)?;
    }
    if let Some(promotion) = &status.promotion {
        writeln!(out, "Promotion: {}", stage(promotion))?;
    }
    if let Some(successor) = status
        .successor
        .as_ref()
        .filter(|it| it.stage() != Stage::Aborted)
    {
        let urls = successor.client_urls.join(",");
        writeln!(out, "Successor: {urls} ({})", stage(successor))?;
    }
    if !status.problem.is_empty() {
        writeln!(out, "Problem: {}", status.problem)?;
    }
    Ok(())
}

pub(super) fn status_json(status: &StatusResponse) -> String {
    let object = json!({
        "role": role(status),
        "revision": status.revision,
        "source": status.source,
        "source_revision": (status.source_revision != 0).then_some(status.source_revision),
        "lag_ms": status.lag_ms,
        "problem": (!status.problem.is_empty()).then_some(&status.problem),
        "timeline": status.timeline.as_ref().map(timeline_json),
        "promotion": status.promotion.as_ref().map(|it| json!({ "id": id(it.id), "stage": stage(it) })),
        "successor": status.successor.as_ref().map(successor_json),
        "held": status.held,
        "two_primaries": status.two_primaries,
    });
    object.to_string()
}

fn timeline_json(timeline: &Timeline) -> Value {
    let parent = timeline.ancestors.first();
    json!({
        "history": id(timeline.history),
        "id": id(timeline.id),
        "parent": parent.filter(|it| it.id != 0).map(|it| id(it.id)),
        "branch_revision": parent.map(|it| it.last_revision),
    })
}

fn successor_json(successor: &Promotion) -> Value {
    json!({
        "id": id(successor.id),
        "stage": stage(successor),
        "client_urls": successor.client_urls,
    })
}

fn id(id: u64) -> String {
    format!("{id:016x}")
}

fn stage(promotion: &Promotion) -> String {
    promotion.stage().as_str_name().to_lowercase()
}

fn role(status: &StatusResponse) -> &'static str {
    match Role::try_from(status.role) {
        Ok(Role::Primary) => "primary",
        Ok(Role::Standby) => "standby",
        Ok(Role::Loading) => "loading",
        Ok(Role::Demoted) => "demoted",
        Err(_) => "unknown",
    }
}

pub(super) fn promoted_lines(out: &mut impl Write, promoted: &PromoteResponse) -> io::Result<()> {
    let (last, revision) = (promoted.source_revision, promoted.revision);
    write!(out, "The cluster is primary at revision {revision}")?;
    if last != 0 && last != revision {
        write!(out, "; the last one from its source was {last}")?;
    }
    writeln!(out)?;
    if promoted.source_alarmed {
        let advice = "it refuses writes, but its reads and watches are out of date";
        writeln!(out, "Stop etcd now: {advice}")?;
    }
    Ok(())
}

pub(super) fn promoted_json(promoted: &PromoteResponse) -> String {
    let object = json!({
        "revision": promoted.revision,
        "source_revision": promoted.source_revision,
        "source_alarmed": promoted.source_alarmed,
        "warnings": promoted.warnings,
    });
    object.to_string()
}

pub(super) fn demoted_line(out: &mut impl Write, demoted: &DemoteResponse) -> io::Result<()> {
    writeln!(
        out,
        "The cluster is demoted at revision {}",
        demoted.revision
    )
}

pub(super) fn demoted_json(demoted: &DemoteResponse) -> String {
    json!({ "revision": demoted.revision }).to_string()
}

pub(super) fn aborted_line(out: &mut impl Write, aborted: &AbortResponse) -> io::Result<()> {
    match aborted.aborted {
        true => writeln!(out, "The promotion is aborted"),
        false => writeln!(out, "No promotion is under way"),
    }
}

pub(super) fn aborted_json(aborted: &AbortResponse) -> String {
    json!({ "aborted": aborted.aborted, "warnings": aborted.warnings }).to_string()
}

pub(super) fn resumed_line(out: &mut impl Write, resumed: &ResumeResponse) -> io::Result<()> {
    match resumed.resumed {
        true => writeln!(out, "The cluster resumes"),
        false => writeln!(out, "The cluster is neither held nor superseded"),
    }
}

pub(super) fn resumed_json(resumed: &ResumeResponse) -> String {
    json!({ "resumed": resumed.resumed }).to_string()
}
