//! Formats a sample of `top` as human-readable lines. Numbers come first in each table, so a narrow
//! terminal truncates only names.

use anstyle::{AnsiColor, Style};
use keystead_proto::top::Usage;
use keystead_status::percent;
use keystead_top::{ClientRates, PathRates, Sample, Space};
use unicode_width::{UnicodeWidthChar as _, UnicodeWidthStr as _};

use super::name;
use crate::go_format::size;

const BOLD: Style = Style::new().bold();
const WARNING: Style = AnsiColor::Yellow.on_default();

/// A line, without control characters.
pub(super) struct Line {
    pub(super) style: Style,
    pub(super) text: String,
}

/// The view, with at most `rows` rows in each table.
pub(super) fn lines(sample: &Sample, rows: usize, as_hex: bool) -> Vec<Line> {
    let missing = sample.missing.iter();
    let mut lines = Vec::from_iter(missing.map(|it| line(WARNING, name(it.as_bytes(), false))));
    if !sample.members.is_empty() {
        lines.insert(0, line(Style::new(), summary(sample)));
        lines.extend(load_lines(sample, rows, as_hex));
    }
    if let Some(space) = &sample.space {
        lines.extend(space_lines(space, rows, as_hex));
    }
    lines
}

fn load_lines(sample: &Sample, rows: usize, as_hex: bool) -> Vec<Line> {
    let heads = [
        "CALLS/S", "ERR/S", "IN/S", "OUT/S", "WATCHES", "LEASES", "CONNS", "ADDRESS", "USER",
        "PROGRAM",
    ];
    let mut lines = table(heads, 7, sample.clients.iter().take(rows).map(client_row));
    if !sample.paths.is_empty() {
        let paths = sample
            .paths
            .iter()
            .take(rows)
            .map(|it| path_row(it, as_hex));
        lines.extend(table(
            ["READS/S", "WRITES/S", "BYTES/S", "KEY OR PREFIX"],
            3,
            paths,
        ));
    }
    lines
}

fn summary(sample: &Sample) -> String {
    let calls = rate(sample.clients.iter().map(|it| it.calls).sum());
    let connections = count(
        sample.clients.iter().map(|it| it.connections).sum(),
        "connection",
    );
    let members = name(sample.members.join(", ").as_bytes(), false);
    format!("{calls} calls a second and {connections} at {members}")
}

fn client_row(client: &ClientRates) -> [String; 10] {
    let address = match (client.host.as_str(), client.port) {
        ("", _) => "(all others)".to_owned(),
        (host, 0) => host.to_owned(),
        (host, port) if host.contains(':') => format!("[{host}]:{port}"),
        (host, port) => format!("{host}:{port}"),
    };
    let text = |text: &str| match text {
        "" => "-".to_owned(),
        text => name(text.as_bytes(), false),
    };
    [
        rate(client.calls),
        rate(client.errors),
        size(client.received_bytes as u64),
        size(client.sent_bytes as u64),
        client.watches.to_string(),
        client.leases().to_string(),
        client.connections.to_string(),
        text(&address),
        text(&client.user),
        text(&client.program),
    ]
}

fn path_row(path: &PathRates, as_hex: bool) -> [String; 4] {
    let keys = match &path.path[..] {
        [] => "(all other keys)".to_owned(),
        [0] => "(ranges over all keys)".to_owned(),
        path => name(path, as_hex),
    };
    [
        rate(path.reads),
        rate(path.writes),
        size(path.bytes as u64),
        keys,
    ]
}

fn space_lines(Space { prefix, measured }: &Space, rows: usize, as_hex: bool) -> Vec<Line> {
    let total = measured.total.clone().unwrap_or_default();
    let mut store = format!("The store uses {}", size(measured.used_bytes));
    if measured.quota_bytes > 0 {
        let share = percent(measured.used_bytes as f64 / measured.quota_bytes as f64);
        store += &format!(" of {} ({share})", size(measured.quota_bytes));
    }
    let all = match prefix.is_empty() {
        true => "(all keys)".to_owned(),
        false => format!("(all of {})", name(prefix, as_hex)),
    };
    store += &match (measured.done, measured.age_ms / 1000) {
        (false, _) => format!(". Measuring: {} so far.", count(total.keys, "key")),
        (true, 0..2) => ".".to_owned(),
        (true, secs) => format!(". Measured {secs} s ago."),
    };
    let mut lines = vec![line(Style::new(), String::new()), line(Style::new(), store)];
    if measured.done {
        let children = measured.children.iter().take(rows);
        let children = children.map(|it| usage_row(it, label(it, as_hex)));
        let heads = ["SIZE", "HISTORY", "KEYS", "OLD VERSIONS", "KEY OR PREFIX"];
        let all = [usage_row(&total, all)].into_iter();
        lines.extend(table(heads, 4, all.chain(children)).into_iter().skip(1));
    }
    lines
}

fn label(usage: &Usage, as_hex: bool) -> String {
    let path = name(&usage.path, as_hex);
    if usage.mostly.is_empty() {
        return path;
    }
    let bytes = (usage.current_bytes + usage.history_bytes).max(1);
    let share = percent(usage.mostly_bytes as f64 / bytes as f64);
    format!("{path}  ({share} in {})", name(&usage.mostly, as_hex))
}

fn usage_row(usage: &Usage, label: String) -> [String; 5] {
    [
        size(usage.current_bytes + usage.history_bytes),
        size(usage.history_bytes),
        usage.keys.to_string(),
        usage.versions.to_string(),
        label,
    ]
}

/// An empty line, the heads and the rows. The first `numbers` columns are aligned to the right.
fn table<const COLUMNS: usize>(
    heads: [&str; COLUMNS],
    numbers: usize,
    rows: impl Iterator<Item = [String; COLUMNS]>,
) -> Vec<Line> {
    let rows = Vec::from_iter([heads.map(str::to_owned)].into_iter().chain(rows));
    let width = |column: usize| rows.iter().map(|row| row[column].width()).max();
    let widths: [_; COLUMNS] = std::array::from_fn(|column| width(column).unwrap_or(0));
    let mut lines = vec![line(Style::new(), String::new())];
    for (number, row) in rows.iter().enumerate() {
        let cells = row.iter().enumerate().map(|(column, cell)| {
            let gap = " ".repeat(widths[column] - cell.width());
            match column < numbers {
                true => gap + cell,
                false => format!("{cell}{gap}"),
            }
        });
        let text = Vec::from_iter(cells).join("  ").trim_end().to_owned();
        lines.push(line(if number == 0 { BOLD } else { Style::new() }, text));
    }
    lines
}

fn line(style: Style, text: String) -> Line {
    Line { style, text }
}

fn rate(per_sec: f64) -> String {
    match per_sec > 0.0 && per_sec < 10.0 {
        true => format!("{per_sec:.1}"),
        false => format!("{per_sec:.0}"),
    }
}

/// As in `1 key` and `2 keys`.
pub(super) fn count(amount: u64, noun: &str) -> String {
    format!("{amount} {noun}{}", if amount == 1 { "" } else { "s" })
}

/// The beginning of a text that fits into `columns`.
pub(super) fn truncate(text: &str, columns: usize) -> &str {
    let mut used = 0;
    let end = text.char_indices().find(|(_, letter)| {
        used += letter.width().unwrap_or(0);
        used > columns
    });
    end.map_or(text, |(end, _)| &text[..end])
}
