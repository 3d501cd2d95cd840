//! Reads services once, with their healthy and their failing endpoints.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::entry::{self, Addresses, RegistryEntry};
use crate::client::Client;
use crate::kv::scan::Scan;
use crate::types::error::Result;
use crate::types::key_range::KeyRange;

/// The endpoints of a service at one revision. Each address appears once, in key order.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Service {
    /// The name of the service.
    pub name: Bytes,
    /// The addresses that have a healthy registration.
    pub healthy: Vec<RegistryEntry>,
    /// The addresses whose registrations are all failing, and those
    /// [in maintenance](RegistryEntry::is_in_maintenance). Each entry has a `failure`.
    pub failing: Vec<RegistryEntry>,
}

impl Client {
    /// Reads every service whose name begins with `prefix`, in the order of the names. Other keys
    /// are skipped.
    ///
    /// # Errors
    /// See [`Scanner::next_batch`](crate::Scanner::next_batch).
    pub async fn services(&self, prefix: impl Into<Bytes>) -> Result<Vec<Service>> {
        let client = self.for_bulk_call();
        let prefix = prefix.into();
        let mut services = BTreeMap::<Bytes, Addresses>::new();
        let mut scanner = client.scan(Scan::new(KeyRange::prefix(prefix.clone())));
        while let Some(kv) = scanner.next().await? {
            if let Some(entry) = RegistryEntry::decode(&kv.key, &kv.value)
                && entry.service.starts_with(&prefix)
            {
                services
                    .entry(entry.service.clone())
                    .or_default()
                    .add(entry, &kv);
            }
        }
        let services = services.into_iter();
        Ok(services
            .map(|(name, addresses)| Service::new(name, addresses))
            .collect())
    }

    /// Reads one service, without the services below it. An unknown service has no endpoints.
    ///
    /// # Errors
    /// `PermissionDenied`: the user must be able to read the prefixes `NAME/` and `NAME#failing/`.
    /// See also [`Scanner::next_batch`](crate::Scanner::next_batch).
    pub async fn service(&self, name: impl Into<Bytes>) -> Result<Service> {
        let client = self.for_bulk_call();
        let name = name.into();
        let mut addresses = Addresses::default();
        let mut revision = 0;
        for prefix in [entry::prefix(&name), entry::failing_prefix(&name)] {
            let mut scanner = client.scan(Scan {
                revision,
                ..Scan::new(KeyRange::prefix(prefix))
            });
            while let Some(kv) = scanner.next().await? {
                if let Some(entry) = RegistryEntry::decode(&kv.key, &kv.value)
                    && entry.service == name
                {
                    addresses.add(entry, &kv);
                }
            }
            revision = scanner.revision();
        }
        Ok(Service::new(name, addresses))
    }
}

impl Service {
    fn new(name: Bytes, addresses: Addresses) -> Service {
        let (healthy, failing) = addresses
            .into_entries()
            .partition(|entry| entry.failure.is_none());
        Service {
            name,
            healthy,
            failing,
        }
    }
}

#[cfg(test)]
mod tests {
    use keystead_proto::mvccpb::KeyValue;
    use serde_json::Value;

    use super::*;
    use crate::{MaintenanceMark, MaintenanceTarget};

    #[derive(serde::Deserialize)]
    struct Case {
        name: String,
        /// The keys with their values, the oldest first.
        keys: Vec<(String, Value)>,
        /// The endpoints and the hosts in maintenance, sorted.
        listed: Vec<String>,
    }

    fn describe(entry: RegistryEntry) -> String {
        let state = match (&entry.failure, entry.endpoint.zone()) {
            (Some(it), _) if it.maintenance => it.reason.replace("in maintenance:", "maintenance"),
            (Some(it), _) => format!("failing {}", it.reason),
            (None, Some(zone)) => format!("healthy zone: {zone}"),
            (None, None) => "healthy".to_owned(),
        };
        let service = entry.service.escape_ascii();
        format!("{service} {} {state}", entry.endpoint.address)
    }

    /// The web UI runs the same cases.
    #[test]
    fn services_are_listed_from_the_keys_of_the_registry() {
        let table = include_str!("../../tests/services.json");
        for case in serde_json::from_str::<Vec<Case>>(table).expect("the table is valid") {
            let (mut services, mut listed) = (BTreeMap::<Bytes, Addresses>::new(), Vec::new());
            for (mod_revision, (key, value)) in (1..).zip(case.keys) {
                let kv = KeyValue {
                    key: key.into(),
                    value: value.to_string().into(),
                    mod_revision,
                    ..KeyValue::default()
                };
                if let Some(entry) = RegistryEntry::decode(&kv.key, &kv.value) {
                    let addresses = services.entry(entry.service.clone()).or_default();
                    addresses.add(entry, &kv);
                } else if let Some(mark) = MaintenanceMark::decode(&kv.key, &kv.value)
                    && let MaintenanceTarget::Host { prefix, host } = &mark.target
                {
                    let prefix = prefix.escape_ascii();
                    listed.push(format!("host {prefix} {host} {}", mark.reason));
                }
            }
            let entries = services.into_values().flat_map(Addresses::into_entries);
            listed.extend(entries.map(describe));
            listed.sort();
            assert_eq!(listed, case.listed, "{}", case.name);
        }
    }
}
