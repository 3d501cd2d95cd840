//! A service at one revision, with the data of its records prepared. It never changes: a new one replaces it.

use std::cmp::Reverse;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use keystead_location::{BadName, Host};

use super::instance::Instance;
use crate::domain::Domain;

/// The SRV weight of an endpoint with weight 1. HAProxy divides by 256, and so gets the registered weights back.
const SRV_WEIGHT_UNIT: f64 = 256.0;

/// A service. Only its healthy endpoints have records.
#[derive(Debug)]
pub(crate) struct Service {
    /// The name without the registry's prefix.
    pub name: Arc<str>,
    /// Its place below the domain.
    pub path: Result<String, BadName>,
    /// One registration of each address, in the order of the addresses.
    pub instances: Box<[Arc<Instance>]>,
    pub ipv4: Vec<Ipv4Addr>,
    pub ipv6: Vec<Ipv6Addr>,
    pub host_names: Vec<Box<str>>,
    pub targets: Box<[Target]>,
}

/// The data of an SRV record.
#[derive(Debug)]
pub(crate) struct Target {
    pub host: Host,
    pub port: u16,
    pub weight: u16,
}

impl Service {
    /// Of the registrations of one address, a healthy one counts before a failing one, and then the latest.
    pub(super) fn new(name: Arc<str>, mut instances: Vec<Arc<Instance>>, domain: &Domain) -> Self {
        let rank = |it: &Instance| Reverse((it.is_healthy, it.revision));
        instances.sort_unstable_by(|a, b| (&a.address, rank(a)).cmp(&(&b.address, rank(b))));
        instances.dedup_by(|a, b| a.address == b.address);

        let healthy = instances.iter().filter(|it| it.is_healthy);
        let places = healthy.filter_map(|it| {
            let location = it.location.as_ref().ok()?;
            Some((&location.host, location.port, it.weight))
        });
        let mut places: Vec<_> = places.collect();
        places.sort_by_key(|&(host, port, _)| (host, port));
        places.dedup_by_key(|&mut (host, port, _)| (host, port));
        let targets = targets(&places);

        places.dedup_by_key(|&mut (host, ..)| host);
        let (mut ipv4, mut ipv6, mut host_names) = (Vec::new(), Vec::new(), Vec::new());
        for (host, ..) in places {
            match host {
                Host::Ip(IpAddr::V4(address)) => ipv4.push(*address),
                Host::Ip(IpAddr::V6(address)) => ipv6.push(*address),
                Host::Name(name) => host_names.push(name.clone()),
            }
        }
        Service {
            path: domain.path_of(&name),
            name,
            instances: instances.into(),
            ipv4,
            ipv6,
            host_names,
            targets,
        }
    }

    /// Whether the name has neither capitals nor dots. Only one such name leads to each path.
    pub(super) fn has_plain_name(&self) -> bool {
        let is_plain = |it: u8| it != b'.' && !it.is_ascii_uppercase();
        self.name.bytes().all(is_plain)
    }
}

/// The places that have a port. Their weights keep their proportions within 16 bits, and only 0 becomes 0.
fn targets(places: &[(&Host, Option<u16>, f64)]) -> Box<[Target]> {
    let with_port = || places.iter().filter_map(|it| Some((it.0, it.1?, it.2)));
    let heaviest = with_port().map(|(.., weight)| weight).fold(1.0, f64::max);
    let scale = SRV_WEIGHT_UNIT.min(f64::from(u16::MAX) / heaviest);
    let target = |(host, port, weight): (&Host, u16, f64)| Target {
        host: host.clone(),
        port,
        weight: ((weight * scale).round() as u16).max(u16::from(weight > 0.0)),
    };
    with_port().map(target).collect()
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
        Service::new("api".into(), instances.collect(), &domain)
    }

    fn weights(service: &Service) -> Vec<u16> {
        service.targets.iter().map(|it| it.weight).collect()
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
        let ports: Vec<_> = service.targets.iter().map(|it| it.port).collect();
        assert_eq!((service.ipv4.len(), ports), (1, vec![80, 81]));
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
