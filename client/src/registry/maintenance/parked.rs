//! Keeps the key of a client that does not follow marks, such as Go's or a plain `put`, until its
//! maintenance ends. This file does no I/O.
//!
//! ```text
//!   SERVICE/NAME   becomes   SERVICE#failing/ADDRESS#parked-NAME   {"Op":"failing",...,"Parked":VALUE}
//! ```
//!
//! If the key has a lease, `Parked` is `{"Lease":ID,"Value":VALUE}`, which early builds of 0.1.0 do
//! not restore. The parked key is not attached to that lease: its owner could no longer renew it
//! without the permission to write the parked key.

use keystead_proto::mvccpb::KeyValue;
use percent_encoding::{AsciiSet, CONTROLS, percent_decode, percent_encode};
use serde_json::{Value, json};

use crate::kv::put::Put;
use crate::registry::entry::{self, CheckFailure, RegistryEntry};
use crate::registry::json;

const ID_PREFIX: &str = "#parked-";
const FIELD: &str = "Parked";
/// The ID of a failing endpoint's key must have no `#` and no slash.
const ESCAPED: &AsciiSet = &CONTROLS.add(b'%').add(b'#').add(b'/');

/// The write that keeps the healthy `kv`, from which `entry` was decoded.
pub(super) fn park(kv: &KeyValue, entry: &RegistryEntry, failure: &CheckFailure) -> Put {
    let name = percent_encode(&kv.key[entry::prefix(&entry.service).len()..], ESCAPED);
    let key = [key_prefix(entry), name.to_string().into_bytes()].concat();
    let failing =
        entry::encode_failing(&entry.raw_endpoint(), entry.process.as_ref(), None, failure);
    let value = String::from_utf8_lossy(&kv.value);
    let parked = match kv.lease {
        0 => json!(value),
        lease => json!({"Lease": lease, "Value": value}),
    };
    let failing = String::from_utf8_lossy(&failing);
    Put::new(
        key,
        json::with_field(&failing, FIELD, &entry::to_text(&parked)),
    )
}

/// The write that undoes [`park`]; `None` if `kv` is not a parked key.
pub(super) fn unpark(kv: &KeyValue, entry: &RegistryEntry) -> Option<Put> {
    let name = percent_decode(kv.key.strip_prefix(&key_prefix(entry)[..])?);
    let key: Vec<u8> = entry::prefix(&entry.service)
        .into_iter()
        .chain(name)
        .collect();
    let fields: Value = serde_json::from_slice(&kv.value).ok()?;
    let (value, lease) = match &fields[FIELD] {
        // Early builds of 0.1.0 attach the parked key to the lease.
        Value::String(value) => (value.as_str(), kv.lease),
        leased => (leased["Value"].as_str()?, leased["Lease"].as_i64()?),
    };
    Some(Put {
        lease,
        ..Put::new(key, value.to_owned())
    })
}

fn key_prefix(entry: &RegistryEntry) -> Vec<u8> {
    let (service, address) = (
        entry::failing_prefix(&entry.service),
        &entry.endpoint.address,
    );
    [&service, address.as_bytes(), ID_PREFIX.as_bytes()].concat()
}

#[cfg(test)]
mod tests {
    use std::time::UNIX_EPOCH;

    use bytes::Bytes;

    use super::*;

    #[test]
    fn a_parked_key_is_in_maintenance_and_returns_as_it_was() {
        let value = r#"{ "Addr": "http://a/b", "Metadata": {"z": 1.0, "a": "é"} }"#;
        for key in [&b"svc/api/http://a/b#2a"[..], b"svc/api/%41 \xff"] {
            let kv = KeyValue {
                key: Bytes::from_static(key),
                value: value.into(),
                lease: 7,
                ..KeyValue::default()
            };
            let healthy = RegistryEntry::decode(&kv.key, &kv.value).expect("an entry");
            let put = park(&kv, &healthy, &CheckFailure::of_maintenance("", UNIX_EPOCH));
            assert_eq!(put.lease, 0);
            let parked = KeyValue {
                key: put.key,
                value: put.value,
                lease: put.lease,
                ..KeyValue::default()
            };
            let entry = RegistryEntry::decode(&parked.key, &parked.value).expect("an entry");
            assert!(entry.is_in_maintenance() && entry.endpoint == healthy.endpoint);
            let back = unpark(&parked, &entry).expect("it is parked");
            assert_eq!((back.key, back.value, back.lease), (kv.key, kv.value, 7));
        }
    }

    #[test]
    fn a_key_that_an_older_client_has_parked_returns_with_its_lease() {
        let parked = KeyValue {
            key: "api#failing/a:1#parked-one".into(),
            value: r#"{"Op":"failing","Address":"a:1","Reason":"","Since":0,"Parked":"value"}"#
                .into(),
            lease: 7,
            ..KeyValue::default()
        };
        let entry = RegistryEntry::decode(&parked.key, &parked.value).expect("an entry");
        let expected = Put {
            lease: 7,
            ..Put::new("api/one", "value")
        };
        assert_eq!(unpark(&parked, &entry), Some(expected));
    }
}
