//! Formats the expiry dates of certificates as lines, table rows and JSON. etcdctl has no
//! equivalent.

use std::time::SystemTime;

use keystead_server::tls::Expiry;
use keystead_setup::ListedCertificate;
use serde_json::{Value, json};

use super::member_tables::Table;
use crate::timestamp::format_unix_secs;

pub(super) fn rows(certificates: &[ListedCertificate]) -> Table {
    let rows = certificates.iter().map(|it| {
        vec![
            it.validity.file.display().to_string(),
            it.validity.subject.clone(),
            format_unix_secs(it.validity.end_secs),
            state(it).to_owned(),
        ]
    });
    Table {
        columns: &["file", "subject", "ends", "state"],
        rows: rows.collect(),
    }
}

pub(super) fn json(certificates: &[ListedCertificate]) -> String {
    let certificates = certificates.iter().map(|it| {
        json!({
            "file": it.validity.file.display().to_string(),
            "subject": it.validity.subject,
            "starts": format_unix_secs(it.validity.start_secs),
            "ends": format_unix_secs(it.validity.end_secs),
            "state": state(it),
        })
    });
    certificates.collect::<Value>().to_string()
}

fn state(certificate: &ListedCertificate) -> &'static str {
    match certificate.validity.expiry(SystemTime::now()) {
        _ if certificate.is_revoked => "revoked",
        Expiry::Distant => "valid",
        Expiry::Near => "expires soon",
        Expiry::Past => "expired",
    }
}
