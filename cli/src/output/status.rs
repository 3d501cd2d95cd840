//! The result of `status`, which etcdctl does not have: lines and JSON.

use std::io::{self, Write};

use anstyle::AnsiColor;
use keystead_status::{Cluster, Finding, Member, Reachability, Report, Severity, percent};
use serde_json::{Value, json};
use unicode_width::UnicodeWidthStr;

use super::Printer;
use super::coordination::text;
use crate::go_format::size;
use crate::terminal::Output;

const COLUMNS: [&str; 8] = [
    "MEMBER", "ID", "STATE", "ROLE", "VERSION", "LAG", "SIZE", "ADDRESS",
];

/// Stands for what a member has not told.
const UNKNOWN: &str = "-";

/// Prints the findings, and then the facts.
pub(super) fn lines(out: &mut Output, printer: &Printer, report: &Report) -> io::Result<()> {
    for found in &report.findings {
        finding(out, printer, found)?;
    }
    let Some(cluster) = &report.cluster else {
        return Ok(());
    };
    let (status, space) = (&cluster.status.response, cluster.space());
    let (id, role) = (status.header.cluster_id, cluster.status.role.name());
    let asked = cluster.name_of(status.header.member_id);
    writeln!(out, "\nCluster:  {id:x}, seen through {asked}")?;
    writeln!(out, "Role:     {role}")?;
    writeln!(out, "Revision: {}", status.header.revision)?;
    match cluster.compared_revision() {
        Some(revision) => writeln!(out, "Data:     compared at revision {revision}")?,
        None if cluster.members.len() > 1 => writeln!(out, "Data:     not compared")?,
        None => {}
    }
    let quota = match space.quota_bytes.zip(space.share()) {
        Some((bytes, share)) => format!(" of {} ({})", size(bytes), percent(share)),
        None => ", no quota".to_owned(),
    };
    writeln!(out, "Space:    {}{quota}\n", size(space.counted_bytes))?;
    let mut rows = vec![COLUMNS.map(str::to_owned)];
    rows.extend(cluster.members.iter().map(|member| row(cluster, member)));
    aligned(out, &rows)
}

fn finding(out: &mut Output, printer: &Printer, finding: &Finding) -> io::Result<()> {
    let (label, colour) = match finding.severity {
        Severity::Bad => ("PROBLEM", AnsiColor::Red),
        Severity::Warning => ("WARNING", AnsiColor::Yellow),
        Severity::Neutral => ("UNKNOWN", AnsiColor::Yellow),
        Severity::Good => ("OK", AnsiColor::Green),
    };
    out.styled(printer.style(colour.on_default().bold()), label.as_bytes())?;
    writeln!(out, ": {}", finding.sentence)?;
    for line in finding.advice.iter().flat_map(|advice| advice.lines()) {
        writeln!(out, "  {line}")?;
    }
    let mut commands = finding.commands.iter();
    commands.try_for_each(|command| writeln!(out, "    {command}"))
}

fn row(cluster: &Cluster, member: &Member) -> [String; COLUMNS.len()] {
    let status = member.status.as_ref().map(|status| &status.response);
    let state = match member.state {
        Reachability::Connected => "up, no route from here",
        Reachability::Silent => "no answer",
        Reachability::Unstarted => "not started",
        state => member.condition().unwrap_or(state.name()),
    };
    let release = member.build().or_else(|| member.release());
    let version = release.or(status.map(|it| it.version.clone()));
    let cells = [
        Some(text(member.name.as_bytes(), false)),
        Some(format!("{:x}", member.id)),
        Some(state.to_owned()),
        Some(role(cluster, member).to_owned()),
        version,
        member.lag_entries.map(|entries| entries.to_string()),
        status.map(|it| size(it.db_size_bytes.unsigned_abs())),
        Some(member.urls.join(",")).filter(|urls| !urls.is_empty()),
    ];
    cells.map(|cell| cell.unwrap_or_else(|| UNKNOWN.to_owned()))
}

fn role(cluster: &Cluster, member: &Member) -> &'static str {
    match member.is_learner {
        true => "learner",
        false if cluster.leader() == Some(member.id) => "leader",
        false => "follower",
    }
}

fn aligned(out: &mut Output, rows: &[[String; COLUMNS.len()]]) -> io::Result<()> {
    for row in rows {
        let [cells @ .., last] = row;
        for (column, cell) in cells.iter().enumerate() {
            let widest = rows.iter().map(|row| row[column].width()).max();
            let gap = widest.unwrap_or(0) - cell.width();
            write!(out, "{cell}{:gap$}  ", "")?;
        }
        writeln!(out, "{last}")?;
    }
    Ok(())
}

pub(super) fn json(report: &Report) -> String {
    let findings = report.findings.iter().map(|finding| {
        json!({
            "tone": finding.severity.name(),
            "sentence": finding.sentence,
            "advice": finding.advice,
            "commands": finding.commands,
        })
    });
    let object = json!({
        "healthy": report.is_healthy(),
        "findings": Vec::from_iter(findings),
        "cluster": report.cluster.as_ref().map(cluster_json),
    });
    object.to_string()
}

fn cluster_json(cluster: &Cluster) -> Value {
    let (status, space) = (&cluster.status.response, cluster.space());
    let members = cluster.members.iter().map(|member| {
        let status = member.status.as_ref().map(|status| &status.response);
        json!({
            "name": member.name,
            "id": format!("{:x}", member.id),
            "state": member.state.name(),
            "condition": member.condition(),
            "role": role(cluster, member),
            "client_urls": member.urls,
            "release": member.release(),
            "commit": member.commit(),
            "etcd_version": status.map(|it| &it.version),
            "lag_entries": member.lag_entries,
            "file_bytes": status.map(|it| it.db_size_bytes),
            "used_bytes": status.map(|it| it.db_size_in_use_bytes),
        })
    });
    json!({
        "id": format!("{:x}", status.header.cluster_id),
        "role": cluster.status.role.name(),
        "revision": status.header.revision,
        "compared_revision": cluster.compared_revision(),
        "unchecked": cluster.unchecked(),
        "leader": cluster.leader().map(|id| cluster.name_of(id)),
        "alarms": Vec::from_iter(cluster.status.alarms.iter().map(|alarm| &alarm.kind)),
        "space": {
            "file_bytes": space.file_bytes,
            "used_bytes": space.used_bytes,
            "counted_bytes": space.counted_bytes,
            "quota_bytes": space.quota_bytes,
        },
        "members": Vec::from_iter(members),
    })
}
