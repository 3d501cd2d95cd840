//! A client has one connection, and a second one only while a runtime makes many calls.

use std::time::{Duration, Instant};

use keystead_client::relay::Relay;
use keystead_client::{
    Client, ConnectOptions, ConnectionChange, ConnectionEvent, KeyRange, Telemetry, TelemetrySink,
    Watch,
};
use tokio::sync::watch;
use tokio::time::{self, timeout};

use crate::fake::Fake;
use crate::watch_server::LIMIT;

/// Counts the open connections of a client.
#[derive(Clone, Default)]
pub struct OpenConnections(watch::Sender<usize>);

impl OpenConnections {
    pub fn client(&self, options: ConnectOptions) -> Client {
        let telemetry = Some(TelemetrySink::new(self.clone()));
        Client::lazy(ConnectOptions {
            telemetry,
            ..options
        })
        .expect("the URLs are valid")
    }

    pub fn count(&self) -> usize {
        *self.0.borrow()
    }

    pub async fn reach(&self, count: usize) {
        let mut open = self.0.subscribe();
        let reached = timeout(LIMIT, open.wait_for(|it| *it == count)).await;
        assert!(reached.is_ok(), "waited in vain for {count} connections");
    }
}

impl Telemetry for OpenConnections {
    fn connection(&self, change: &ConnectionChange<'_>) {
        match change.event {
            ConnectionEvent::Up => self.0.send_modify(|it| *it += 1),
            ConnectionEvent::Down => self.0.send_modify(|it| *it -= 1),
            _ => {}
        }
    }
}

/// Makes enough concurrent calls for a second connection, however slow the machine is.
async fn burst(client: &Client) {
    let calls = futures::future::try_join_all((0..128).map(|_| client.get("k")));
    calls.await.expect("each gets a response");
}

pub async fn call_until(client: &Client, is_done: impl Fn() -> bool) {
    let began = Instant::now();
    client.ready().await.expect("the server runs");
    while !is_done() {
        assert!(began.elapsed() < LIMIT, "the calls have had no effect");
        burst(client).await;
    }
}

#[tokio::test]
async fn calls_and_background_tasks_share_a_connection() {
    let fake = Fake::start([]).await;
    let client = Client::connect(fake.options()).await.expect("it runs");
    client.put("k", "v").await.expect("it gets a response");
    tokio::select! {
        _ = client.watch(Watch::new(KeyRange::all())) => {}
        () = async {
            while fake.requests() < 2 {
                time::sleep(Duration::from_millis(1)).await;
            }
        } => {}
    }
    assert!(fake.requests() > 1, "the watch has sent nothing");
    assert_eq!(fake.connections(), 1);
}

#[tokio::test]
async fn a_second_connection_closes_when_the_calls_stop() {
    let (fake, open) = (Fake::start([]).await, OpenConnections::default());
    let client = open.client(fake.options());
    call_until(&client, || open.count() == 2).await;

    time::pause();
    time::sleep(Duration::from_secs(21)).await;
    time::resume();
    open.reach(1).await;
    client.put("k", "v").await.expect("the first one remains");
    assert_eq!(fake.connections(), 2);
}

#[tokio::test]
async fn no_call_waits_for_a_second_connection() {
    let (fake, open) = (Fake::start([]).await, OpenConnections::default());
    let client = open.client(fake.options());
    client.ready().await.expect("it runs");
    fake.ignore_new_connections();
    call_until(&client, || fake.connections() == 2).await;
    burst(&client).await;
    assert_eq!((open.count(), fake.connections()), (1, 2));
}

#[tokio::test]
async fn calls_stay_on_the_connection_of_a_relayed_stream() {
    let (fake, open) = (Fake::start([]).await, OpenConnections::default());
    let client = open.client(fake.options());
    call_until(&client, || open.count() == 2).await;
    let stream = Relay::new(&client, None).watch().await.expect("it opens");
    open.reach(1).await;
    burst(&client).await;
    assert!(stream.endpoint().is_current());
    assert_eq!(fake.connections(), 2);
}
