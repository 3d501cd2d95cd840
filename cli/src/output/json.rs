//! The output format `json`. It matches Go's encoding of etcd's messages: numbers are not strings,
//! bytes are base64, fields keep the order of the message, and most messages omit fields with zero
//! values.

use std::io::{self, Write};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use keystead_client::{
    Access, Alarm, AlarmKind, DeleteResult, Event, EventKind, Header, KeyValue, Member, Members,
    OpResult, Permission, PutResult, RangeResult, Status, TxnResult,
};
use serde::Serialize;

use super::response::{Changes, Health, Response};
use super::{Printer, Written, backup, coordination, history, registry, standby};

pub(super) fn write(
    out: &mut impl Write,
    printer: &Printer,
    response: &Response,
) -> io::Result<Written> {
    let text = match response {
        Response::Put(result) => put(result),
        Response::Range(result) => range(result),
        Response::Delete(result) => deleted(result),
        Response::Txn(result) => txn(result),
        Response::Watch(changes) => watch(changes),
        Response::Granted(granted) => object(header_fields(&granted.header).into_iter().chain([
            always("ID", granted.lease),
            always("TTL", granted.ttl.as_secs()),
            always("Error", ""),
        ])),
        Response::Revoked { header, .. }
        | Response::LeaderMoved { header, .. }
        | Response::Done { header, .. } => object([header_field(header)]),
        Response::KeptAlive { lease, ttl, header } => object(
            header_fields(header)
                .into_iter()
                .chain([always("ID", lease), always("TTL", ttl.as_secs())]),
        ),
        Response::TimeToLive { lease, .. } => {
            let keys: Vec<_> = lease.keys.iter().map(|key| base64(key)).collect();
            let ttl = lease.remaining.map_or(-1, |ttl| ttl.as_secs() as i64);
            object(header_fields(&lease.header).into_iter().chain([
                always("id", lease.lease),
                always("ttl", ttl),
                always("granted-ttl", lease.granted.as_secs()),
                always("keys", (!keys.is_empty()).then_some(keys)),
            ]))
        }
        Response::Leases(leases) => {
            let ids = leases
                .leases
                .iter()
                .map(|lease| object([always("id", lease)]));
            object(
                header_fields(&leases.header)
                    .into_iter()
                    .chain([raw("leases", array(ids))]),
            )
        }
        Response::Members(listed) if printer.hex => members_in_hex(listed),
        Response::Members(listed)
        | Response::MemberChanged {
            members: listed, ..
        } => object([header_field(&listed.header), members(&listed.members)]),
        Response::MemberAdded { added, .. } => object([
            header_field(&added.header),
            raw("member", member(&added.member)),
            members(&added.members),
        ]),
        Response::Health(endpoints) => array_or_null(endpoints.iter().map(health)),
        Response::Statuses(statuses) => array_or_null(statuses.iter().map(|(endpoint, found)| {
            object([always("Endpoint", endpoint), raw("Status", status(found))])
        })),
        Response::Hashes(hashes) => array_or_null(hashes.iter().map(|(endpoint, hash)| {
            let found = object([
                header_field(&hash.header),
                nonzero("hash", hash.hash),
                nonzero("compact_revision", hash.compact_revision),
                nonzero("hash_revision", hash.revision),
            ]);
            object([always("Endpoint", endpoint), raw("HashKV", found)])
        })),
        Response::FileStatus(status) => object([
            always("hash", status.hash),
            always("revision", status.revision),
            always("totalKey", status.keys),
            always("totalSize", status.size_bytes),
            always("version", &status.version),
        ]),
        Response::FileHash(hash) => object([
            always("hash", hash.hash),
            always("hashRevision", hash.hash_revision),
            always("compactRevision", hash.compact_revision),
        ]),
        Response::Downgrade { cluster, .. } => object([
            header_field(&cluster.header),
            nonzero("version", cluster.version.as_str()),
        ]),
        Response::AuthStatus(status) => object([
            header_field(&status.header),
            nonzero("enabled", status.enabled),
            nonzero("authRevision", status.auth_revision),
        ]),
        Response::User { user, .. } => object([
            header_field(&user.header),
            nonzero("roles", user.roles.as_slice()),
        ]),
        Response::Users(users) => object([
            header_field(&users.header),
            nonzero("users", users.users.as_slice()),
        ]),
        Response::Role { role, .. } => object([
            header_field(&role.header),
            nonempty("perm", role.permissions.iter().map(permission)),
        ]),
        Response::Roles(roles) => object([
            header_field(&roles.header),
            nonzero("roles", roles.roles.as_slice()),
        ]),
        Response::Alarms { header, alarms } => object([
            header.and_then(header_field),
            nonempty("alarms", alarms.iter().map(alarm)),
        ]),
        Response::Locks(locks) => coordination::locks_json(locks, printer.hex),
        Response::Backup(listing) => backup::json(listing),
        Response::Certificates(all) => super::certificates::json(all),
        Response::History(listing) => history::json(listing, printer.hex),
        Response::Written { report, dry_run } => {
            history::written_json(report, *dry_run, printer.hex)
        }
        Response::Jobs(jobs) => coordination::jobs_json(jobs, printer.hex),
        Response::Endpoints(endpoints) => registry::endpoints_json(endpoints),
        Response::Marks(marks) => registry::marks_json(marks, printer.hex),
        Response::Service(service) => registry::entries_json(service),
        Response::Services(services) => registry::services_json(services, printer.hex),
        Response::ClusterStatus(report) => super::status::json(report),
        Response::Standby(status) => standby::status_json(status),
        Response::Promoted(promoted) => standby::promoted_json(promoted),
        Response::Demoted(demoted) => standby::demoted_json(demoted),
        Response::Aborted(aborted) => standby::aborted_json(aborted),
        Response::Resumed(resumed) => standby::resumed_json(resumed),
    };
    writeln!(out, "{}", as_go_escapes(&text))?;
    Ok(Written::Yes)
}

/// A field with its encoded value, or None if it is omitted.
type Field = Option<(&'static str, String)>;

fn object(fields: impl IntoIterator<Item = Field>) -> String {
    let fields = fields.into_iter().flatten();
    let fields: Vec<_> = fields
        .map(|(name, value)| format!("\"{name}\":{value}"))
        .collect();
    format!("{{{}}}", fields.join(","))
}

fn array(items: impl Iterator<Item = String>) -> String {
    format!("[{}]", items.collect::<Vec<_>>().join(","))
}

/// Encodes a list like a nil slice in Go: an empty one is `null`.
fn array_or_null(items: impl ExactSizeIterator<Item = String>) -> String {
    if items.len() == 0 {
        "null".to_owned()
    } else {
        array(items)
    }
}

fn raw(name: &'static str, value: String) -> Field {
    Some((name, value))
}

fn always(name: &'static str, value: impl Serialize) -> Field {
    let text = serde_json::to_string(&value).expect("numbers, strings and lists of them are JSON");
    raw(name, text)
}

/// Omits the field if it has Go's zero value.
fn nonzero<T: Serialize + Default + PartialEq>(name: &'static str, value: T) -> Field {
    (value != T::default())
        .then(|| always(name, value))
        .flatten()
}

/// Omits the field if the list is empty.
fn nonempty(name: &'static str, items: impl ExactSizeIterator<Item = String>) -> Field {
    (items.len() > 0).then(|| (name, array(items)))
}

fn base64(bytes: &[u8]) -> String {
    STANDARD.encode(bytes)
}

fn header_fields(header: &Header) -> [Field; 4] {
    [
        nonzero("cluster_id", header.cluster_id),
        nonzero("member_id", header.member_id),
        nonzero("revision", header.revision),
        nonzero("raft_term", header.raft_term),
    ]
}

fn header_field(header: &Header) -> Field {
    raw("header", object(header_fields(header)))
}

fn key_value(kv: &KeyValue) -> String {
    object([
        nonzero("key", base64(&kv.key)),
        nonzero("create_revision", kv.create_revision),
        nonzero("mod_revision", kv.mod_revision),
        nonzero("version", kv.version),
        nonzero("value", base64(&kv.value)),
        nonzero("lease", kv.lease),
    ])
}

fn put(result: &PutResult) -> String {
    let before = result.prev_kv.as_ref().map(|kv| ("prev_kv", key_value(kv)));
    object([header_field(&result.header), before])
}

fn range(result: &RangeResult) -> String {
    object([
        header_field(&result.header),
        nonempty("kvs", result.kvs.iter().map(key_value)),
        nonzero("more", result.more),
        nonzero("count", result.count),
    ])
}

fn deleted(result: &DeleteResult) -> String {
    object([
        header_field(&result.header),
        nonzero("deleted", result.deleted),
        nonempty("prev_kvs", result.prev_kvs.iter().map(key_value)),
    ])
}

fn txn(result: &TxnResult) -> String {
    let responses = result.results.iter().map(|result| {
        let response = match result {
            OpResult::Range(result) => ("response_range", range(result)),
            OpResult::Put(result) => ("response_put", put(result)),
            OpResult::Delete(result) => ("response_delete_range", deleted(result)),
            OpResult::Txn(result) => ("response_txn", txn(result)),
        };
        object([raw("Response", object([Some(response)]))])
    });
    object([
        header_field(&result.header),
        nonzero("succeeded", result.succeeded),
        nonempty("responses", responses),
    ])
}

fn watch(changes: &Changes) -> String {
    object([
        raw("Header", object(header_fields(&changes.header))),
        raw("Events", array(changes.events.iter().map(event))),
        always("CompactRevision", changes.compact_revision),
        always("Canceled", changes.cancelled),
        always("Created", false),
    ])
}

fn event(event: &Event) -> String {
    let kind = match event.kind {
        EventKind::Put => 0,
        EventKind::Delete => 1,
    };
    let before = event.prev_kv.as_ref().map(|kv| ("prev_kv", key_value(kv)));
    object([
        nonzero("type", kind),
        raw("kv", key_value(&event.kv)),
        before,
    ])
}

fn member(member: &Member) -> String {
    object([
        nonzero("ID", member.id),
        nonzero("name", member.name.as_str()),
        nonzero("peerURLs", member.peer_urls.as_slice()),
        nonzero("clientURLs", member.client_urls.as_slice()),
        nonzero("isLearner", member.is_learner),
    ])
}

fn members(members: &[Member]) -> Field {
    nonempty("members", members.iter().map(member))
}

/// Encodes `member list --hex`, for which etcdctl has a different format: without the revision and
/// `isLearner`.
fn members_in_hex(members: &Members) -> String {
    let hex = |id: u64| format!("{id:x}");
    let header = object([
        always("cluster_id", hex(members.header.cluster_id)),
        always("member_id", hex(members.header.member_id)),
        always("raft_term", members.header.raft_term),
    ]);
    let member = |member: &Member| {
        let urls = |urls: &[String]| (!urls.is_empty()).then(|| urls.to_vec());
        object([
            always("ID", hex(member.id)),
            always("name", &member.name),
            always("peerURLs", urls(&member.peer_urls)),
            always("clientURLs", urls(&member.client_urls)),
        ])
    };
    object([
        raw("header", header),
        nonempty("members", members.members.iter().map(member)),
    ])
}

fn health(health: &Health) -> String {
    object([
        always("endpoint", &health.endpoint),
        always("health", health.error.is_none()),
        always("took", keystead_duration::format(health.took)),
        health
            .error
            .as_ref()
            .and_then(|error| always("error", error)),
    ])
}

fn status(status: &Status) -> String {
    let downgrade = status.downgrade.as_ref().map(|downgrade| {
        let fields = object([
            nonzero("enabled", downgrade.enabled),
            nonzero("targetVersion", downgrade.target_version.as_str()),
        ]);
        ("downgradeInfo", fields)
    });
    object([
        header_field(&status.header),
        nonzero("version", status.version.as_str()),
        nonzero("dbSize", status.db_size_bytes),
        nonzero("leader", status.leader),
        nonzero("raftIndex", status.raft_index),
        nonzero("raftTerm", status.raft_term),
        nonzero("raftAppliedIndex", status.raft_applied_index),
        nonzero("errors", status.errors.as_slice()),
        nonzero("dbSizeInUse", status.db_size_in_use_bytes),
        nonzero("isLearner", status.is_learner),
        nonzero("storageVersion", status.storage_version.as_str()),
        nonzero("dbSizeQuota", status.db_size_quota_bytes),
        downgrade,
    ])
}

fn alarm(alarm: &Alarm) -> String {
    let kind = match alarm.kind {
        AlarmKind::NoSpace => 1,
        AlarmKind::Corrupt => 2,
        _ => 0,
    };
    object([nonzero("memberID", alarm.member_id), nonzero("alarm", kind)])
}

fn permission(permission: &Permission) -> String {
    let access = match permission.access {
        Access::Write => 1,
        Access::ReadWrite => 2,
        _ => 0,
    };
    object([
        nonzero("permType", access),
        nonzero("key", base64(&permission.keys.key)),
        nonzero("range_end", base64(&permission.keys.end)),
    ])
}

/// Escapes the characters that Go's encoder escapes for HTML. In JSON they occur only inside
/// strings.
fn as_go_escapes(json: &str) -> String {
    let mut escaped = String::with_capacity(json.len());
    for c in json.chars() {
        match c {
            '<' | '>' | '&' | '\u{2028}' | '\u{2029}' => {
                escaped.push_str(&format!("\\u{:04x}", u32::from(c)));
            }
            _ => escaped.push(c),
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zero_values_are_omitted_as_in_go() {
        let kv = KeyValue {
            key: "k<".into(),
            version: 1,
            ..KeyValue::default()
        };
        assert_eq!(key_value(&kv), r#"{"key":"azw=","version":1}"#);
        let changes = watch(&Changes::default());
        let empty =
            r#"{"Header":{},"Events":[],"CompactRevision":0,"Canceled":false,"Created":false}"#;
        assert_eq!(changes, empty);
        assert_eq!(txn(&TxnResult::default()), r#"{"header":{}}"#);
    }

    #[test]
    fn strings_are_escaped_as_in_go() {
        let name = object([always("name", "<a&b>\u{2028}")]);
        assert_eq!(
            as_go_escapes(&name),
            r#"{"name":"\u003ca\u0026b\u003e\u2028"}"#
        );
    }
}
