//! Formats the expiry dates of certificates as lines, table rows and JSON. etcdctl has no equivalent.

use std::time::SystemTime;

use chrono::{DateTime, SecondsFormat};
use keystead_server::tls::{Expiry, Validity};
use serde_json::{Value, json};

use super::member_tables::Table;

pub(super) fn rows(certificates: &[Validity]) -> Table {
    let rows = certificates.iter().map(|it| {
        vec![
            it.file.display().to_string(),
            it.subject.clone(),
            time(it.end_secs),
            state(it).to_owned(),
        ]
    });
    Table {
        columns: &["file", "subject", "ends", "state"],
        rows: rows.collect(),
    }
}

pub(super) fn json(certificates: &[Validity]) -> String {
    let certificates = certificates.iter().map(|it| {
        json!({
            "file": it.file.display().to_string(),
            "subject": it.subject,
            "starts": time(it.start_secs),
            "ends": time(it.end_secs),
            "state": state(it),
        })
    });
    certificates.collect::<Value>().to_string()
}

fn state(certificate: &Validity) -> &'static str {
    match certificate.expiry(SystemTime::now()) {
        Expiry::Distant => "valid",
        Expiry::Near => "expires soon",
        Expiry::Past => "expired",
    }
}

fn time(unix_secs: i64) -> String {
    let time = DateTime::from_timestamp(unix_secs, 0).unwrap_or_default();
    time.to_rfc3339_opts(SecondsFormat::Secs, true)
}
