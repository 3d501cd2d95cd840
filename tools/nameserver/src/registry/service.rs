//! A service at one revision, with the data of its records prepared. It never changes: a new one
//! replaces it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use keystead_catalog::{Instance, RegisteredService};
use keystead_client::host_name::BadName;

use super::records::Records;
use crate::domain::{Domain, tag_path};

/// A service. Only its usable endpoints have records.
#[derive(Debug)]
pub(crate) struct Service {
    /// The name without the registry's prefix.
    pub name: Arc<str>,
    /// Its place below the domain.
    pub path: Result<String, BadName>,
    /// One registration of each address, in the order of the addresses.
    pub instances: Box<[Arc<Instance>]>,
    pub records: Records,
    /// The records by [`tag_path`]. A tag of failing endpoints has empty ones.
    pub tagged: BTreeMap<String, Records>,
    /// The host names outside the domain, without a final dot. Those of failing endpoints are among
    /// them, so that their addresses are known when they recover.
    pub foreign_hosts: BTreeSet<Arc<str>>,
}

impl Service {
    pub(super) fn new(service: RegisteredService, domain: &Domain) -> Self {
        let host_names = service.known().filter_map(Instance::host_name);
        let foreign_hosts = host_names.filter(|it| !domain.contains(it));
        Service {
            path: domain.path_of(&service.name),
            records: Records::new(&service.usable(service.known())),
            tagged: tagged(&service),
            foreign_hosts: foreign_hosts.map(Arc::from).collect(),
            name: service.name,
            instances: service.instances,
        }
    }

    /// Whether the name has neither capitals nor dots. Only one such name leads to each path.
    pub(super) fn has_plain_name(&self) -> bool {
        let is_plain = |it: u8| it != b'.' && !it.is_ascii_uppercase();
        self.name.bytes().all(is_plain)
    }
}

fn tagged(service: &RegisteredService) -> BTreeMap<String, Records> {
    let mut by_tag = BTreeMap::<String, Vec<&Instance>>::new();
    for instance in service.known() {
        for tag in instance.tags.iter().filter_map(|it| tag_path(it)) {
            by_tag.entry(tag).or_default().push(instance);
        }
    }
    let groups = by_tag.into_iter();
    groups
        .map(|(tag, group)| (tag, Records::new(&service.usable(group))))
        .collect()
}

#[cfg(test)]
mod tests {
    use keystead_client::Endpoint;
    use serde_json::json;

    use super::*;

    /// A service from the address, the health and the weight of its registrations, oldest first.
    fn service(registrations: &[(&str, bool, f64)]) -> Service {
        let instances = (1..).zip(registrations);
        let instances = instances.map(|(revision, &(address, is_healthy, weight))| {
            let endpoint = Endpoint {
                metadata: json!({ "weight": weight }),
                ..Endpoint::new(address)
            };
            Arc::new(Instance::new(&endpoint, is_healthy, revision))
        });
        let domain = "keystead".parse().expect("a domain");
        Service::new(
            RegisteredService::new("api".into(), instances.collect()),
            &domain,
        )
    }

    fn weights(service: &Service) -> Vec<u16> {
        service.records.targets.iter().map(|it| it.weight).collect()
    }

    #[test]
    fn the_latest_healthy_registration_of_an_address_counts() {
        let service = service(&[("a:1", true, 1.0), ("a:1", true, 2.0), ("a:1", false, 3.0)]);
        assert_eq!((service.instances.len(), weights(&service)), (1, vec![512]));
    }

    #[test]
    fn no_record_appears_twice() {
        let addresses = ["10.0.0.1:80", "http://10.0.0.1", "10.0.0.1:81", "10.0.0.1"];
        let service = service(&addresses.map(|address| (address, true, 1.0)));
        let ports: Vec<_> = service.records.targets.iter().map(|it| it.port).collect();
        assert_eq!((service.records.ipv4.len(), ports), (1, vec![80, 81]));
    }

    #[test]
    fn weights_keep_their_proportions() {
        for ([a, b, c], expected) in [
            ([1.0, 3.0, 0.5], [256, 768, 128]),
            ([0.0, 0.0, 0.0], [0, 0, 0]),
            ([3000.0, 1000.0, 0.0], [65535, 21845, 0]),
            ([1e300, 1.0, 1e-300], [65535, 1, 1]),
        ] {
            let service = service(&[("a:1", true, a), ("b:1", true, b), ("c:1", true, c)]);
            assert_eq!(weights(&service), expected);
        }
    }
}
