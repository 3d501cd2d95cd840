//! The endpoints in keys of the registry, and the fields that a template sees of them.

use std::collections::BTreeMap;

use keystead_client::{Endpoint, Host, KeyValue, RegistryEntry};
use minijinja::{Error, State, Value};

use super::json;

/// The largest weight that HAProxy takes.
const MAX_WEIGHT: f64 = 256.0;

/// The healthy endpoints of each service, in the order of their addresses, so that a restart
/// changes no file. Of the registrations of one address, the latest counts. A service with only
/// failing endpoints has an empty list.
pub(super) fn by_service(kvs: &[KeyValue]) -> BTreeMap<String, Vec<Endpoint>> {
    let mut oldest_first = Vec::from_iter(kvs);
    oldest_first.sort_by_key(|kv| kv.mod_revision);
    let mut services = BTreeMap::<String, BTreeMap<String, Endpoint>>::new();
    for kv in oldest_first {
        let Some(entry) = RegistryEntry::decode(&kv.key, &kv.value) else {
            continue;
        };
        let name = String::from_utf8_lossy(&entry.service).into_owned();
        let endpoints = services.entry(name).or_default();
        if entry.failure.is_none() {
            endpoints.insert(entry.endpoint.address.clone(), entry.endpoint);
        }
    }
    let services = services.into_iter();
    services
        .map(|(name, endpoints)| (name, endpoints.into_values().collect()))
        .collect()
}

/// A list with the fields of each endpoint.
pub(super) fn describe(state: &State, endpoints: &[Endpoint]) -> Result<Value, Error> {
    let weighted = endpoints.iter().zip(whole_weights(endpoints));
    weighted
        .map(|(it, weight)| fields(state, it, weight))
        .collect()
}

/// A field that the endpoint lacks is undefined.
fn fields(state: &State, endpoint: &Endpoint, weight: u16) -> Result<Value, Error> {
    let metadata = match &endpoint.metadata {
        serde_json::Value::Null => Value::from_pairs::<_, &str, Value>([]),
        metadata => json::convert(state, metadata)?,
    };
    let mut fields = vec![
        ("address", Value::from(&endpoint.address)),
        ("weight", weight.into()),
        ("tags", endpoint.tags().collect()),
        ("metadata", metadata),
    ];
    fields.extend(endpoint.zone().map(|zone| ("zone", zone.into())));
    if let Ok(location) = endpoint.location() {
        let host = match &location.host {
            Host::Ip(address) => address.to_string(),
            Host::Name(name) => name.to_string(),
        };
        if matches!(location.host, Host::Ip(_)) {
            fields.push(("ip", Value::from(&host)));
        }
        fields.push(("host", host.into()));
        fields.push(("secure", location.is_https.into()));
        if let Some(port) = location.port {
            fields.push(("port", port.into()));
            fields.push(("host_port", location.to_string().into()));
        }
    }
    Ok(Value::from_pairs(fields))
}

/// The weights as proxies take them. Others than small whole numbers keep their proportions, and
/// only 0 becomes 0.
fn whole_weights(endpoints: &[Endpoint]) -> impl Iterator<Item = u16> {
    let weights = || endpoints.iter().map(Endpoint::weight);
    let are_plain = weights().all(|it| it.fract() == 0.0 && it <= MAX_WEIGHT);
    let heaviest = weights().fold(0.0, f64::max);
    weights().map(move |weight| {
        if are_plain || weight == 0.0 {
            return weight as u16;
        }
        ((weight / heaviest * MAX_WEIGHT).round() as u16).max(1)
    })
}
