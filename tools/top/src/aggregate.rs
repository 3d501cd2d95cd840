//! Turns the counts of several members into the rates of the cluster.

use std::collections::BTreeMap;

use keystead_proto::top::LoadResponse;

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

/// Takes the name and the response of each member. Returns the sample without its space.
pub(super) fn aggregate(loads: &[(&str, &LoadResponse)], order: Order) -> Sample {
    let mut clients = BTreeMap::<_, ClientRates>::new();
    let mut paths = BTreeMap::<_, PathRates>::new();
    for &(member, load) in loads {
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
            sum.members.push(member.to_owned());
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
        members: loads.iter().map(|&(name, _)| name.to_owned()).collect(),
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

#[cfg(test)]
mod tests {
    use keystead_proto::top::{ClientLoad, PathLoad};
    use serde_json::Value;

    use super::*;

    fn list(json: &Value) -> impl Iterator<Item = &Value> {
        json.as_array().into_iter().flatten()
    }

    fn response(json: &Value) -> LoadResponse {
        let count = |json: &Value| json.as_u64().unwrap_or(0);
        let text = |json: &Value| json.as_str().unwrap_or_default().to_owned();
        let clients = list(&json["clients"]).map(|it| ClientLoad {
            user: text(&it["user"]),
            calls: count(&it["calls"]),
            watches: count(&it["watches"]),
            granted_leases: count(&it["granted_leases"]),
            renewed_leases: count(&it["renewed_leases"]),
            ..ClientLoad::default()
        });
        let paths = list(&json["paths"]).map(|it| PathLoad {
            path: text(&it["path"]).into(),
            reads: count(&it["reads"]),
            writes: count(&it["writes"]),
            ..PathLoad::default()
        });
        LoadResponse {
            window_ms: count(&json["window_ms"]),
            clients: clients.collect(),
            paths: paths.collect(),
            ..LoadResponse::default()
        }
    }

    /// The web UI runs the same cases.
    #[test]
    fn counts_are_added_up_each_over_the_window_of_its_member() {
        let table = include_str!("../tests/load.json");
        for case in serde_json::from_str::<Vec<Value>>(table).expect("the table is JSON") {
            let responses = Vec::from_iter(list(&case["members"]).map(response));
            let loads = Vec::from_iter(["m1", "m2"].into_iter().zip(&responses));
            let sample = aggregate(&loads, Order::Calls);
            let clients = sample.clients.iter().map(|it| {
                let (members, leases) = (it.members.join(","), it.leases());
                let counts = format!("{} calls, {} watches", it.calls, it.watches);
                format!("{} at {members}: {counts}, {leases} leases", it.user)
            });
            let paths = sample.paths.iter().map(|it| {
                let path = it.path.escape_ascii();
                format!("{path}: {} reads, {} writes", it.reads, it.writes)
            });
            assert_eq!(Value::from_iter(clients.chain(paths)), case["rates"]);
        }
    }
}
