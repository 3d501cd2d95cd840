//! `/metrics`: the families that both servers report after the same work, with their types, help
//! texts and labels.

use std::collections::{BTreeMap, BTreeSet};

use http::Request;
use keystead_tests::{Kind, Server, Unary as _, http};

use super::requests::{compact, delete, get, grant, put};

/// Families of etcd without a counterpart, by the beginnings of their names. docs/differences.md
/// gives the reasons.
const MISSING: [&str; 11] = [
    "go_",
    "promhttp_",
    "process_network_",
    "etcd_server_go_version",
    "etcd_snap_",
    "etcd_debugging_snap_",
    "etcd_debugging_store_",
    "etcd_grpc_proxy_",
    "etcd_debugging_disk_backend_commit_",
    "etcd_debugging_mvcc_pending_events_total",
    "etcd_debugging_mvcc_index_compaction_pause_",
];

/// Type and help text of a family, and the names of its labels.
#[derive(Debug, Default, PartialEq, Eq)]
struct Family {
    kind: String,
    help: String,
    labels: BTreeSet<String>,
}

fn families(text: &str) -> BTreeMap<String, Family> {
    let mut families: BTreeMap<String, Family> = BTreeMap::new();
    let mut newest = String::new();
    for line in text.lines() {
        if let Some((name, help)) = line
            .strip_prefix("# HELP ")
            .and_then(|rest| rest.split_once(' '))
        {
            families.entry(name.to_owned()).or_default().help = help.to_owned();
        } else if let Some((name, kind)) = line
            .strip_prefix("# TYPE ")
            .and_then(|rest| rest.split_once(' '))
        {
            families.entry(name.to_owned()).or_default().kind = kind.to_owned();
            newest = name.to_owned();
        } else if let Some((_, labels)) = line.split_once('{') {
            // No label of etcd has a value with a comma or an equals sign.
            let labels = labels.split(',').filter_map(|label| label.split_once('='));
            let labels = labels.map(|(name, _)| name.to_owned());
            families
                .entry(newest.clone())
                .or_default()
                .labels
                .extend(labels);
        }
    }
    families
}

/// Calls each kind of method once, and returns the families of the member.
async fn scrape(kind: Kind) -> Option<BTreeMap<String, Family>> {
    let server = Server::start(kind, &[], &[]).await?;
    let channel = server.channel();
    put("a", "1").send(channel.clone()).await.expect("a put");
    get("a").send(channel.clone()).await.expect("a read");
    delete("a").send(channel.clone()).await.expect("a deletion");
    grant(7, 600).send(channel.clone()).await.expect("a lease");
    compact(2).send(channel).await.expect("a compaction");
    for probe in ["/health", "/livez", "/readyz"] {
        let response = http(server.address(), Request::get(probe), "").await;
        assert!(response.head().starts_with("200 "), "{}", response.head());
    }
    let response = http(server.address(), Request::get("/metrics"), "").await;
    assert!(response.head().starts_with("200 "), "{}", response.head());
    Some(families(&response.text().await))
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_families_of_etcd_are_reported_with_their_types_texts_and_labels() {
    let ours = scrape(Kind::Keystead)
        .await
        .expect("only etcd may be missing");
    let Some(etcd) = scrape(Kind::Etcd).await else {
        return;
    };
    let mut differing = Vec::new();
    for (name, expected) in &etcd {
        if MISSING.iter().any(|begin| name.starts_with(begin)) {
            continue;
        }
        if ours.get(name) != Some(expected) {
            differing.push(format!(
                "{name}\n  etcd {expected:?}\n  ours {:?}",
                ours.get(name)
            ));
        }
    }
    assert!(differing.is_empty(), "{}", differing.join("\n"));
    let invented = ours
        .keys()
        .filter(|name| !etcd.contains_key(*name) && !name.starts_with("keystead_"));
    assert_eq!(invented.collect::<Vec<_>>(), Vec::<&String>::new());
}
