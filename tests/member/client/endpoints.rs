//! Clients with several endpoints, of which some refuse connections, never respond, or break. All
//! lead to one member.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use keystead_client::{Client, Outcome};
use keystead_tests::{Link, Relay};
use tokio::net::TcpListener;

use super::{client as connect, client_of, on_each};

/// An address that refuses connections.
async fn closed_address() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    listener.local_addr().expect("it is bound")
}

/// The client promises ten seconds. The test allows twice that for a busy machine.
const BLACK_HOLE_LIMIT: Duration = Duration::from_secs(20);

#[tokio::test]
async fn the_client_skips_endpoints_that_refuse_connections() {
    on_each(async |server| {
        for number in 0..8 {
            let client = client_of([
                closed_address().await,
                server.address(),
                closed_address().await,
            ]);
            client
                .put(format!("k{number}"), "v")
                .await
                .expect("one endpoint works");
        }
    })
    .await;
}

/// Writes new keys until one write succeeds. Adds each key with the outcome of its error, or `None`
/// if the write succeeded.
async fn write_until_acknowledged(client: &Client, writes: &mut Vec<(String, Option<Outcome>)>) {
    loop {
        let key = format!("k{}", writes.len());
        let written = client.put(key.clone(), "v").await;
        let outcome = written.as_ref().err().map(|error| error.outcome);
        writes.push((key, outcome));
        if written.is_ok() {
            return;
        }
    }
}

/// Compares the outcomes that the client reported with the stored keys.
async fn check_outcomes(client: &Client, writes: &[(String, Option<Outcome>)]) {
    for (key, outcome) in writes {
        let stored = client.get(key.clone()).await.expect("a get");
        let version = stored.map_or(0, |kv| kv.version);
        let correct = match outcome {
            None => version == 1,
            Some(Outcome::NotApplied) => version == 0,
            Some(Outcome::Unknown) => version <= 1,
            Some(Outcome::Applied) => false,
        };
        assert!(correct, "{key}: {outcome:?}, stored {version} times");
    }
}

#[tokio::test]
async fn the_client_leaves_an_endpoint_that_stops_responding_and_every_outcome_is_correct() {
    on_each(async |server| {
        let relays = [
            Relay::before(server.address()).await,
            Relay::before(server.address()).await,
        ];
        let client = client_of([relays[0].address(), relays[1].address()]);
        let mut writes = Vec::new();
        write_until_acknowledged(&client, &mut writes).await;
        // The client uses one of the two relays, so break both in turn.
        for relay in &relays {
            relay.set(Link::Discard);
            let begin = Instant::now();
            write_until_acknowledged(&client, &mut writes).await;
            assert!(begin.elapsed() < BLACK_HOLE_LIMIT, "{:?}", begin.elapsed());
            relay.set(Link::Open);
            write_until_acknowledged(&client, &mut writes).await;
        }
        check_outcomes(&connect(server), &writes).await;
    })
    .await;
}

#[tokio::test]
async fn the_client_learns_endpoints_from_the_member_list() {
    on_each(async |server| {
        let relay = Relay::before(server.address()).await;
        let client = client_of([relay.address()]);
        let learned = client.sync_endpoints().await.expect("the member list");
        assert_eq!(learned, [format!("http://{}", server.address())]);
        relay.set(Link::Refuse);
        client
            .put("k", "v")
            .await
            .expect("the client learned another endpoint");
    })
    .await;
}

#[tokio::test]
async fn endpoints_that_break_in_turn_fail_no_read_and_every_outcome_is_correct() {
    on_each(async |server| {
        let relays = [
            Relay::before(server.address()).await,
            Relay::before(server.address()).await,
        ];
        let client = client_of([relays[0].address(), relays[1].address()]);
        let mut writes = Vec::new();
        for round in 0..20 {
            write_until_acknowledged(&client, &mut writes).await;
            relays[round % 2].set(Link::Refuse);
            client
                .get("k0")
                .await
                .expect("the read uses the other endpoint");
            write_until_acknowledged(&client, &mut writes).await;
            relays[round % 2].set(Link::Open);
        }
        check_outcomes(&connect(server), &writes).await;
    })
    .await;
}
