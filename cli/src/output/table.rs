//! The output format `table`, for results about members, locks, jobs and services. In a pipe it
//! looks like etcdctl's. On a terminal that is too narrow for the table, each row becomes a block
//! of lines, because wrapped cells cannot be copied.

use std::io::{self, Write};

use anstyle::Style;
use comfy_table::presets::UTF8_FULL_CONDENSED;
use comfy_table::{Attribute, Cell, Color, ContentArrangement};
use unicode_width::UnicodeWidthStr;

use super::member_tables::{self, Table};
use super::response::Response;
use super::{Printer, Written, backup, coordination, history, registry};
use crate::terminal::{Output, escape};

/// Wider cells are wrapped at spaces.
const MAX_CELL_WIDTH: usize = 30;

pub(super) fn write(
    out: &mut Output,
    printer: &Printer,
    response: &Response,
) -> io::Result<Written> {
    let table = match response {
        Response::Members(members) => member_tables::members(members),
        Response::Health(endpoints) => member_tables::health(endpoints),
        Response::Statuses(statuses) => member_tables::statuses(statuses),
        Response::Hashes(hashes) => member_tables::hashes(hashes),
        Response::FileStatus(status) => member_tables::file_status(status),
        Response::FileHash(hash) => member_tables::file_hash(hash),
        Response::ClusterStatus(report) => {
            return super::status::lines(out, printer, report).map(|()| Written::Yes);
        }
        Response::Backup(listing) => backup::rows(listing),
        Response::Certificates(all) => super::certificates::rows(all),
        Response::History(listing) => history::rows(listing, printer.hex),
        Response::Locks(locks) => coordination::lock_rows(locks, printer.hex),
        Response::Jobs(jobs) => coordination::job_rows(jobs, printer.hex),
        Response::Endpoints(endpoints) => registry::endpoint_rows(endpoints),
        Response::Marks(marks) => registry::mark_rows(marks, printer.hex),
        Response::Service(service) => registry::entry_rows(service),
        Response::Services(services) => registry::service_rows(services, printer.hex),
        _ => return Ok(Written::Unsupported),
    };
    if printer.terminal {
        for_terminal(out.unescaped(), printer, table)?;
    } else {
        as_etcdctl(out, &table)?;
    }
    Ok(Written::Yes)
}

fn for_terminal(out: &mut impl Write, printer: &Printer, mut table: Table) -> io::Result<()> {
    for cell in table.rows.iter_mut().flatten() {
        *cell = escape(cell.as_bytes());
    }
    let mut drawn = comfy_table::Table::new();
    // Some terminals report a width of 0 when they do not know it.
    let room = drawn.width().map(usize::from).filter(|&room| room > 0);
    if room.is_some_and(|room| width(&table) > room) {
        return as_blocks(out, &table, printer.style(Style::new().bold()));
    }
    drawn
        .load_style(UTF8_FULL_CONDENSED)
        .set_content_arrangement(ContentArrangement::Disabled);
    if !printer.colours {
        drawn.force_no_tty();
    }
    let head = table.columns.iter();
    drawn.set_header(head.map(|name| Cell::new(name).add_attribute(Attribute::Bold)));
    for row in table.rows {
        drawn.add_row(row.into_iter().map(|text| match text.as_str() {
            "true" | "started" | "held" | "succeeded" | "healthy" => {
                Cell::new(text).fg(Color::Green)
            }
            "unstarted" | "waiting" | "running" => Cell::new(text).fg(Color::Yellow),
            "failing" => Cell::new(text).fg(Color::Red),
            _ => Cell::new(text),
        }));
    }
    writeln!(out, "{drawn}")
}

/// Returns the width of the drawn table. Each cell has a border and a space on both sides.
fn width(table: &Table) -> usize {
    let columns = table.columns.iter().enumerate();
    let widths = columns.map(|(column, name)| {
        let cells = table.rows.iter().map(|row| row[column].width());
        cells.fold(name.width(), usize::max) + 3
    });
    widths.sum::<usize>() + 1
}

/// Prints the first cell of each row as a title, and the other cells that are not empty below it.
fn as_blocks(out: &mut impl Write, table: &Table, title: Style) -> io::Result<()> {
    let names = table.columns.iter().map(|name| name.width());
    let widest = names.max().unwrap_or(0);
    for row in &table.rows {
        let mut cells = table.columns.iter().zip(row);
        if let Some((_, first)) = cells.next() {
            writeln!(out, "{title}{first}{title:#}")?;
        }
        for (name, cell) in cells.filter(|(_, cell)| !cell.is_empty()) {
            let gap = widest - name.width();
            writeln!(out, "  {name}{:gap$}  {cell}", "")?;
        }
    }
    Ok(())
}

/// Draws the table like etcdctl: borders of `+`, `-` and `|`, centred upper-case names and
/// right-aligned cells.
fn as_etcdctl(out: &mut impl Write, table: &Table) -> io::Result<()> {
    let names: Vec<String> = table.columns.iter().map(|name| title(name)).collect();
    let rows: Vec<Vec<Vec<String>>> = table
        .rows
        .iter()
        .map(|row| row.iter().map(|cell| wrap(cell, MAX_CELL_WIDTH)).collect())
        .collect();
    let widths: Vec<usize> = (0..names.len())
        .map(|column| {
            let cells = rows
                .iter()
                .flat_map(|row| &row[column])
                .chain([&names[column]]);
            cells.map(|line| line.width()).max().unwrap_or(0)
        })
        .collect();
    let border: String = widths
        .iter()
        .map(|width| format!("+{}", "-".repeat(width + 2)))
        .collect();
    let border = border + "+";
    writeln!(out, "{border}")?;
    for (name, width) in names.iter().zip(&widths) {
        let gap = width - name.width();
        let (left, right) = (gap / 2, gap - gap / 2);
        write!(out, "| {:left$}{name}{:right$} ", "", "")?;
    }
    writeln!(out, "|\n{border}")?;
    for row in &rows {
        let height = row.iter().map(Vec::len).max().unwrap_or(0);
        for line in 0..height {
            for (cell, width) in row.iter().zip(&widths) {
                let text = cell.get(line).map_or("", String::as_str);
                write!(out, "| {:gap$}{text} ", "", gap = width - text.width())?;
            }
            writeln!(out, "|")?;
        }
    }
    if rows.is_empty() {
        Ok(())
    } else {
        writeln!(out, "{border}")
    }
}

fn title(name: &str) -> String {
    name.replace('_', " ").to_uppercase()
}

/// Wraps a text at spaces to lines of at most `widest`, or of its longest word. It makes the lines
/// as even as possible, by the least sum of the squared free space of all lines but the last.
fn wrap(text: &str, widest: usize) -> Vec<String> {
    let words: Vec<&str> = text.split([' ', '\n']).collect();
    let longest = words.iter().map(|word| word.width()).max().unwrap_or(0);
    let limit = text.width().min(widest).max(longest);
    let count = words.len();
    let width = |from: usize, to: usize| {
        let letters: usize = words[from..to].iter().map(|word| word.width()).sum();
        letters + (to - from - 1)
    };
    // For each possible first word of a line: the cost of all lines from there on, and the first
    // word of the next line.
    let mut best = vec![(0usize, count); count];
    for from in (0..count).rev() {
        if width(from, count) <= limit {
            continue;
        }
        let fitting = (from + 1..count).filter(|&to| width(from, to) <= limit);
        let costs = fitting.map(|to| ((limit - width(from, to)).pow(2) + best[to].0, to));
        best[from] = costs.min().expect("one word fits, and it is not the last");
    }
    let mut lines = Vec::new();
    let mut from = 0;
    while from < count {
        let to = best[from].1;
        lines.push(words[from..to].join(" "));
        from = to;
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_cells_are_wrapped_evenly_at_spaces() {
        assert_eq!(wrap("short", 30), ["short"]);
        assert_eq!(wrap("", 30), [""]);
        assert_eq!(wrap("aaa bb cc ddddd", 6), ["aaa", "bb cc", "ddddd"]);
        assert_eq!(
            wrap("one averyverylongword two", 8),
            ["one", "averyverylongword", "two"]
        );
        let url = "http://a-host-with-a-long-name.example.org:2379";
        assert_eq!(wrap(url, 30), [url]);
    }

    #[test]
    fn a_table_that_is_too_wide_for_the_terminal_is_printed_in_blocks() {
        let table = Table {
            columns: &["ID", "name", "is learner"],
            rows: vec![
                ["8e9e05c52164694d", "m1", "false"]
                    .map(str::to_owned)
                    .into(),
                ["1", "", "true"].map(str::to_owned).into(),
            ],
        };
        assert_eq!(width(&table), 1 + 19 + 7 + 13);
        let mut printed = Vec::new();
        as_blocks(&mut printed, &table, Style::new()).expect("memory has room");
        let expected = "\
8e9e05c52164694d
  name        m1
  is learner  false
1
  is learner  true
";
        assert_eq!(String::from_utf8(printed).expect("text"), expected);
    }

    #[test]
    fn a_table_looks_like_etcdctls() {
        let table = Table {
            columns: &["ID", "is_learner"],
            rows: vec![vec!["8e9e05c52164694d".to_owned(), "no".to_owned()]],
        };
        let mut drawn = Vec::new();
        as_etcdctl(&mut drawn, &table).expect("memory has room");
        let drawn = String::from_utf8(drawn).expect("text");
        let expected = "\
+------------------+------------+
|        ID        | IS LEARNER |
+------------------+------------+
| 8e9e05c52164694d |         no |
+------------------+------------+
";
        assert_eq!(drawn, expected);
    }
}
