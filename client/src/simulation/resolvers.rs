//! A resolver that has applied changes one by one has the same endpoints as a new one, and picks each of them in turn.

use serde_json::json;

use super::cluster::Cluster;
use super::store::Store;
use super::{one_in, without_faults};
use crate::registry::picker::Pick;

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
