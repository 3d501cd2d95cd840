//! Explains why a key among a service's is no endpoint. Programs on other clients often store the
//! bare address, and their service would otherwise look empty for no reason.

use std::collections::HashSet;

use keystead_proto::mvccpb::KeyValue;
use serde_json::{Map, Value};

use super::entry::RegistryEntry;
use super::maintenance::mark::MaintenanceMark;

/// Enough to show the pattern. It bounds the log and the memory if instances come and go.
const MAX_REPORTED_KEYS: usize = 100;

/// The keys that a reader of the registry has skipped and reported.
#[derive(Debug, Default)]
pub struct SkippedKeys(HashSet<Vec<u8>>);

impl SkippedKeys {
    /// The warning for a key that exists but is no part of the registry, at most once for each key.
    /// It does not quote the value, which may be a secret.
    pub fn warning(&mut self, kv: &KeyValue) -> Option<String> {
        if self.0.len() == MAX_REPORTED_KEYS
            || self.0.contains(&kv.key[..])
            || RegistryEntry::decode(&kv.key, &kv.value).is_some()
            || MaintenanceMark::decode(&kv.key, &kv.value).is_some()
        {
            return None;
        }
        self.0.insert(kv.key.to_vec());

        let key = String::from_utf8_lossy(&kv.key);
        let cause = match serde_json::from_slice::<Map<String, Value>>(&kv.value) {
            Ok(_) => "has no address in the field Addr",
            Err(_) => "is not a JSON object",
        };
        let last = match self.0.len() {
            MAX_REPORTED_KEYS => "; further keys are not reported",
            _ => "",
        };
        Some(format!(
            r#"skipped the key {key:?}, whose value {cause}; an endpoint is stored as {{"Addr":"HOST:PORT"}}{last}"#
        ))
    }
}
