//! Encodes the usable endpoints of a service so that clients choose among them as `pick` does.
//!
//! - Failing endpoints are left out and not marked, because Envoy uses unhealthy endpoints when
//!   few others remain.
//! - gRPC rejects a whole assignment if it has a host name, an address twice, a weight of 0 or a
//!   gap in its priorities.
//! - gRPC ignores the weights of endpoints, but not those of localities. So each weight in a zone
//!   gets a locality of its own.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::slice;

use keystead_catalog::{Hosts, Instance};
use keystead_client::Host;
use serde_json::Value;

use crate::messages::{
    Address, ClusterLoadAssignment, Endpoint, HEALTH_STATUS_HEALTHY, LbEndpoint, Locality,
    LocalityLbEndpoints, SocketAddress,
};
use crate::selection::Selection;

/// The integer for a weight of 1.
const WEIGHT_UNIT: f64 = 1000.0;
/// The weights are scaled down to this sum, which fits a signed 32-bit integer after rounding.
const MAX_TOTAL_WEIGHT: f64 = 1e9;

/// What the endpoints of one locality have in common.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Group {
    rank: Rank,
    zone: String,
    weight: u32,
}

/// A client uses a higher rank only if it cannot connect to the lower ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    is_weightless: bool,
    is_remote: bool,
}

/// `None` while the assignment would be empty only because a host name has yet to be looked up.
pub(crate) fn assignment(
    selection: &Selection,
    usable: &[&Instance],
    hosts: &Hosts,
) -> Option<ClusterLoadAssignment> {
    let mut by_address = BTreeMap::new();
    for &instance in usable {
        let addresses = addresses(instance, hosts).unwrap_or_default();
        // The addresses of a host share its weight.
        let weight = instance.weight / addresses.len() as f64;
        by_address.extend(addresses.into_iter().map(|it| (it, (instance, weight))));
    }
    let mut host_names = usable.iter().filter_map(|it| it.host_name());
    if by_address.is_empty() && host_names.any(|it| hosts.is_pending(it)) {
        return None;
    }

    let heaviest = by_address.values().map(|it| it.1).fold(1.0, f64::max);
    let scale = WEIGHT_UNIT.min(MAX_TOTAL_WEIGHT / by_address.len() as f64 / heaviest);
    let mut groups = BTreeMap::<Group, Vec<SocketAddr>>::new();
    for (address, (instance, weight)) in by_address {
        let zone = zone(instance);
        let rank = Rank {
            is_weightless: weight == 0.0,
            is_remote: !selection.zone.is_empty() && *selection.zone != zone,
        };
        let weight = ((weight * scale).round() as u32).max(u32::from(weight > 0.0));
        groups
            .entry(Group { rank, zone, weight })
            .or_default()
            .push(address);
    }

    let ranks = BTreeSet::from_iter(groups.keys().map(|it| it.rank));
    let localities = groups.into_iter().map(|(group, addresses)| {
        let weight = group.weight.max(1);
        LocalityLbEndpoints {
            priority: ranks.range(..group.rank).count() as u32,
            load_balancing_weight: weight * addresses.len() as u32,
            lb_endpoints: addresses.iter().map(|it| endpoint(it, weight)).collect(),
            locality: Locality {
                zone: group.zone,
                sub_zone: format!("weight-{}", group.weight),
            },
        }
    });
    Some(ClusterLoadAssignment {
        cluster_name: selection.name.to_string(),
        endpoints: localities.collect(),
    })
}

/// # Errors
/// Why xDS cannot serve the endpoint.
pub(crate) fn addresses(instance: &Instance, hosts: &Hosts) -> Result<Vec<SocketAddr>, String> {
    let location = instance.location.as_ref().map_err(ToString::to_string)?;
    let port = location.port.ok_or("the address has no port")?;
    let ips = match &location.host {
        Host::Ip(ip) => slice::from_ref(ip),
        Host::Name(name) => match hosts.problem(name) {
            Some(problem) => return Err(problem.into()),
            None => hosts.addresses(name).unwrap_or_default(),
        },
    };
    Ok(ips.iter().map(|&ip| SocketAddr::new(ip, port)).collect())
}

fn zone(instance: &Instance) -> String {
    let metadata: Value = serde_json::from_str(&instance.metadata).unwrap_or_default();
    metadata["zone"].as_str().unwrap_or_default().into()
}

fn endpoint(address: &SocketAddr, weight: u32) -> LbEndpoint {
    let socket_address = SocketAddress {
        address: address.ip().to_string(),
        port_value: address.port().into(),
    };
    LbEndpoint {
        endpoint: Endpoint {
            address: Address { socket_address },
        },
        health_status: HEALTH_STATUS_HEALTHY,
        load_balancing_weight: weight,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The priority and the weight of each locality, for endpoints with these zones and weights.
    fn localities(own_zone: &str, endpoints: &[(&str, f64)]) -> Vec<(u32, u32)> {
        let instances = Vec::from_iter((1..).zip(endpoints).map(|(port, (zone, weight))| {
            let mut endpoint = keystead_client::Endpoint::new(format!("10.0.0.1:{port}"));
            endpoint.metadata = json!({"zone": zone, "weight": weight});
            Instance::new(&endpoint, true, 1)
        }));
        let selection = Selection {
            zone: own_zone.into(),
            ..Selection::default()
        };
        let all = assignment(&selection, &Vec::from_iter(&instances), &Hosts::default());
        let all = all.expect("no host name").endpoints.into_iter();
        all.map(|it| (it.priority, it.load_balancing_weight))
            .collect()
    }

    #[test]
    fn priorities_follow_the_order_of_pick_without_gaps() {
        let all = [("a", 0.0), ("a", 1.0), ("a", 1.0), ("b", 0.5)];
        assert_eq!(localities("", &all), [(0, 2000), (0, 500), (1, 1)]);
        assert_eq!(localities("c", &all), [(0, 2000), (0, 500), (1, 1)]);
        assert_eq!(localities("b", &all), [(0, 500), (1, 2000), (2, 1)]);
        assert_eq!(localities("b", &all[..1]), [(0, 1)]);
    }

    #[test]
    fn a_registration_means_the_same_as_to_other_callers() {
        let table = include_str!("../../../client/tests/endpoints.tsv");
        for case in table.lines().filter(|it| !it.starts_with('#')) {
            // Nothing looks up names here.
            let case = case.replace("localhost", "127.0.0.1");
            let fields = Vec::from_iter(case.split('\t'));
            let instance = Instance::new(&keystead_client::Endpoint::new(fields[0]), true, 1);
            let served = addresses(&instance, &Hosts::default()).map(|it| it[0].to_string());
            let expected = fields[2].split_once("://").map(|(_, address)| address);
            assert_eq!(served.as_deref().ok(), expected, "{case}");
        }
    }

    #[test]
    fn extreme_weights_stay_valid() {
        let all = [("", f64::MAX), ("", f64::MAX), ("", 1.0), ("", 1e-300)];
        assert_eq!(localities("", &all), [(0, 2), (0, 500_000_000)]);
    }
}
