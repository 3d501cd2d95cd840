//! Sizes, EDNS, requests that are no plain queries, and the bounds of TCP. None of this depends on
//! the cluster's kind.

use std::collections::BTreeSet;

use hickory_resolver::proto::op::{Message, Query, ResponseCode};
use hickory_resolver::proto::rr::{Name, RecordType};
use keystead_client::{Client, Op, Put, Txn};
use keystead_tests::Server;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::timeout;

use super::dig::Dig;
use super::process::Nameserver;
use super::{TIMEOUT, client};

/// The nameserver's limit for DNS over TCP.
const MAX_CONNECTIONS: usize = 512;

/// Gives a service this many endpoints, each with its own IP address.
pub async fn add_many(client: &Client, service: &str, count: usize) {
    let put = |number: &usize| {
        let address = format!("10.0.{}.{}:80", number / 256, number % 256);
        let value = json!({"Op": 0, "Addr": address}).to_string();
        Op::Put(Put::new(format!("services/{service}/{address}"), value))
    };
    for numbers in Vec::from_iter(0..count).chunks(128) {
        let txn = Txn::default().then(numbers.iter().map(put));
        client.txn(txn).await.expect("a write");
    }
}

fn query(id: u16, name: &str) -> Vec<u8> {
    let mut message = Message::query();
    message.metadata.id = id;
    let name = Name::from_ascii(name).expect("a name");
    message.add_query(Query::query(name, RecordType::A));
    message.to_vec().expect("a query")
}

fn framed(message: &[u8]) -> Vec<u8> {
    [&(message.len() as u16).to_be_bytes(), message].concat()
}

/// The next response; `None` if the nameserver has closed the connection.
async fn receive(stream: &mut TcpStream) -> Option<Message> {
    let read = async {
        let mut message = vec![0; stream.read_u16().await.ok()?.into()];
        stream.read_exact(&mut message).await.ok()?;
        Some(Message::from_vec(&message).expect("a response"))
    };
    timeout(TIMEOUT, read).await.expect("a response or the end")
}

async fn send(nameserver: &Nameserver, bytes: &[u8]) -> TcpStream {
    let mut stream = TcpStream::connect(nameserver.dns)
        .await
        .expect("it listens");
    stream.write_all(bytes).await.expect("it reads");
    stream
}

#[tokio::test]
#[ignore = "needs dig"]
async fn a_response_is_truncated_only_if_its_client_needs_the_missing_answers() {
    let Some(dig) = Dig::installed() else { return };
    let server = Server::keystead().await;
    let client = client(&server);
    for (service, count) in [("few", 10), ("many", 100), ("huge", 1500)] {
        add_many(&client, service, count).await;
    }
    let nameserver = Nameserver::ready(&server, &[]).await;
    for (words, limit_bytes, is_truncated, answers, additionals) in [
        ("many.keystead +noedns +ignore", 512, false, 24..=24, 0..=0),
        (
            "many.keystead +bufsize=100 +ignore",
            512,
            false,
            24..=24,
            0..=0,
        ),
        (
            "many.keystead +bufsize=4096 +ignore",
            512,
            false,
            24..=24,
            0..=0,
        ),
        (
            "many.keystead +bufsize=8192 +ignore",
            8192,
            false,
            100..=100,
            0..=0,
        ),
        (
            "few.keystead SRV +noedns +ignore",
            512,
            false,
            10..=10,
            1..=9,
        ),
        (
            "few.keystead SRV +bufsize=512 +ignore",
            512,
            false,
            10..=10,
            1..=9,
        ),
        ("few.keystead SRV +ignore", 1232, false, 10..=10, 10..=10),
        ("many.keystead SRV +ignore", 1232, true, 20..=30, 0..=0),
        (
            "huge.keystead SRV +bufsize=32000 +ignore",
            8192,
            true,
            150..=200,
            0..=0,
        ),
        ("huge.keystead SRV +tcp", 65535, true, 1000..=1499, 0..=0),
        (
            "huge.keystead SRV +tcp +dnssec",
            65535,
            false,
            100..=100,
            100..=100,
        ),
        // dig asks again over TCP.
        ("many.keystead SRV", 65535, false, 100..=100, 100..=100),
        ("huge.keystead +tcp", 65535, false, 1500..=1500, 0..=0),
    ] {
        let lines = dig.ask(&nameserver, words).await;
        let extra = lines.iter().filter(|it| it.starts_with('+')).count();
        let distinct = BTreeSet::from_iter(&lines[1..]).len() - extra;
        assert_eq!(lines[0].contains("tc"), is_truncated, "{words}");
        assert!(answers.contains(&distinct), "{words}: {distinct}");
        assert!(additionals.contains(&extra), "{words}: {extra}");
        let output = dig.output(&nameserver, words).await;
        let size = output.split("rcvd: ").nth(1).expect("dig prints the size");
        let size_bytes: usize = size.trim().parse().expect("a number");
        assert!(size_bytes <= limit_bytes, "{words}: {size_bytes}");
    }
    assert!(nameserver.metric("truncated_responses_total").await >= 8.0);
    let targets = nameserver.json("/targets").await;
    assert_eq!(targets.as_array().map(Vec::len), Some(1610));
}

#[tokio::test]
#[ignore = "needs dig"]
async fn only_plain_queries_are_answered() {
    let Some(dig) = Dig::installed() else { return };
    let server = Server::keystead().await;
    let nameserver = Nameserver::ready(&server, &[]).await;
    let table: &[(&str, &[&str])] = &[
        ("keystead SOA +edns=1 +noednsnegotiation", &["BADVERS"]),
        ("keystead SOA +opcode=update", &["NOTIMP"]),
        ("keystead SOA +header-only", &["FORMERR"]),
        ("keystead CH SOA", &["REFUSED"]),
        (
            "keystead SOA +ednsopt=65001:00",
            &["NOERROR aa", "keystead. 0 SOA"],
        ),
    ];
    dig.check(&nameserver, table).await;
    for (words, expected) in [
        ("keystead AXFR +comments", "status: REFUSED"),
        ("keystead SOA +dnssec", "EDNS: version: 0, flags: do;"),
    ] {
        let output = dig.output(&nameserver, words).await;
        assert!(output.contains(expected), "{words}: {output}");
    }
    let plain = dig.output(&nameserver, "keystead SOA +noedns").await;
    assert!(!plain.contains("EDNS"), "{plain}");
}

#[tokio::test]
async fn damaged_messages_do_not_disturb_other_queries() {
    let server = Server::keystead().await;
    let nameserver = Nameserver::ready(&server, &[]).await;
    let whole = query(1, "api.keystead.");
    let mut response = whole.clone();
    response[2] |= 0x80;

    let socket = UdpSocket::bind("127.0.0.1:0").await.expect("a socket");
    socket.connect(nameserver.dns).await.expect("an address");
    for datagram in [&whole[..5], &response, &whole[..15], &whole] {
        socket.send(datagram).await.expect("it is sent");
    }
    for expected in [ResponseCode::FormErr, ResponseCode::NXDomain] {
        let mut buffer = [0; 512];
        let received = timeout(TIMEOUT, socket.recv(&mut buffer)).await;
        let length = received.expect("a response").expect("a datagram");
        let message = Message::from_vec(&buffer[..length]).expect("a response");
        assert_eq!(message.metadata.response_code, expected);
    }

    let oversized = [whole.clone(), vec![0; 4096]].concat();
    for message in [&[][..], &whole[..15], &response, &oversized] {
        let mut stream = send(&nameserver, &framed(message)).await;
        assert!(receive(&mut stream).await.is_none());
    }
    let mut stream = send(&nameserver, &framed(&whole)).await;
    assert!(receive(&mut stream).await.is_some());
}

#[tokio::test]
async fn one_connection_carries_many_queries_and_each_address_comes_first() {
    let server = Server::keystead().await;
    add_many(&client(&server), "api", 3).await;
    let nameserver = Nameserver::ready(&server, &[]).await;
    let queries = (0..200).flat_map(|id| framed(&query(id, "api.keystead.")));
    let mut stream = send(&nameserver, &Vec::from_iter(queries)).await;
    let mut first = BTreeSet::new();
    for id in 0..200 {
        let response = receive(&mut stream).await.expect("a response");
        assert_eq!((response.metadata.id, response.answers.len()), (id, 3));
        first.insert(response.answers[0].data.to_string());
    }
    assert_eq!(first.len(), 3);
    let series = r#"responses_total{code="NOERROR",protocol="tcp",type="A"}"#;
    assert_eq!(nameserver.metric(series).await, 200.0);
}

#[tokio::test]
async fn the_oldest_connection_makes_way_for_a_new_one() {
    let server = Server::keystead().await;
    let nameserver = Nameserver::ready(&server, &[]).await;
    let question = framed(&query(1, "api.keystead."));
    let mut streams = Vec::new();
    for _ in 0..=MAX_CONNECTIONS {
        let mut stream = send(&nameserver, &question).await;
        assert!(receive(&mut stream).await.is_some());
        streams.push(stream);
    }
    assert!(receive(&mut streams[0]).await.is_none());
    assert_eq!(nameserver.metric("evicted_connections_total").await, 1.0);
}
