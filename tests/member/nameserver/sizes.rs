//! How many addresses an answer has, and large services behind real resolvers.

use std::collections::BTreeSet;

use hickory_resolver::proto::rr::RecordType::{A, AAAA};
use keystead_tests::{Server, skip_unless_long};
use serde_json::Value;

use super::dig::Dig;
use super::forwarders::{Forwarder, look_up};
use super::process::Nameserver;
use super::transport::add_many;
use super::{add, client};

#[tokio::test]
#[ignore = "only in the long run"]
async fn a_large_service_resolves_behind_every_forwarder() {
    if skip_unless_long() {
        return;
    }
    let (Some(dig), Some(upstream)) = (Dig::installed(), Forwarder::upstream("").await) else {
        return;
    };
    let server = Server::keystead().await;
    let client = &client(&server);
    let long = "a".repeat(60);
    add_many(client, "api", 150).await;
    add_many(client, &long, 150).await;
    for number in 1..=30 {
        add(client, "api", &format!("[fd00::{number}]:80"), Value::Null).await;
    }
    let long = format!("{long}.keystead.");
    add(client, "alias", &format!("{long}:80"), Value::Null).await;
    let nameserver = Nameserver::ready(&server, &[]).await;
    for forwarder in Forwarder::all(&nameserver, &upstream).await {
        let (resolver, address) = (forwarder.name, forwarder.address);
        for (name, kind) in [("aPi.keystead.", A), ("api.keystead.", AAAA), (&long, A)] {
            let found = look_up(address, name, kind).await.len();
            assert!(found >= 10, "{resolver}: {found} for {name} {kind}");
        }
        let records = dig
            .output_of(address, "_api._tcp.keystead SRV +short")
            .await;
        let expected = if resolver == "BIND" { 100 } else { 180 };
        assert_eq!(records.matches(".addr.").count(), expected, "{resolver}");
    }
    assert!(look_up(nameserver.dns, "alias.keystead.", A).await.len() >= 10);
}

#[tokio::test]
async fn addresses_are_not_truncated_for_short_or_long_names() {
    let server = Server::keystead().await;
    let client = &client(&server);
    let names = (0..110).step_by(7).map(|labels| "a.".repeat(labels) + "b");
    for name in names.clone() {
        add_many(client, &name, 30).await;
    }
    let nameserver = Nameserver::ready(&server, &[]).await;
    for name in names {
        let found = look_up(nameserver.dns, &format!("{name}.keystead."), A).await;
        assert!(!found.is_empty(), "{name}");
    }
}

#[tokio::test]
#[ignore = "needs dig"]
async fn a_limited_answer_has_each_address_in_turn_and_srv_has_all() {
    let Some(dig) = Dig::installed() else { return };
    let server = Server::keystead().await;
    add_many(&client(&server), "api", 4).await;
    let nameserver = Nameserver::ready(&server, &["--max-addresses=1"]).await;
    let mut seen = BTreeSet::new();
    for _ in 0..200 {
        let found = look_up(nameserver.dns, "api.keystead.", A).await;
        assert_eq!(found.len(), 1);
        seen.extend(found);
    }
    assert_eq!(seen.len(), 4);
    for (words, lines) in [("api.keystead +tcp", 2), ("api.keystead SRV", 9)] {
        assert_eq!(dig.ask(&nameserver, words).await.len(), lines, "{words}");
    }
}
