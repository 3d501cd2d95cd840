//! The results of `history`, `undo` and `import`, which etcdctl does not have: lines, rows for
//! tables, and JSON.

use std::io::{self, Write};

use jiff::Timestamp;
use jiff::tz::TimeZone;
use keystead_history::{Action, Listing, Report};
use keystead_proto::history::{Author, Cause, Change};
use serde_json::{Value, json};
use unicode_width::UnicodeWidthStr;

use super::coordination::{json_text, text};
use super::diff;
use super::member_tables::Table;
use crate::timestamp;

/// Stands for what the server does not know.
const UNKNOWN: &str = "-";

pub(super) fn rows(listing: &Listing, hex: bool) -> Table {
    let row = |change: &Change| {
        let author = change.author.as_ref();
        vec![
            change.revision.to_string(),
            author.and_then(time).unwrap_or_else(|| UNKNOWN.to_owned()),
            author.map_or_else(|| UNKNOWN.to_owned(), who),
            kind(change).to_owned(),
            text(&change.key, hex),
        ]
    };
    Table {
        columns: &["revision", "time", "author", "change", "key"],
        rows: listing.changes.iter().map(row).collect(),
    }
}

/// Prints aligned columns without borders, because keys are long.
pub(super) fn lines(out: &mut impl Write, listing: &Listing, hex: bool) -> io::Result<()> {
    let Table { columns, mut rows } = rows(listing, hex);
    if !rows.is_empty() {
        rows.insert(0, columns.iter().map(|it| it.to_uppercase()).collect());
    }
    let widest = |column: usize| rows.iter().map(|row| row[column].width()).max();
    let widths = Vec::from_iter((0..columns.len() - 1).filter_map(widest));
    // The first row has the headings.
    let mut diffs = diffs(listing, hex);
    for (number, row) in rows.iter().enumerate() {
        for (cell, width) in row.iter().zip(&widths) {
            write!(out, "{cell}{:1$}", "", width - cell.width() + 2)?;
        }
        writeln!(out, "{}", row[widths.len()])?;
        if number > 0
            && let Some(diff) = diffs.next()
        {
            write!(
                out,
                "{}",
                diff.as_deref()
                    .unwrap_or("(the previous value is compacted)\n")
            )?;
        }
    }
    Ok(())
}

/// The diff of each change, if the listing has values.
fn diffs(listing: &Listing, hex: bool) -> impl Iterator<Item = Option<String>> {
    let changes = listing.changes.iter().zip(&listing.values);
    changes.map(move |(change, values)| Some(diff::unified(&change.key, values.as_ref()?, hex)))
}

pub(super) fn json(listing: &Listing, hex: bool) -> String {
    let filled = |text: &String| (!text.is_empty()).then(|| text.clone());
    let changes = listing.changes.iter().map(|change| {
        let (author, is_put) = (change.author.as_ref(), !change.deleted);
        json!({
            "revision": change.revision,
            "key": json_text(&change.key, hex),
            "kind": kind(change),
            "time": author.and_then(time),
            "cause": author.map(|it| it.cause().as_str_name().to_lowercase()),
            "user": author.and_then(|it| filled(&it.user)),
            "address": author.and_then(|it| filled(&it.address)),
            "version": is_put.then_some(change.version),
            "value_bytes": is_put.then_some(change.value_bytes),
            "lease": (change.lease != 0).then(|| format!("{:016x}", change.lease)),
        })
    });
    let mut changes = Vec::from_iter(changes);
    for (change, diff) in changes.iter_mut().zip(diffs(listing, hex)) {
        change["diff"] = diff.into();
    }
    let listing = json!({
        "changes": changes,
        "more": listing.more,
        "compacted": listing.compacted,
    });
    listing.to_string()
}

fn kind(change: &Change) -> &'static str {
    match change.author.as_ref().map(Author::cause) {
        _ if !change.deleted => "put",
        Some(Cause::LeaseExpired) => "expired",
        _ => "deleted",
    }
}

/// In the local zone, and in a form that every command takes again.
fn time(author: &Author) -> Option<String> {
    let time = Timestamp::from_millisecond(author.time_ms).ok()?;
    // The text includes its offset, so it is right in any zone.
    let zone = timestamp::local_zone().unwrap_or(TimeZone::UTC);
    Some(timestamp::format_in_zone(time, &zone))
}

fn who(author: &Author) -> String {
    let user = text(author.user.as_bytes(), false);
    let client = match (user.is_empty(), author.address.as_str()) {
        (true, "") => "a Unix socket".to_owned(),
        (true, address) => address.to_owned(),
        (false, "") => user,
        (false, address) => format!("{user}@{address}"),
    };
    match author.cause() {
        Cause::Request => client,
        Cause::LeaseRevoked => format!("{client} (revoked the lease)"),
        Cause::LeaseExpired => "(the lease expired)".to_owned(),
        Cause::Load => "(copied from the source)".to_owned(),
    }
}

/// Prints a line for each key that was not as wanted, and a summary.
pub(super) fn written_lines(
    out: &mut impl Write,
    report: &Report,
    dry_run: bool,
    hex: bool,
) -> io::Result<()> {
    let mut kept = 0;
    for item in &report.items {
        let why = match item.action {
            Action::KeepLater(Some(revision)) => {
                format!(" (changed later, at revision {revision})")
            }
            Action::KeepLater(None) => " (changed later)".to_owned(),
            Action::KeepLeased => " (has or had a lease)".to_owned(),
            Action::KeepWork => " (belongs to a queue or job)".to_owned(),
            Action::Create | Action::Update | Action::Delete => String::new(),
        };
        kept += usize::from(!why.is_empty());
        writeln!(
            out,
            "{:<6}  {}{why}",
            verb(item.action),
            text(&item.key, hex)
        )?;
        if let Some(values) = &item.values {
            write!(out, "{}", diff::unified(&item.key, values, hex))?;
        }
    }
    let changed = report.items.len() - kept;
    let keys = if changed == 1 { "key" } else { "keys" };
    match (dry_run, report.revisions) {
        (true, _) => write!(out, "Would change {changed} {keys}")?,
        (false, None) => write!(out, "Changed no key")?,
        (false, Some((first, last))) if first == last => {
            write!(out, "Changed {changed} {keys} at revision {last}")?;
        }
        (false, Some((first, last))) => {
            write!(
                out,
                "Changed {changed} {keys} between revisions {first} and {last}"
            )?;
        }
    }
    for (count, what) in [(kept, "kept"), (report.unchanged, "already as wanted")] {
        if count > 0 {
            write!(out, ", {count} {what}")?;
        }
    }
    writeln!(out)
}

pub(super) fn written_json(report: &Report, dry_run: bool, hex: bool) -> String {
    let keys = report.items.iter().map(|item| {
        let (reason, revision) = match item.action {
            Action::KeepLater(revision) => (Some("changed_later"), revision),
            Action::KeepLeased => (Some("lease"), None),
            Action::KeepWork => (Some("work"), None),
            Action::Create | Action::Update | Action::Delete => (None, None),
        };
        let mut fields = json!({
            "key": json_text(&item.key, hex),
            "action": verb(item.action),
            "reason": reason,
            "later_revision": revision,
        });
        if let Some(values) = &item.values {
            fields["diff"] = diff::unified(&item.key, values, hex).into();
        }
        fields
    });
    let report = json!({
        "keys": keys.collect::<Value>(),
        "unchanged": report.unchanged,
        "first_revision": report.revisions.map(|(first, _)| first),
        "last_revision": report.revisions.map(|(_, last)| last),
        "dry_run": dry_run,
    });
    report.to_string()
}

fn verb(action: Action) -> &'static str {
    match action {
        Action::Create => "create",
        Action::Update => "update",
        Action::Delete => "delete",
        Action::KeepLater(_) | Action::KeepLeased | Action::KeepWork => "keep",
    }
}
