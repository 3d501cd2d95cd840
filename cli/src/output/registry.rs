//! The results about the service registry, which etcdctl does not have: rows for lines and tables,
//! and JSON.

use std::io::{self, Write};

use keystead_client::{Endpoint, MaintenanceMark, MaintenanceTarget, RegistryEntry, Service};
use serde_json::{Value, json};

use super::coordination::{json_text, text};
use super::member_tables::Table;
use crate::timestamp;

/// Prints one address a line, for scripts.
pub(super) fn addresses(out: &mut impl Write, endpoints: &[Endpoint]) -> io::Result<()> {
    let mut endpoints = endpoints.iter();
    endpoints.try_for_each(|endpoint| writeln!(out, "{}", cell(&endpoint.address)))
}

pub(super) fn endpoint_rows(endpoints: &[Endpoint]) -> Table {
    let rows = endpoints.iter().map(|endpoint| {
        let metadata = match &endpoint.metadata {
            Value::Null => String::new(),
            metadata => metadata.to_string(),
        };
        vec![cell(&endpoint.address), metadata]
    });
    Table {
        columns: &["address", "metadata"],
        rows: rows.collect(),
    }
}

/// One row for each healthy endpoint, followed by those of the failing ones. The reason may contain
/// commas, so it is last.
pub(super) fn entry_rows(service: &Service) -> Table {
    let rows = entries(service).map(|entry| {
        let mut row = vec![cell(&entry.endpoint.address), state(entry).to_owned()];
        row.extend(match &entry.process {
            Some(process) => [
                cell(&process.host),
                cell(&process.program),
                process.pid.to_string(),
            ],
            None => Default::default(),
        });
        row.extend(match &entry.failure {
            Some(failure) => [timestamp::format(failure.since), cell(&failure.reason)],
            None => Default::default(),
        });
        row
    });
    Table {
        columns: &[
            "address",
            "state",
            "host",
            "program",
            "process",
            "failing since",
            "reason",
        ],
        rows: rows.collect(),
    }
}

/// Prints the rows of a table without the empty cells at their ends.
pub(super) fn lines(out: &mut impl Write, table: Table) -> io::Result<()> {
    for mut row in table.rows {
        while row.pop_if(|cell| cell.is_empty()).is_some() {}
        writeln!(out, "{}", row.join(", "))?;
    }
    Ok(())
}

/// The column of maintenance appears only while there is some.
pub(super) fn service_rows(services: &[Service], hex: bool) -> Table {
    let columns: &[&str] = match services
        .iter()
        .flat_map(entries)
        .any(RegistryEntry::is_in_maintenance)
    {
        true => &["service", "healthy", "failing", "in maintenance"],
        false => &["service", "healthy", "failing"],
    };
    let rows = services.iter().map(|service| {
        let mut row = vec![text(&service.name, hex)];
        row.extend(counts(service).map(|count| count.to_string()));
        row.truncate(columns.len());
        row
    });
    Table {
        columns,
        rows: rows.collect(),
    }
}

/// The reason may contain commas, so it is last.
pub(super) fn mark_rows(marks: &[MaintenanceMark], hex: bool) -> Table {
    let rows = marks.iter().map(|mark| {
        let (kind, services, place) = match &mark.target {
            MaintenanceTarget::Instance { service, address } => ("instance", service, address),
            MaintenanceTarget::Host { prefix, host } => ("host", prefix, host),
        };
        vec![
            kind.to_owned(),
            text(services, hex),
            cell(place),
            timestamp::format(mark.since),
            cell(&mark.reason),
        ]
    });
    Table {
        columns: &["kind", "service", "address", "since", "reason"],
        rows: rows.collect(),
    }
}

/// Prints the rows of [`service_rows`] with words that say which number is which.
pub(super) fn service_lines(
    out: &mut impl Write,
    services: &[Service],
    hex: bool,
) -> io::Result<()> {
    for service in services {
        let (name, [healthy, failing, maintenance]) = (text(&service.name, hex), counts(service));
        write!(out, "{name}, {healthy} healthy, {failing} failing")?;
        match maintenance {
            0 => writeln!(out)?,
            _ => writeln!(out, ", {maintenance} in maintenance")?,
        }
    }
    Ok(())
}

pub(super) fn endpoints_json(endpoints: &[Endpoint]) -> String {
    let endpoints = endpoints.iter();
    let endpoints = endpoints.map(|it| json!({"address": it.address, "metadata": it.metadata}));
    endpoints.collect::<Value>().to_string()
}

pub(super) fn entries_json(service: &Service) -> String {
    let entries = entries(service).map(|entry| {
        let (process, failure) = (entry.process.as_ref(), entry.failure.as_ref());
        json!({
            "address": entry.endpoint.address,
            "metadata": entry.endpoint.metadata,
            "state": state(entry),
            "reason": failure.map(|failure| &failure.reason),
            "failing_since": failure.map(|failure| timestamp::format(failure.since)),
            "host": process.map(|process| &process.host),
            "program": process.map(|process| &process.program),
            "pid": process.map(|process| process.pid),
        })
    });
    entries.collect::<Value>().to_string()
}

pub(super) fn services_json(services: &[Service], hex: bool) -> String {
    let services = services.iter().map(|service| {
        let [healthy, failing, maintenance] = counts(service);
        json!({
            "name": json_text(&service.name, hex),
            "healthy": healthy,
            "failing": failing,
            "maintenance": maintenance,
        })
    });
    services.collect::<Value>().to_string()
}

pub(super) fn marks_json(marks: &[MaintenanceMark], hex: bool) -> String {
    let marks = marks.iter().map(|mark| {
        let mut fields = target_json(&mark.target, hex);
        fields["since"] = timestamp::format(mark.since).into();
        fields["reason"] = mark.reason.as_str().into();
        fields
    });
    marks.collect::<Value>().to_string()
}

pub(super) fn target_json(target: &MaintenanceTarget, hex: bool) -> Value {
    match target {
        MaintenanceTarget::Instance { service, address } => {
            json!({"service": json_text(service, hex), "address": address})
        }
        MaintenanceTarget::Host { prefix, host } => {
            json!({"prefix": json_text(prefix, hex), "host": host})
        }
    }
}

/// The numbers of the endpoints that are healthy, failing and in maintenance.
fn counts(service: &Service) -> [usize; 3] {
    let maintenance = entries(service).filter(|it| it.is_in_maintenance()).count();
    let failing = service.failing.len() - maintenance;
    [service.healthy.len(), failing, maintenance]
}

fn entries(service: &Service) -> impl Iterator<Item = &RegistryEntry> {
    service.healthy.iter().chain(&service.failing)
}

fn state(entry: &RegistryEntry) -> &'static str {
    match entry.failure {
        None => "healthy",
        Some(_) if entry.is_in_maintenance() => "maintenance",
        Some(_) => "failing",
    }
}

/// Another client's text on one line.
fn cell(words: &str) -> String {
    text(words.as_bytes(), false)
}
