//! The records that services have, as dig sees them.

use keystead_client::{Endpoint, Register};
use keystead_tests::eventually;
use serde_json::{Value, json};

use super::dig::Dig;
use super::process::Nameserver;
use super::{TIMEOUT, add, add_failing, client, delete, on_each, put};

const FOUND: &str = "NOERROR aa";
const NO_DATA: &[&str] = &[FOUND, "^keystead. 0 SOA"];
const NO_NAME: &[&str] = &["NXDOMAIN aa", "^keystead. 0 SOA"];

#[rustfmt::skip]
const ADDRESSES: &[(&str, &[&str])] = &[
    ("api.keystead", &[FOUND, "api.keystead. 0 A 10.0.0.1", "api.keystead. 0 A 10.0.0.2"]),
    ("aPI.KeyStead AAAA +tcp", &[FOUND, "aPI.KeyStead. 0 AAAA fd00::3"]),
    ("_api._tcp.keystead SRV", &[
        FOUND,
        "_api._tcp.keystead. 0 SRV 0 256 443 10-0-0-1.addr.keystead.",
        "_api._tcp.keystead. 0 SRV 0 256 80 fd00-0-0-0-0-0-0-3.addr.keystead.",
        "_api._tcp.keystead. 0 SRV 0 256 80 web.example.com.",
        "_api._tcp.keystead. 0 SRV 0 768 80 10-0-0-1.addr.keystead.",
        "+10-0-0-1.addr.keystead. 0 A 10.0.0.1",
        "+fd00-0-0-0-0-0-0-3.addr.keystead. 0 AAAA fd00::3",
    ]),
    ("10-0-0-1.addr.keystead", &[FOUND, "10-0-0-1.addr.keystead. 0 A 10.0.0.1"]),
    ("fd00-0-0-0-0-0-0-3.addr.keystead AAAA", &[FOUND, "fd00-0-0-0-0-0-0-3.addr.keystead. 0 AAAA fd00::3"]),
    ("cart.eu.shop.keystead ANY", &[FOUND, "cart.eu.shop.keystead. 0 A 10.0.1.1"]),
    ("cart.eu.shop.keystead SRV", &[
        FOUND,
        "cart.eu.shop.keystead. 0 SRV 0 256 81 10-0-1-1.addr.keystead.",
        "+10-0-1-1.addr.keystead. 0 A 10.0.1.1",
    ]),
    ("admin.api.keystead", &[FOUND, "admin.api.keystead. 0 A 10.0.2.1"]),
    ("keystead SOA", &[FOUND, "keystead. 0 SOA"]),
    ("keystead NS", &[FOUND, "keystead. 0 NS 127-0-0-1.addr.keystead.", "+127-0-0-1.addr.keystead. 0 A 127.0.0.1"]),
];

#[rustfmt::skip]
const ALIASES: &[(&str, &[&str])] = &[
    ("db.keystead", &[FOUND, "db.keystead. 0 CNAME db.example.com."]),
    ("db.keystead SRV", &[FOUND, "db.keystead. 0 SRV 0 256 5432 db.example.com."]),
    ("old.keystead", &[FOUND, "admin.api.keystead. 0 A 10.0.2.1", "old.keystead. 0 CNAME admin.api.keystead."]),
    ("old.keystead CNAME", &[FOUND, "old.keystead. 0 CNAME admin.api.keystead."]),
    ("ring.keystead", &[FOUND, "ring.keystead. 0 CNAME ring.keystead."]),
];

const ABSENCES: &[(&str, &[&str])] = &[
    ("api.keystead TXT", NO_DATA),
    ("cart.eu.shop.keystead AAAA", NO_DATA),
    ("eu.shop.keystead", NO_DATA),
    ("shop.keystead SRV", NO_DATA),
    ("_tcp.eu.shop.keystead SRV", NO_DATA),
    ("_cart._tcp.eu.shop.keystead", NO_DATA),
    ("addr.keystead", NO_DATA),
    ("10-0-0-1.addr.keystead AAAA", NO_DATA),
    ("keystead", NO_DATA),
    ("sick.keystead", NO_DATA),
    ("none.keystead", NO_NAME),
    ("sho.keystead", NO_NAME),
    ("eu\\.shop.keystead", NO_NAME),
    ("_grpclb._tcp.api.keystead SRV", NO_NAME),
    ("junk.keystead", NO_NAME),
    ("example.com", &["REFUSED"]),
    ("api.notkeystead", &["REFUSED"]),
];

#[tokio::test]
#[ignore = "needs dig"]
async fn services_have_records_and_other_names_have_negative_answers() {
    let Some(dig) = Dig::installed() else { return };
    on_each(async |server| {
        let client = &client(server);
        add(client, "api", "10.0.0.1:80", json!({"weight": 3})).await;
        add(client, "api", "https://10.0.0.1/v1", Value::Null).await;
        add(client, "api", "10.0.0.2", Value::Null).await;
        add_failing(client, "api", "10.0.0.9:80").await;
        // The other keys arrive by the watch.
        let nameserver = Nameserver::ready(server, &[]).await;
        for (service, address) in [
            ("api", "[fd00::3]:80"),
            ("api", "web.example.com:80"),
            ("api/admin", "10.0.2.1:80"),
            ("shop/eu/Cart", "10.0.1.1:81"),
            ("db", "postgres://db.example.com:5432/shop"),
            ("old", "admin.api.keystead:80"),
            ("ring", "ring.keystead:80"),
        ] {
            add(client, service, address, Value::Null).await;
        }
        put(client, "junk/settings", json!({"color": "red"})).await;
        let last = add_failing(client, "sick", "10.0.3.1:80").await;
        nameserver.reaches(last).await;
        for table in [ADDRESSES, ALIASES, ABSENCES] {
            dig.check(&nameserver, table).await;
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "needs dig"]
async fn an_address_is_served_while_one_of_its_registrations_lives() {
    let Some(dig) = Dig::installed() else { return };
    on_each(async |server| {
        let arguments = ["--prefix=services", "--domain=SD.example.", "--ttl=1m"];
        let nameserver = Nameserver::ready(server, &arguments).await;
        let (client, other) = (client(server), client(server));
        let register = Register {
            ttl: 2 * TIMEOUT,
            ..Register::new("services/api", Endpoint::new("http://10.0.0.1/a/b"))
        };
        let first = client.register_with(register.clone()).await;
        let second = other.register_with(register).await.expect("a write");
        first.expect("a write").withdraw().await.expect("a write");
        let later = add(&client, "later", "10.0.0.2:80", Value::Null).await;
        nameserver.reaches(later).await;
        let served = [FOUND, "api.sd.example. 60 A 10.0.0.1"];
        assert_eq!(dig.ask(&nameserver, "api.sd.example").await, served);

        second.withdraw().await.expect("a write");
        eventually("the service to leave", async || {
            let answer = dig.ask(&nameserver, "api.sd.example").await;
            (answer == ["NXDOMAIN aa", "^sd.example. 60 SOA"]).then_some(())
        })
        .await;
        let spoiled = put(&client, "later/10.0.0.2:80", json!("no endpoint")).await;
        nameserver.reaches(spoiled).await;
        assert_eq!(nameserver.metric("services").await, 0.0);
    })
    .await;
}

#[tokio::test]
#[ignore = "needs dig"]
async fn what_dns_cannot_serve_is_reported() {
    let Some(dig) = Dig::installed() else { return };
    on_each(async |server| {
        let client = &client(server);
        add(client, "API", "10.0.0.1:80", Value::Null).await;
        add(client, "api", "10.0.0.2:80", Value::Null).await;
        add(client, "api", "unix:///run/api", Value::Null).await;
        add(client, "api", "web:80", Value::Null).await;
        add(client, "only-names", "web:80", Value::Null).await;
        add(client, "my\x1bapi", "10.0.0.3:80", Value::Null).await;
        let nameserver = Nameserver::ready(server, &[]).await;
        let character = r"'\u{1b}' is not an ASCII letter, a digit, - or _";
        let mixed = "the service has IP addresses, so A and AAAA answers leave out this host name";
        let problems = json!([
            {"service": "API", "address": null, "reason": "the service api has the same DNS name"},
            {"service": "api", "address": "unix:///run/api", "reason": "the address names a Unix socket"},
            {"service": "api", "address": "web:80", "reason": mixed},
            {"service": "my\x1bapi", "address": null, "reason": character},
        ]);
        assert_eq!(nameserver.json("/problems").await, problems);
        let table: &[(&str, &[&str])] = &[
            ("API.keystead", &[FOUND, "API.keystead. 0 A 10.0.0.2"]),
            ("my\\027api.keystead", NO_NAME),
            ("my-api.keystead", NO_NAME),
        ];
        dig.check(&nameserver, table).await;

        add(client, "my\x1bapi", "10.0.0.4:80", Value::Null).await;
        nameserver.reaches(delete(client, "API/10.0.0.1:80").await).await;
        assert_eq!(nameserver.metric("problems").await, 3.0);
        let log = nameserver.process.log();
        assert_eq!(log.matches("DNS cannot serve").count(), 4, "{log}");
        assert!(log.contains(r#"service="my\u{1b}api""#), "{log}");
    })
    .await;
}
