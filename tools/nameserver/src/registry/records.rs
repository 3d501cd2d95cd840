//! The data of one name's records: those of a whole service, or of its endpoints with one tag.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use keystead_catalog::Instance;
use keystead_client::Host;

/// The SRV weight of an endpoint with weight 1. HAProxy divides by 256, and so gets the registered
/// weights back.
const SRV_WEIGHT_UNIT: f64 = 256.0;

/// The hosts and ports of usable endpoints, each once.
#[derive(Debug, Default)]
pub(crate) struct Records {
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

impl Records {
    pub(super) fn new(usable: &[&Instance]) -> Records {
        let places = usable.iter().filter_map(|it| {
            let location = it.location.as_ref().ok()?;
            Some((&location.host, location.port, it.weight))
        });
        let mut places: Vec<_> = places.collect();
        places.sort_by_key(|&(host, port, _)| (host, port));
        places.dedup_by_key(|&mut (host, port, _)| (host, port));
        let mut records = Records {
            targets: targets(&places),
            ..Records::default()
        };
        places.dedup_by_key(|&mut (host, ..)| host);
        for (host, ..) in places {
            match host {
                Host::Ip(IpAddr::V4(address)) => records.ipv4.push(*address),
                Host::Ip(IpAddr::V6(address)) => records.ipv6.push(*address),
                Host::Name(name) => records.host_names.push(name.clone()),
            }
        }
        records
    }

    pub(crate) fn has_ip(&self) -> bool {
        !self.ipv4.is_empty() || !self.ipv6.is_empty()
    }
}

/// The places that have a port. Their weights keep their proportions within 16 bits, and only 0
/// becomes 0.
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
