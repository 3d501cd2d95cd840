//! The results about the service registry, which etcdctl does not have: rows for lines and tables, and JSON.

use std::io::{self, Write};

use keystead_client::{Endpoint, RegistryEntry, Service};
use serde_json::{Value, json};

use super::coordination::{json_text, text, time};
use super::member_tables::Table;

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

/// One row for each healthy endpoint, followed by those of the failing ones. The reason may contain commas, so it is last.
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
            Some(failure) => [time(failure.since), cell(&failure.reason)],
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

/// Prints the rows of [`entry_rows`] without the empty cells at their ends.
pub(super) fn entry_lines(out: &mut impl Write, service: &Service) -> io::Result<()> {
    for mut row in entry_rows(service).rows {
        while row.pop_if(|cell| cell.is_empty()).is_some() {}
        writeln!(out, "{}", row.join(", "))?;
    }
    Ok(())
}

pub(super) fn service_rows(services: &[Service], hex: bool) -> Table {
    let rows = services.iter().map(|service| {
        let (healthy, failing) = (service.healthy.len(), service.failing.len());
        vec![
            text(&service.name, hex),
            healthy.to_string(),
            failing.to_string(),
        ]
    });
    Table {
        columns: &["service", "healthy", "failing"],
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
        let (healthy, failing) = (service.healthy.len(), service.failing.len());
        writeln!(
            out,
            "{}, {healthy} healthy, {failing} failing",
            text(&service.name, hex)
        )?;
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
            "failing_since": failure.map(|failure| time(failure.since)),
            "host": process.map(|process| &process.host),
            "program": process.map(|process| &process.program),
            "pid": process.map(|process| process.pid),
        })
    });
    entries.collect::<Value>().to_string()
}

pub(super) fn services_json(services: &[Service], hex: bool) -> String {
    let services = services.iter().map(|service| {
        json!({
            "name": json_text(&service.name, hex),
            "healthy": service.healthy.len(),
            "failing": service.failing.len(),
        })
    });
    services.collect::<Value>().to_string()
}

fn entries(service: &Service) -> impl Iterator<Item = &RegistryEntry> {
    service.healthy.iter().chain(&service.failing)
}

fn state(entry: &RegistryEntry) -> &'static str {
    match entry.failure {
        None => "healthy",
        Some(_) => "failing",
    }
}

/// Another client's text on one line.
fn cell(words: &str) -> String {
    text(words.as_bytes(), false)
}
