//! Endpoints found through DNS, with a DNS server in the test, and through the member list.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::{BufMut, Bytes};
use keystead_client::{Client, ConnectOptions, Kind, Outcome, look_up_endpoints};
use keystead_proto::etcdserverpb::{
    Member as ListedMember, MemberListResponse, PutResponse, ResponseHeader,
};
use tokio::net::UdpSocket;
use tokio::task::AbortHandle;

use crate::fake::{Act, Fake};
use crate::member::{Member, eventually, say};

/// Time limit for each step of a test.
const TIMEOUT: Duration = Duration::from_secs(60);
const TYPE_SRV: u16 = 33;
const HEAD_BYTES: usize = 12;

/// The hosts and ports of each name.
type Records = HashMap<String, Vec<(&'static str, u16)>>;

/// A DNS server with SRV records.
struct Dns {
    address: SocketAddr,
    records: Arc<Mutex<Records>>,
    serving: AbortHandle,
}

impl Dns {
    async fn start() -> Dns {
        Dns::that_responds_after(Duration::ZERO).await
    }

    async fn that_responds_after(delay: Duration) -> Dns {
        let socket = UdpSocket::bind("127.0.0.1:0").await.expect("a free port");
        let address = socket.local_addr().expect("it is bound");
        let records = Arc::new(Mutex::new(Records::new()));
        let known = records.clone();
        let serving = tokio::spawn(async move {
            let mut packet = [0; 1500];
            while let Ok((length, from)) = socket.recv_from(&mut packet).await {
                let response = {
                    let known = known
                        .lock()
                        .expect("no thread panicked while it held the lock");
                    response_to(&packet[..length], &known)
                };
                tokio::time::sleep(delay).await;
                socket
                    .send_to(&response, from)
                    .await
                    .expect("the response is sent");
            }
        });
        Dns {
            address,
            records,
            serving: serving.abort_handle(),
        }
    }

    /// Replaces the records of `name`.
    fn set(&self, name: &str, members: &[&Fake]) {
        let ports = members.iter().map(|fake| fake.address().port());
        self.set_targets(name, ports.map(|port| ("127.0.0.1", port)).collect());
    }

    fn set_targets(&self, name: &str, targets: Vec<(&'static str, u16)>) {
        let mut records = self
            .records
            .lock()
            .expect("no thread panicked while it held the lock");
        records.insert(name.to_owned(), targets);
    }

    fn options(&self, endpoint: &str) -> ConnectOptions {
        ConnectOptions {
            nameservers: vec![self.address],
            dial_timeout: TIMEOUT,
            ..ConnectOptions::new([endpoint])
        }
    }
}

impl Drop for Dns {
    fn drop(&mut self) {
        self.serving.abort();
    }
}

/// The response to a query with one question (RFC 1035, section 4; SRV records: RFC 2782).
fn response_to(query: &[u8], records: &Records) -> Vec<u8> {
    let mut name = Vec::new();
    let mut at = HEAD_BYTES;
    while query[at] > 0 {
        let label = &query[at + 1..][..usize::from(query[at])];
        name.push(String::from_utf8_lossy(label).to_lowercase());
        at += 1 + label.len();
    }
    let question = &query[HEAD_BYTES..at + 5];
    let of_srv = question[question.len() - 4..][..2] == TYPE_SRV.to_be_bytes();
    let targets = records.get(&name.join(".")).filter(|_| of_srv);
    let mut packet = query[..2].to_vec();
    // An authoritative response; NXDOMAIN when there are no records.
    packet.put_u16(if targets.is_some() { 0x8580 } else { 0x8583 });
    packet.put_u16(1);
    packet.put_u16(targets.map_or(0, |targets| targets.len() as u16));
    packet.put_u32(0);
    packet.extend_from_slice(question);
    for &(host, port) in targets.into_iter().flatten() {
        let mut target = Vec::new();
        for label in host.split('.').chain([""]) {
            target.push(label.len() as u8);
            target.extend_from_slice(label.as_bytes());
        }
        // A pointer to the name in the question.
        packet.put_u16(0xC000 | HEAD_BYTES as u16);
        for field in [TYPE_SRV, 1, 0, 0, 6 + target.len() as u16, 0, 0, port] {
            packet.put_u16(field);
        }
        packet.extend_from_slice(&target);
    }
    packet
}

/// Repeats a write until it succeeds, because writes on a breaking connection fail with an unknown
/// outcome.
async fn put(client: &Client, key: &'static str) {
    eventually("a put", async || client.put(key, "v").await.ok()).await;
}

/// The first server resolves private names, the second one public names.
#[tokio::test]
async fn the_first_name_server_decides_however_fast_the_second_is() {
    let private = Dns::that_responds_after(Duration::from_millis(200)).await;
    let public = Dns::start().await;
    let member = Fake::start([]).await;
    private.set("_etcd-client._tcp.cluster.test", &[&member]);
    let options = ConnectOptions {
        nameservers: vec![private.address, public.address],
        ..private.options("srv://cluster.test")
    };
    let client = Client::connect(options).await.expect("it is found");
    put(&client, "a").await;
    assert_eq!(member.ran(), ["a"]);
}

#[tokio::test]
async fn the_second_name_server_is_asked_if_the_first_is_silent() {
    let silent = std::net::UdpSocket::bind("127.0.0.1:0").expect("a free port");
    let (dns, member) = (Dns::start().await, Fake::start([]).await);
    dns.set("_etcd-client._tcp.test", &[&member]);
    let client = Client::lazy(ConnectOptions {
        nameservers: vec![silent.local_addr().expect("it is bound"), dns.address],
        ..ConnectOptions::new(["srv://test"])
    });
    let client = client.expect("the endpoint is valid");
    let early = client.with_deadline(Duration::from_millis(1)).ready().await;
    assert!(early.is_err_and(|it| it.message.contains("DNS (srv://test)")));
    put(&client, "a").await;
}

#[tokio::test]
async fn members_are_found_through_dns_again_after_they_have_moved() {
    let dns = Dns::start().await;
    let (first, second) = (Fake::start([]).await, Fake::start([]).await);
    dns.set("_etcd-client._tcp.cluster.test", &[&first]);
    let client = Client::connect(dns.options("srv://cluster.test")).await;
    let client = client.expect("it is found");
    put(&client, "a").await;
    assert_eq!(first.ran(), ["a"]);
    // The records change, and the old member stops.
    dns.set("_etcd-client._tcp.cluster.test", &[&second]);
    first.stop();
    put(&client, "b").await;
    assert!(second.ran().contains(&Bytes::from("b")));
}

#[tokio::test]
async fn a_service_name_selects_one_of_several_clusters_in_a_domain() {
    let dns = Dns::start().await;
    let (blue, green) = (Fake::start([]).await, Fake::start([]).await);
    dns.set("_etcd-client-blue._tcp.test", &[&blue]);
    dns.set("_etcd-client-green._tcp.test", &[&green]);
    let client = Client::lazy(dns.options("srv://test/green")).expect("the endpoint is valid");
    put(&client, "k").await;
    assert_eq!((blue.requests(), green.requests()), (0, 1));
}

/// The system's resolver and certificates know such a name only in this form.
#[tokio::test]
async fn an_international_host_name_stays_in_punycode() {
    let dns = Dns::start().await;
    let target = ("etcd.xn--mnchen-3ya.test", 2379);
    dns.set_targets("_etcd-client._tcp.test", vec![target]);
    let found = look_up_endpoints(&dns.options("srv://test")).await;
    let found = found.expect("it is found");
    assert_eq!(found, ["http://etcd.xn--mnchen-3ya.test:2379"]);
}

#[tokio::test]
async fn known_members_remain_in_use_when_dns_fails() {
    let dns = Dns::start().await;
    let member = Fake::start([Act::Response, Act::DropAfter]).await;
    dns.set("_etcd-client._tcp.test", &[&member]);
    let options = ConnectOptions {
        dial_timeout: Duration::from_millis(500),
        ..dns.options("srv://test")
    };
    let client = Client::lazy(options).expect("the endpoint is valid");
    put(&client, "a").await;
    drop(dns);
    let error = client.put("b", "v").await.expect_err("it breaks");
    assert_eq!(error.outcome, Outcome::Unknown);
    put(&client, "c").await;
    assert_eq!((member.connections(), member.ran().len()), (2, 3));
}

#[tokio::test]
async fn the_error_for_a_domain_without_records_names_the_endpoint() {
    let dns = Dns::start().await;
    let connected = Client::connect(dns.options("srv://nowhere.test")).await;
    let error = connected.expect_err("the server has stopped");
    assert_eq!(
        (error.kind, error.outcome),
        (Kind::Unavailable, Outcome::NotApplied)
    );
    assert!(error.message.contains("srv://nowhere.test"), "{error}");
}

/// The client URLs in the member list, shared by all members.
type Urls = Arc<Mutex<Vec<String>>>;

async fn member(urls: &Urls) -> Member {
    let urls = urls.clone();
    Member::start(move |call| match call.method.as_str() {
        "MemberList" => {
            let urls = urls
                .lock()
                .expect("no thread panicked while it held the lock")
                .clone();
            say(&MemberListResponse {
                header: Some(ResponseHeader::default()),
                members: vec![ListedMember {
                    name: "m".to_owned(),
                    client_urls: urls,
                    ..Default::default()
                }],
            })
        }
        "Put" => say(&PutResponse::default()),
        method => unreachable!("unexpected call of {method}"),
    })
    .await
}

fn set_client_urls(urls: &Urls, new_urls: &[String]) {
    *urls
        .lock()
        .expect("no thread panicked while it held the lock") = new_urls.to_vec();
}

#[tokio::test]
async fn the_member_list_replaces_the_endpoints_unless_it_is_empty() {
    let urls = Urls::default();
    let (first, second) = (member(&urls).await, member(&urls).await);
    let client = Client::lazy(ConnectOptions::new([first.url()])).expect("the URL is valid");
    set_client_urls(&urls, &[first.url(), second.url()]);
    let names = client.sync_endpoints().await.expect("a response");
    assert_eq!(names, [first.url(), second.url()]);

    // The first member is not in the list any more, so it is not used.
    set_client_urls(&urls, &[second.url()]);
    let names = client.sync_endpoints().await.expect("a response");
    assert_eq!(names, [second.url()]);
    client.put("k", "v").await.expect("the second one serves");
    assert_eq!(
        (first.calls("Put").len(), second.calls("Put").len()),
        (0, 1)
    );

    // An empty list changes nothing.
    set_client_urls(&urls, &[]);
    let names = client.sync_endpoints().await.expect("a response");
    assert_eq!(names, [second.url()]);

    // The listed URL is unreachable, so the configured endpoint is used again.
    set_client_urls(&urls, &["http://127.0.0.1:1".to_owned()]);
    client.sync_endpoints().await.expect("a response");
    let patient = client.with_deadline(TIMEOUT);
    patient.put("k", "v").await.expect("the first one serves");
    assert_eq!(first.calls("Put").len(), 1);
}

#[tokio::test]
async fn the_member_list_is_read_periodically_until_the_client_is_dropped() {
    let tasks = || {
        tokio::runtime::Handle::current()
            .metrics()
            .num_alive_tasks()
    };
    let urls = Urls::default();
    let (first, second) = (member(&urls).await, member(&urls).await);
    set_client_urls(&urls, &[second.url()]);
    let before = tasks();
    let client = Client::lazy(ConnectOptions {
        sync_interval: Some(Duration::from_millis(20)),
        ..ConnectOptions::new([first.url()])
    });
    let client = client.expect("the URL is valid");
    eventually("a put to the second one", async || {
        client.put("k", "v").await.expect("either serves");
        (!second.calls("Put").is_empty()).then_some(())
    })
    .await;
    first.asked("MemberList", 1).await;
    second.asked("MemberList", 2).await;
    drop(client);
    eventually("every task to end", async || {
        (tasks() <= before).then_some(())
    })
    .await;
}
