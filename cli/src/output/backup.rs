//! Formats the restorable ranges of a continuous backup as lines, table rows and JSON. etcdctl has
//! no equivalent.

use std::io::{self, Write};

use keystead_backup::{Listing, Point};
use serde_json::{Value, json};

use super::member_tables::Table;
use crate::go_format::size;

pub(super) fn lines(out: &mut impl Write, listing: &Listing) -> io::Result<()> {
    for span in &listing.spans {
        if let Some(end) = span.gap_after {
            writeln!(out, "gap: between {end} and {}", span.first)?;
        }
        writeln!(out, "chain {}: {} to {}", span.chain, span.first, span.last)?;
    }
    let snapshots = listing.spans.iter().map(|it| it.snapshots).sum::<usize>();
    writeln!(
        out,
        "snapshots: {snapshots}, size: {}",
        size(listing.size_bytes)
    )
}

pub(super) fn rows(listing: &Listing) -> Table {
    let row = |name: String, first: Point, last: Point, snapshots: String| {
        vec![
            name,
            first.revision.to_string(),
            last.revision.to_string(),
            first.time.to_string(),
            last.time.to_string(),
            snapshots,
        ]
    };
    let rows = listing.spans.iter().flat_map(|span| {
        let gap = |end| row("gap".to_owned(), end, span.first, String::new());
        let (chain, snapshots) = (span.chain.to_string(), span.snapshots.to_string());
        let gap = span.gap_after.map(gap).into_iter();
        gap.chain([row(chain, span.first, span.last, snapshots)])
    });
    Table {
        columns: &[
            "chain",
            "from revision",
            "to revision",
            "from",
            "to",
            "snapshots",
        ],
        rows: rows.collect(),
    }
}

pub(super) fn json(listing: &Listing) -> String {
    let point = |point: Point| json!({"revision": point.revision, "time": point.time.to_string()});
    let spans = listing.spans.iter().map(|span| {
        json!({
            "cluster_id": span.cluster_id,
            "chain": span.chain.to_string(),
            "timeline": span.timeline.map(|id| format!("{id:016x}")),
            "encrypted": span.is_encrypted,
            "first": point(span.first),
            "last": point(span.last),
            "snapshots": span.snapshots,
            "gap_after": span.gap_after.map(point),
        })
    });
    let problems = listing.problems.iter().map(ToString::to_string);
    let listing = json!({
        "spans": spans.collect::<Value>(),
        "problems": problems.collect::<Value>(),
        "uncopied": listing.uncopied.iter().map(ToString::to_string).collect::<Value>(),
        "size_bytes": listing.size_bytes,
    });
    listing.to_string()
}
