//! Every key of the registry, grouped by service. It remembers which services changed, so that a
//! change costs as much as its own service, however large the registry is.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::mem;
use std::sync::Arc;

use keystead_client::{Fallback, KeyValue, RegistryEntry, SkippedKeys};
use tokio::time::Instant;

use crate::instance::Instance;
use crate::service::RegisteredService;

type Key = Arc<[u8]>;

/// The keys below a prefix that hold endpoints.
pub(crate) struct Registrations {
    prefix: Vec<u8>,
    services: HashMap<Arc<str>, BTreeMap<Key, Arc<Instance>>>,
    /// The service of each key. A deletion has no value, and the key alone does not tell where its
    /// address begins.
    owners: HashMap<Key, Arc<str>>,
    changed: BTreeSet<Arc<str>>,
    skipped: SkippedKeys,
    pub(crate) fallback: Fallback<Arc<str>, Arc<Instance>>,
}

impl Registrations {
    pub(crate) fn new(prefix: Vec<u8>) -> Registrations {
        Registrations {
            prefix,
            services: HashMap::new(),
            owners: HashMap::new(),
            changed: BTreeSet::new(),
            skipped: SkippedKeys::default(),
            fallback: Fallback::new(Instant::now()),
        }
    }

    /// A value that is not an endpoint only removes what the key held before.
    pub(crate) fn put(&mut self, kv: &KeyValue) {
        self.delete(&kv.key);
        let Some(entry) = RegistryEntry::decode(&kv.key, &kv.value) else {
            if let Some(warning) = self.skipped.warning(kv) {
                tracing::warn!("{warning}");
            }
            return;
        };
        let name = entry.service.strip_prefix(self.prefix.as_slice());
        let name = String::from_utf8_lossy(name.unwrap_or_default());
        let known = self.services.get_key_value(name.as_ref());
        let name = known.map_or_else(|| name.as_ref().into(), |(name, _)| Arc::clone(name));
        self.fallback
            .written(&name, &entry.endpoint.redacted_address(), Instant::now());
        self.changed.insert(name.clone());

        // The mark of a maintenance is no registration. An instance that runs meanwhile has a
        // failing one.
        if entry.is_in_maintenance() && entry.process.is_none() {
            return;
        }
        let key = Key::from(&kv.key[..]);
        let instance = Instance {
            is_in_maintenance: entry.is_in_maintenance(),
            has_lease: kv.lease != 0,
            ..Instance::new(&entry.endpoint, entry.failure.is_none(), kv.mod_revision)
        };
        let instances = self.services.entry(name.clone()).or_default();
        instances.insert(key.clone(), Arc::new(instance));
        self.owners.insert(key, name);
    }

    pub(crate) fn delete(&mut self, key: &[u8]) {
        let Some(name) = self.owners.remove(key) else {
            return;
        };
        if let Some(instances) = self.services.get_mut(&name) {
            if let Some(gone) = instances
                .remove(key)
                .filter(|it| it.is_healthy && it.has_lease)
            {
                self.fallback
                    .deleted(&name, &gone.address, gone.clone(), Instant::now());
            }
            if instances.is_empty() {
                self.services.remove(&name);
            }
        }
        self.changed.insert(name);
    }

    pub(crate) fn clear(&mut self) {
        for key in Vec::from_iter(self.owners.keys().cloned()) {
            self.delete(&key);
        }
    }

    /// The services that changed since the last call. One that is gone is empty.
    pub(crate) fn take_changed(&mut self) -> Vec<RegisteredService> {
        self.changed.extend(self.fallback.expire(Instant::now()));
        let changed = mem::take(&mut self.changed).into_iter();
        let service = |name: Arc<str>| {
            let instances = self.services.get(&name).into_iter();
            let instances = instances.flat_map(BTreeMap::values).cloned().collect();
            RegisteredService::new(name.clone(), instances)
                .with_fallback(self.fallback.endpoints(&name))
        };
        changed.map(service).collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn put(registrations: &mut Registrations, key: &str, value: Value) {
        registrations.put(&KeyValue {
            key: key.to_owned().into(),
            value: value.to_string().into(),
            lease: i64::from(key != "api/unleased"),
            ..KeyValue::default()
        });
    }

    fn usable(registrations: &mut Registrations) -> Vec<String> {
        let service = registrations.take_changed().remove(0);
        let usable = service.usable(service.known());
        usable.iter().map(|it| it.address.to_string()).collect()
    }

    #[test]
    fn a_service_falls_back_to_expired_endpoints_until_one_is_registered() {
        let all = &mut Registrations::new(Vec::new());
        for address in ["expired", "failing", "marked", "unleased"] {
            put(all, &format!("api/{address}"), json!({ "Addr": address }));
        }
        all.fallback.set_connected(false, Instant::now());
        all.clear();
        for (key, op, address) in [
            ("api#failing/failing#1", "failing", "failing"),
            ("api/marked#maintenance", "maintenance", "marked"),
        ] {
            let value = json!({"Op": op, "Address": address, "Reason": "", "Since": 1});
            put(all, key, value);
        }
        assert_eq!(usable(all), ["expired"]);
        put(all, "api/new", json!({"Addr": "new"}));
        assert_eq!(usable(all), ["new"]);
    }
}
