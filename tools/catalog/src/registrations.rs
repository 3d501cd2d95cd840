//! Every key of the registry, grouped by service. It remembers which services changed, so that a change costs as much
//! as its own service, however large the registry is.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::mem;
use std::sync::Arc;

use keystead_client::{KeyValue, RegistryEntry};

use crate::instance::Instance;
use crate::service::RegisteredService;

type Key = Arc<[u8]>;

/// The keys below a prefix that hold endpoints.
pub(crate) struct Registrations {
    prefix: Vec<u8>,
    services: HashMap<Arc<str>, BTreeMap<Key, Arc<Instance>>>,
    /// The service of each key. A deletion has no value, and the key alone does not tell where its address begins.
    owners: HashMap<Key, Arc<str>>,
    changed: BTreeSet<Arc<str>>,
}

impl Registrations {
    pub(crate) fn new(prefix: Vec<u8>) -> Registrations {
        Registrations {
            prefix,
            services: HashMap::new(),
            owners: HashMap::new(),
            changed: BTreeSet::new(),
        }
    }

    /// A value that is not an endpoint only removes what the key held before.
    pub(crate) fn put(&mut self, kv: &KeyValue) {
        self.delete(&kv.key);
        let Some(entry) = RegistryEntry::decode(&kv.key, &kv.value) else {
            return;
        };
        // The mark of a maintenance is no registration. An instance that runs meanwhile has a failing one.
        if entry.is_in_maintenance() && entry.process.is_none() {
            return;
        }
        let name = entry.service.strip_prefix(self.prefix.as_slice());
        let name = String::from_utf8_lossy(name.unwrap_or_default());
        let known = self.services.get_key_value(name.as_ref());
        let name = known.map_or_else(|| name.as_ref().into(), |(name, _)| Arc::clone(name));
        let key = Key::from(&kv.key[..]);
        let instance = Instance {
            is_in_maintenance: entry.is_in_maintenance(),
            ..Instance::new(&entry.endpoint, entry.failure.is_none(), kv.mod_revision)
        };
        let instances = self.services.entry(name.clone()).or_default();
        instances.insert(key.clone(), Arc::new(instance));
        self.owners.insert(key, name.clone());
        self.changed.insert(name);
    }

    pub(crate) fn delete(&mut self, key: &[u8]) {
        let Some(name) = self.owners.remove(key) else {
            return;
        };
        if let Some(instances) = self.services.get_mut(&name) {
            instances.remove(key);
            if instances.is_empty() {
                self.services.remove(&name);
            }
        }
        self.changed.insert(name);
    }

    pub(crate) fn clear(&mut self) {
        self.owners.clear();
        let names = self.services.drain().map(|(name, _)| name);
        self.changed.extend(names);
    }

    /// The services that changed since the last call. One that is gone has no instances.
    pub(crate) fn take_changed(&mut self) -> Vec<RegisteredService> {
        let changed = mem::take(&mut self.changed).into_iter();
        let service = |name: Arc<str>| {
            let instances = self.services.get(&name).into_iter();
            let instances = instances.flat_map(BTreeMap::values).cloned().collect();
            RegisteredService::new(name, instances)
        };
        changed.map(service).collect()
    }
}
