//! A resolver that has applied changes one by one has the same endpoints as a new one, and picks
//! each of them in turn. After its own outage, it falls back to the endpoints whose leases have
//! expired.

use std::collections::BTreeSet;

use serde_json::json;

use super::cluster::{Cluster, Cut};
use super::store::Store;
use super::{one_in, secs, without_faults};
use crate::registry::endpoint::Endpoint;
use crate::registry::picker::Pick;
use crate::registry::resolver::Resolver;

/// Several keys have one address, and a key changes its address and its tag.
fn change(store: &mut Store) {
    let key = format!("api/{}", fastrand::u8(..8));
    if one_in(3) {
        return store.unset(key);
    }
    let metadata =
        json!({"tags": [if one_in(4) { "old" } else { "new" }], "weight": fastrand::u8(..)});
    let value = json!({"Addr": format!("host{}", fastrand::u8(..5)), "Metadata": metadata});
    store.set(key, value.to_string());
}

#[test]
fn a_resolver_follows_each_change() {
    without_faults(async |cluster| {
        let client = Cluster::client(0);
        let resolve = async || {
            client
                .resolve("api")
                .await
                .expect("no faults")
                .with_tags(["new"])
        };
        let (resolver, mut picks) = (resolve().await, 0);
        for round in 0..100 {
            // Once there are more changes than a subscription keeps.
            let changes = if round == 50 { 10_001 } else { 1 };
            cluster
                .shared
                .write(|store| (0..changes).for_each(|_| change(store)));
            resolver.cache().sync().await.expect("no faults");
            let expected = resolve().await.endpoints().expect("it is open");
            assert_eq!(resolver.endpoints(), Ok(expected.clone()));
            let picked = Vec::from_iter(expected.iter().map(|_| resolver.pick(Pick::RoundRobin)));
            assert!(
                expected
                    .iter()
                    .all(|it| picked.contains(&Ok(Some(it.clone()))))
            );
            picks += picked.len();
        }
        assert!(picks > 100);
    });
}

fn picked(resolver: &Resolver) -> Vec<String> {
    let picks = (0..8).filter_map(|_| resolver.pick(Pick::RoundRobin).expect("it is open"));
    Vec::from_iter(BTreeSet::from_iter(picks.map(|it| it.address)))
}

#[test]
fn a_resolver_that_returns_before_its_service_falls_back_for_a_while() {
    for is_compacted in [false, true] {
        without_faults(async |cluster| {
            let (caller, service) = (Cluster::client(0), Cluster::client(1));
            let mut registrations = Vec::new();
            for address in ["a:1", "b:1", "marked:1"] {
                let endpoint = Endpoint::new(address).with_tags([address]).expect("a tag");
                registrations.push(service.register("api", endpoint).await.expect("no faults"));
            }
            cluster
                .shared
                .write(|store| store.set("api/unleased:1", r#"{"Addr":"unleased:1"}"#));
            // It is not used before the outage has ended.
            let resolver = caller.resolve("api").await.expect("no faults");

            cluster.cut(0, Cut::Break, secs(15));
            cluster.cut(1, Cut::Break, secs(60));
            cluster.pass(secs(14)).await;
            cluster.shared.write(|store| {
                let mark =
                    json!({"Op": "maintenance", "Address": "marked:1", "Reason": "", "Since": 1});
                store.set("api/marked:1#maintenance", mark.to_string());
                store.unset("api/unleased:1");
                if is_compacted {
                    store.compacted = store.revision();
                }
            });
            cluster.pass(secs(5)).await;
            resolver.cache().sync().await.expect("the outage has ended");
            assert!(resolver.endpoints().expect("it is open").is_empty());
            assert_eq!(picked(&resolver), ["a:1", "b:1"]);
            resolver.report_failure("a:1");
            assert_eq!(picked(&resolver), ["b:1"]);

            cluster
                .shared
                .write(|store| store.set("api/new:1", r#"{"Addr":"new:1"}"#));
            resolver.cache().sync().await.expect("no faults");
            let tagged = resolver.with_tags(["a:1"]);
            assert_eq!(picked(&resolver), ["new:1"]);
            assert_eq!(picked(&tagged), ["a:1"]);
            cluster.pass(secs(10)).await;
            assert!(picked(&tagged).is_empty());
        });
    }
}
