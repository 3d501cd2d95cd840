//! Formats a sample of `top` as JSON. Keys are strings, with `\xNN` escapes for bytes that are not
//! text.

use keystead_proto::top::Usage;
use keystead_top::{ClientRates, PathRates, Sample, Space};
use serde_json::{Value, json};

use super::name;

pub(super) fn sample(sample: &Sample, limit: usize, as_hex: bool) -> String {
    let paths = sample.paths.iter().take(limit);
    let object = json!({
        "members": sample.members,
        "missing": sample.missing,
        "clients": Vec::from_iter(sample.clients.iter().take(limit).map(client)),
        "keys": Vec::from_iter(paths.map(|it| path(it, as_hex))),
        "space": sample.space.as_ref().map(|it| space(it, limit, as_hex)),
    });
    object.to_string()
}

fn client(client: &ClientRates) -> Value {
    let non_empty = |text: &str| (!text.is_empty()).then(|| text.to_owned());
    json!({
        "host": non_empty(&client.host),
        "port": (client.port != 0).then_some(client.port),
        "user": non_empty(&client.user),
        "program": non_empty(&client.program),
        "members": client.members,
        "connections": client.connections,
        "calls_per_sec": rounded(client.calls),
        "errors_per_sec": rounded(client.errors),
        "received_bytes_per_sec": rounded(client.received_bytes),
        "sent_bytes_per_sec": rounded(client.sent_bytes),
        "watches": client.watches,
        "leases": client.leases(),
    })
}

fn path(path: &PathRates, as_hex: bool) -> Value {
    json!({
        "path": name(&path.path, as_hex),
        "reads_per_sec": rounded(path.reads),
        "writes_per_sec": rounded(path.writes),
        "bytes_per_sec": rounded(path.bytes),
    })
}

fn space(Space { measured, .. }: &Space, limit: usize, as_hex: bool) -> Value {
    let children = measured.children.iter().take(limit);
    json!({
        "used_bytes": measured.used_bytes,
        "quota_bytes": (measured.quota_bytes != 0).then_some(measured.quota_bytes),
        "age_ms": measured.age_ms,
        "total": measured.total.as_ref().map(|it| usage(it, as_hex)),
        "largest": Vec::from_iter(children.map(|it| usage(it, as_hex))),
    })
}

fn usage(usage: &Usage, as_hex: bool) -> Value {
    let mostly = || json!({ "path": name(&usage.mostly, as_hex), "bytes": usage.mostly_bytes });
    json!({
        "path": name(&usage.path, as_hex),
        "keys": usage.keys,
        "current_bytes": usage.current_bytes,
        "old_versions": usage.versions,
        "history_bytes": usage.history_bytes,
        "mostly": (!usage.mostly.is_empty()).then(mostly),
    })
}

fn rounded(rate: f64) -> f64 {
    (rate * 100.0).round() / 100.0
}
