//! The results of `standby`, which etcdctl does not have: lines and JSON.

use std::io::{self, Write};

use keystead_proto::internal::Role;
use keystead_proto::replication::{DemoteResponse, PromoteResponse, StatusResponse};
use serde_json::json;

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
    });
    object.to_string()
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
