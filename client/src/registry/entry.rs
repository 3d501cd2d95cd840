//! The stored form of the registry. This file does no I/O.
//!
//! ```text
//!   SERVICE/ADDRESS             {"Op":0,"Addr":"10.0.0.1:80","Metadata":{"zone":"a"},"Process":{"host":"web-1",...}}
//!   SERVICE/ADDRESS#ID          the same, while another registration holds the key above
//!   SERVICE#failing/ADDRESS#ID  {"Op":"failing","Address":...,"Reason":...,"Since":...,"Metadata":...,"Process":...}
//! ```
//!
//! The first two are the form of Go's `naming/endpoints`, which ignores fields that it does not
//! know. The third can lie below the prefix of a shorter service's name; Go skips it there, because
//! its `Op` is not a number. It skips the maintenance marks for the same reason.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::time::{SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use keystead_proto::mvccpb::KeyValue;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::endpoint::Endpoint;
use super::json;
use super::raw_endpoint::RawEndpoint;
use crate::process::{Process, from_unix_secs, unix_secs};

/// What follows the service's name in the keys of failing endpoints.
const FAILING: &[u8] = b"#failing";
/// What follows the address in the key of an instance's maintenance mark, and the `Op` of every
/// mark.
pub(super) const MARK_SUFFIX: &[u8] = b"#maintenance";
pub(super) const MARK_OP: &str = "maintenance";

/// The longest reason that is kept. It has room for an error with its causes, and keeps a
/// response's body out of the store.
pub(super) const MAX_REASON_BYTES: usize = 512;

/// One key of the registry: a registration of an endpoint, healthy or failing, or the mark of an
/// instance in maintenance.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RegistryEntry {
    /// The name of the service.
    pub service: Bytes,
    /// The address and its metadata.
    pub endpoint: Endpoint,
    /// Why the endpoint is out of rotation; `None` for a healthy endpoint.
    pub failure: Option<CheckFailure>,
    /// The process that registered the endpoint; `None` if another kind of client did.
    pub process: Option<Process>,
    /// The metadata as it is stored.
    metadata: String,
}

/// Why an endpoint is failing.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct CheckFailure {
    /// What a failed check returned. This client keeps the first 512 bytes. In maintenance it is
    /// `in maintenance`, followed by a colon and the operator's reason if there is one.
    pub reason: String,
    /// When the endpoint began to count as failing, by the clock of its host. It is stored in whole
    /// seconds.
    pub since: SystemTime,
    /// An operator has taken the endpoint out of rotation, whatever its check says: see
    /// [`Client::start_maintenance`](crate::Client::start_maintenance).
    pub maintenance: bool,
}

/// The widest maintenance marks that a registration follows by itself. Its values tell that to
/// operators.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Follows {
    Instance,
    Host,
}

impl CheckFailure {
    pub(super) fn of_maintenance(reason: &str, since: SystemTime) -> CheckFailure {
        CheckFailure {
            reason: match reason {
                "" => "in maintenance".to_owned(),
                _ => format!("in maintenance: {reason}"),
            },
            since,
            maintenance: true,
        }
    }
}

impl Follows {
    /// `None` if the client that wrote the value follows no marks.
    pub(super) fn of(value: &[u8]) -> Option<Follows> {
        let value: Value = serde_json::from_slice(value).ok()?;
        Follows::deserialize(&value["Follows"]).ok()
    }
}

impl RegistryEntry {
    /// Decodes a key and its value; `None` if they are not an entry of the registry.
    ///
    /// Several keys can have the same service and address. Count such an address once, with the
    /// metadata of the key that has the highest mod revision, and as failing only if none of its
    /// keys is healthy.
    pub fn decode(key: &[u8], value: &[u8]) -> Option<RegistryEntry> {
        let mut fields: Map<String, Value> = serde_json::from_slice(value).ok()?;
        let (service, endpoint, failure) = if fields.get("Op").is_some_and(|op| op == "failing") {
            let endpoint = take_endpoint(&mut fields, "Address")?;
            let service = before_address(key, &endpoint.address)?.strip_suffix(FAILING)?;
            let failure = CheckFailure {
                reason: String::deserialize(fields.remove("Reason")?).ok()?,
                since: from_unix_secs(fields.remove("Since")?).unwrap_or(UNIX_EPOCH),
                maintenance: fields.get("Maintenance") == Some(&Value::Bool(true)),
            };
            (service, endpoint, Some(failure))
        } else if fields.get("Op").is_some_and(|op| op == MARK_OP) {
            let endpoint = take_endpoint(&mut fields, "Address")?;
            let service = before_address(key.strip_suffix(MARK_SUFFIX)?, &endpoint.address)?;
            let since = from_unix_secs(fields.remove("Since")?).ok()?;
            let failure = CheckFailure::of_maintenance(fields.get("Reason")?.as_str()?, since);
            (service, endpoint, Some(failure))
        } else {
            let endpoint = take_endpoint(&mut fields, "Addr")?;
            // Go lets users choose the last part of the key.
            let service = before_address(key, &endpoint.address).or_else(|| before_last(key, b'/'));
            (service?, endpoint, None)
        };
        let process = fields.remove("Process");
        let metadata = json::field(str::from_utf8(value).ok()?, "Metadata").unwrap_or("null");
        Some(RegistryEntry {
            service: Bytes::copy_from_slice(service),
            endpoint: Endpoint {
                metadata: json::parse(metadata).ok()?,
                ..endpoint
            },
            metadata: metadata.to_owned(),
            failure,
            process: process.and_then(|process| Process::deserialize(process).ok()),
        })
    }

    /// The endpoint with its metadata exactly as it was registered.
    pub fn raw_endpoint(&self) -> RawEndpoint {
        RawEndpoint {
            address: self.endpoint.address.clone(),
            metadata: self.metadata.clone(),
        }
    }

    /// Whether an operator has taken the endpoint out of rotation.
    pub fn is_in_maintenance(&self) -> bool {
        self.failure.as_ref().is_some_and(|it| it.maintenance)
    }
}

/// Removes `/ADDRESS` or `/ADDRESS#ID` from the end of a key.
fn before_address<'a>(key: &'a [u8], address: &str) -> Option<&'a [u8]> {
    let strip = |key: &'a [u8]| key.strip_suffix(address.as_bytes())?.strip_suffix(b"/");
    let without_id = before_last(key, b'#').filter(|rest| !key[rest.len()..].contains(&b'/'));
    strip(key).or_else(|| strip(without_id?))
}

fn before_last(key: &[u8], separator: u8) -> Option<&[u8]> {
    Some(&key[..key.iter().rposition(|&byte| byte == separator)?])
}

fn take_endpoint(fields: &mut Map<String, Value>, address_field: &str) -> Option<Endpoint> {
    match fields.remove(address_field)? {
        Value::String(address) if !address.is_empty() => Some(Endpoint {
            address,
            metadata: fields.remove("Metadata").unwrap_or_default(),
        }),
        _ => None,
    }
}

/// Decodes the value of a healthy endpoint. `None` for every other value.
pub(super) fn healthy_endpoint(value: &[u8]) -> Option<Endpoint> {
    take_endpoint(&mut serde_json::from_slice(value).ok()?, "Addr")
}

/// The `sibling` with which a value was encoded.
pub(super) fn sibling(value: &[u8]) -> u64 {
    let value: Value = serde_json::from_slice(value).unwrap_or_default();
    value["Sibling"].as_u64().unwrap_or(0)
}

/// Collects one entry for each address, in the order of the addresses' first keys.
#[derive(Default)]
pub(super) struct Addresses {
    entries: Vec<RegistryEntry>,
    /// The index of each address's entry, and the rank of that entry.
    known: HashMap<String, (usize, (bool, bool, i64))>,
}

impl Addresses {
    /// Adds the entry that was decoded from `kv`. A healthy entry ranks first, then one in
    /// maintenance, then a newer one.
    pub(super) fn add(&mut self, entry: RegistryEntry, kv: &KeyValue) {
        let is_healthy = entry.failure.is_none();
        let rank = (is_healthy, entry.is_in_maintenance(), kv.mod_revision);
        match self.known.entry(entry.endpoint.address.clone()) {
            Entry::Vacant(vacant) => {
                vacant.insert((self.entries.len(), rank));
                self.entries.push(entry);
            }
            Entry::Occupied(mut occupied) => {
                let (index, best) = occupied.get_mut();
                if rank > *best {
                    *best = rank;
                    self.entries[*index] = entry;
                }
            }
        }
    }

    pub(super) fn into_entries(self) -> impl Iterator<Item = RegistryEntry> {
        self.entries.into_iter()
    }
}

/// The prefix of the keys of a service's healthy endpoints.
pub(super) fn prefix(service: &[u8]) -> Bytes {
    [service, b"/"].concat().into()
}

/// The prefix of the keys of a service's failing endpoints.
pub(super) fn failing_prefix(service: &[u8]) -> Bytes {
    [service, FAILING, b"/"].concat().into()
}

/// The key of an address.
pub(super) fn key(service: &[u8], address: &str) -> Bytes {
    [&prefix(service), address.as_bytes()].concat().into()
}

/// Encodes a healthy endpoint as Go does, with the process that registers it. `sibling`
/// distinguishes the registrations of one address that share a lease; the first has 0, which is not
/// written.
pub(super) fn encode(
    endpoint: &RawEndpoint,
    process: &Process,
    follows: Option<Follows>,
    sibling: u64,
) -> Bytes {
    /// Go's fields come first, in its order. `Op` is left over from an older version of its
    /// package, and is always 0.
    #[derive(Serialize)]
    #[serde(rename_all = "PascalCase")]
    struct Healthy<'a> {
        op: u8,
        addr: &'a str,
        metadata: (),
        process: &'a Process,
        #[serde(skip_serializing_if = "Option::is_none")]
        follows: Option<Follows>,
        #[serde(skip_serializing_if = "Option::is_none")]
        sibling: Option<u64>,
    }
    with_metadata(
        endpoint,
        &Healthy {
            op: 0,
            addr: &endpoint.address,
            metadata: (),
            process,
            follows,
            sibling: (sibling > 0).then_some(sibling),
        },
    )
}

/// Encodes a failing endpoint.
pub(super) fn encode_failing(
    endpoint: &RawEndpoint,
    process: Option<&Process>,
    follows: Option<Follows>,
    failure: &CheckFailure,
) -> Bytes {
    #[derive(Serialize)]
    #[serde(rename_all = "PascalCase")]
    struct Failing<'a> {
        op: &'a str,
        address: &'a str,
        reason: &'a str,
        #[serde(serialize_with = "unix_secs")]
        since: SystemTime,
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        maintenance: bool,
        metadata: (),
        #[serde(skip_serializing_if = "Option::is_none")]
        process: Option<&'a Process>,
        #[serde(skip_serializing_if = "Option::is_none")]
        follows: Option<Follows>,
    }
    with_metadata(
        endpoint,
        &Failing {
            op: "failing",
            address: &endpoint.address,
            reason: &failure.reason,
            since: failure.since,
            maintenance: failure.maintenance,
            metadata: (),
            process,
            follows,
        },
    )
}

/// Encodes the metadata of an endpoint as Go does.
pub(super) fn to_raw(endpoint: Endpoint) -> RawEndpoint {
    RawEndpoint {
        metadata: to_text(&endpoint.metadata),
        address: endpoint.address,
    }
}

/// Encodes `value`, with the endpoint's text in its field `Metadata`.
fn with_metadata(endpoint: &RawEndpoint, value: &impl Serialize) -> Bytes {
    json::with_field(&to_text(value), "Metadata", &endpoint.metadata).into()
}

pub(super) fn to_json(value: &impl Serialize) -> Bytes {
    to_text(value).into()
}

pub(super) fn to_text(value: &impl Serialize) -> String {
    let json = serde_json::to_string(value).expect("strings, numbers and JSON are JSON");
    // Go escapes characters that are special in HTML or JavaScript. In JSON they occur only inside
    // strings.
    let mut escaped = String::with_capacity(json.len());
    for letter in json.chars() {
        match letter {
            '<' | '>' | '&' | '\u{2028}' | '\u{2029}' => {
                escaped.push_str(&format!("\\u{:04x}", u32::from(letter)));
            }
            _ => escaped.push(letter),
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn values_are_encoded_as_by_go_and_decoded_again() {
        for (metadata, written) in [
            (
                Value::Null,
                r#"{"Op":0,"Addr":"10.0.0.1:80","Metadata":null}"#,
            ),
            (
                json!("<a & b>\u{2028}é"),
                r#"{"Op":0,"Addr":"10.0.0.1:80","Metadata":"\u003ca \u0026 b\u003e\u2028é"}"#,
            ),
            (
                json!({"zone": "a", "weight": 3, "tags": [1.5, true]}),
                r#"{"Op":0,"Addr":"10.0.0.1:80","Metadata":{"tags":[1.5,true],"weight":3,"zone":"a"}}"#,
            ),
        ] {
            let endpoint = Endpoint {
                metadata,
                ..Endpoint::new("10.0.0.1:80")
            };
            let process = Process {
                host: "<web>".to_owned(),
                program: "api".to_owned(),
                pid: 7,
                since: std::time::UNIX_EPOCH,
            };
            let by_go = written.strip_suffix('}').expect("it is an object");
            let with_process = format!(
                r#"{by_go},"Process":{{"host":"\u003cweb\u003e","program":"api","pid":7,"since":0}}}}"#
            );
            assert_eq!(
                encode(&to_raw(endpoint.clone()), &process, None, 0),
                with_process
            );
            for value in [written, &with_process] {
                assert_eq!(healthy_endpoint(value.as_bytes()), Some(endpoint.clone()));
            }
        }
        assert_eq!(
            key(b"services/api", "10.0.0.1:80"),
            "services/api/10.0.0.1:80"
        );
    }

    #[test]
    fn values_of_other_clients_are_decoded_or_skipped() {
        assert_eq!(
            healthy_endpoint(br#"{"Addr":"a:1"}"#),
            Some(Endpoint::new("a:1"))
        );
        assert_eq!(
            healthy_endpoint(br#"{"Op":1,"Addr":"a:1","Metadata":null,"More":[]}"#),
            Some(Endpoint::new("a:1"))
        );
        let nothings = ["", "a:1", r#"["a:1"]"#, r#"{"Addr":1}"#, r#"{"Addr":""}"#];
        for none in nothings.into_iter().chain([r#"{"Metadata":1}"#]) {
            assert_eq!(healthy_endpoint(none.as_bytes()), None, "{none}");
        }
    }

    #[test]
    fn a_failing_endpoint_is_decoded_again_and_is_not_healthy() {
        let (endpoint, process) = (Endpoint::new("a:1"), Process::current("api"));
        let failure = CheckFailure {
            reason: "status 500".to_owned(),
            since: UNIX_EPOCH + std::time::Duration::from_secs(7),
            maintenance: false,
        };
        let value = encode_failing(&to_raw(endpoint.clone()), Some(&process), None, &failure);
        let start =
            r#"{"Op":"failing","Address":"a:1","Reason":"status 500","Since":7,"Metadata":null,"#;
        assert!(value.starts_with(start.as_bytes()), "{value:?}");
        let expected = RegistryEntry {
            service: "svc/api".into(),
            endpoint,
            failure: Some(failure),
            process: Some(process),
            metadata: "null".to_owned(),
        };
        assert_eq!(
            RegistryEntry::decode(b"svc/api#failing/a:1#2a", &value),
            Some(expected)
        );
        assert_eq!(RegistryEntry::decode(b"svc/api/a:1", &value), None);
        assert_eq!(healthy_endpoint(&value), None);
    }
}
