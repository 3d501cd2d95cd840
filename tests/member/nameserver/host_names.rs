//! Endpoints whose addresses are host names, which the nameserver looks up.

use std::net::IpAddr;

use hickory_resolver::proto::rr::RecordType::A;
use keystead_tests::{Server, eventually};
use serde_json::{Value, json};

use super::dig::Dig;
use super::forwarders::{Forwarder, look_up};
use super::process::Nameserver;
use super::{add, client};

const FOUND: &str = "NOERROR aa";

#[rustfmt::skip]
const ANSWERS: &[(&str, &[&str])] = &[
    ("db.keystead", &[FOUND, "db.keystead. 0 CNAME db.test.", "db.test. 0 A 10.7.7.7"]),
    ("db.keystead AAAA", &[FOUND, "db.keystead. 0 CNAME db.test.", "db.test. 0 AAAA fd00::7"]),
    ("mixed.keystead", &[FOUND, "mixed.keystead. 0 A 10.0.0.1", "mixed.keystead. 0 A 10.7.7.8"]),
    ("mixed.keystead SRV", &[
        FOUND,
        "mixed.keystead. 0 SRV 0 256 80 10-0-0-1.addr.keystead.",
        "mixed.keystead. 0 SRV 0 256 80 my_web.test.",
        "+10-0-0-1.addr.keystead. 0 A 10.0.0.1",
        "+my_web.test. 0 A 10.7.7.8",
    ]),
    ("db.test", &["REFUSED"]),
];

async fn resolves(nameserver: &Nameserver, name: &str, address: [u8; 4]) {
    eventually(name, async || {
        let found = look_up(nameserver.dns, name, A).await;
        found.contains(&IpAddr::from(address)).then_some(())
    })
    .await;
}

#[tokio::test]
#[ignore = "needs dig"]
async fn a_host_name_resolves_behind_every_forwarder_and_follows_its_address() {
    let hosts = "10.7.7.7 db.test\nfd00::7 db.test\n10.7.7.8 my_web.test\n";
    let (Some(dig), Some(upstream)) = (Dig::installed(), Forwarder::upstream(hosts).await) else {
        return;
    };
    let server = Server::keystead().await;
    let client = &client(&server);
    let option = format!("--upstream={}", upstream.address);
    let nameserver = &Nameserver::ready(&server, &[&option]).await;
    for (service, address) in [
        ("db", "postgres://DB.test.:5432/shop"),
        ("db", "gone.test:5432"),
        ("mixed", "10.0.0.1:80"),
        ("mixed", "my_web.test:80"),
    ] {
        add(client, service, address, Value::Null).await;
    }
    resolves(nameserver, "db.keystead.", [10, 7, 7, 7]).await;
    resolves(nameserver, "mixed.keystead.", [10, 7, 7, 8]).await;
    nameserver
        .process
        .logs("lookup gone.test: no such host")
        .await;
    let reason = "lookup gone.test: no such host";
    let problem = json!({"service": "db", "address": "gone.test:5432", "reason": reason});
    assert_eq!(nameserver.json("/problems").await, json!([problem]));
    dig.check(nameserver, ANSWERS).await;
    for forwarder in Forwarder::all(nameserver, &upstream).await {
        for _ in 0..10 {
            let found = look_up(forwarder.address, "db.keystead.", A).await;
            assert_eq!(found, [IpAddr::from([10, 7, 7, 7])], "{}", forwarder.name);
        }
    }

    upstream.set_hosts("10.7.7.9 db.test\n");
    resolves(nameserver, "db.keystead.", [10, 7, 7, 9]).await;
}
