//! Turns the counts of several members into the rates of the cluster.

use std::collections::BTreeMap;

use keystead_proto::top::LoadResponse;

use super::members::Member;
use crate::sample::{ClientRates, PathRates, Sample};

/// The sort order of the clients.
#[derive(Clone, Copy)]
pub enum Order {
    /// By calls per second.
    Calls,
    /// By bytes per second. It also applies to the keys.
    Bytes,
    /// By open watches.
    Watches,
    /// By leases.
    Leases,
}

/// Returns the sample without its space.
pub(super) fn add_up(loads: &[(&Member, LoadResponse)], order: Order) -> Sample {
    let mut clients = BTreeMap::<_, ClientRates>::new();
    let mut paths = BTreeMap::<_, PathRates>::new();
    for (member, load) in loads {
        let rate = |count: u64| count as f64 * 1000.0 / load.window_ms.max(1) as f64;
        for client in &load.clients {
            let name = (&client.host, client.port, &client.user, &client.program);
            let sum = clients.entry(name).or_insert_with(|| ClientRates {
                host: client.host.clone(),
                port: client.port,
                user: client.user.clone(),
                program: client.program.clone(),
                ..ClientRates::default()
            });
            sum.members.push(member.name.clone());
            sum.connections += client.connections;
            sum.calls += rate(client.calls);
            sum.errors += rate(client.errors);
            sum.received_bytes += rate(client.received_bytes);
            sum.sent_bytes += rate(client.sent_bytes);
            sum.watches += client.watches;
            sum.granted_leases += client.granted_leases;
            sum.renewed_leases += client.renewed_leases;
        }
        for path in &load.paths {
            let sum = paths.entry(&path.path).or_default();
            sum.path = path.path.clone();
            sum.reads += rate(path.reads);
            sum.writes += rate(path.writes);
            sum.bytes += rate(path.bytes);
        }
    }
    let of_client = |client: &ClientRates| match order {
        Order::Calls => client.calls,
        Order::Bytes => client.received_bytes + client.sent_bytes,
        Order::Watches => client.watches as f64,
        Order::Leases => client.leases() as f64,
    };
    let of_path = |path: &PathRates| match order {
        Order::Bytes => path.bytes,
        _ => path.reads + path.writes,
    };
    Sample {
        members: loads.iter().map(|(it, _)| it.name.clone()).collect(),
        clients: descending(clients.into_values(), of_client),
        paths: descending(paths.into_values(), of_path),
        ..Sample::default()
    }
}

fn descending<T>(items: impl Iterator<Item = T>, measure: impl Fn(&T) -> f64) -> Vec<T> {
    let mut items = Vec::from_iter(items);
    items.sort_by(|a, b| measure(b).total_cmp(&measure(a)));
    items
}
