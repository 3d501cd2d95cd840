//! The telemetry events of calls, attempts and connections.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::future::join_all;
use keystead_client::{
    Attempt, Call, Client, ConnectOptions, ConnectionChange, ConnectionEvent, Failed, Kind,
    Outcome, Telemetry, TelemetrySink,
};

use crate::fake::{Act, Fake};
use crate::member::eventually;

/// Records the received events as text, in order.
#[derive(Clone, Default)]
struct EventLog(Arc<Mutex<Vec<String>>>);

impl EventLog {
    fn write(&self, line: String) {
        self.0
            .lock()
            .expect("no thread panicked while it held the lock")
            .push(line);
    }

    /// Removes and returns the recorded events.
    fn take(&self) -> Vec<String> {
        std::mem::take(
            &mut self
                .0
                .lock()
                .expect("no thread panicked while it held the lock"),
        )
    }

    async fn wait_for(&self, line: &str) {
        eventually(line, async || {
            let lines = self
                .0
                .lock()
                .expect("no thread panicked while it held the lock");
            lines.iter().any(|events| events == line).then_some(())
        })
        .await;
    }
}

fn end(failure: Option<Failed>) -> String {
    failure.map_or("ok".to_owned(), |failed| {
        format!("{:?} {:?}", failed.kind, failed.outcome)
    })
}

impl Telemetry for EventLog {
    fn call(&self, call: &Call<'_>) {
        assert!(call.duration > Duration::ZERO);
        let (rpc, attempts) = (call.rpc, call.attempts);
        self.write(format!("{rpc} in {attempts}: {}", end(call.failure)));
    }

    fn attempt(&self, attempt: &Attempt<'_>) {
        assert!(attempt.endpoint.starts_with("http://127.0.0.1:"));
        let (rpc, number) = (attempt.rpc, attempt.number);
        self.write(format!("{rpc} #{number}: {}", end(attempt.failure)));
    }

    fn connection(&self, change: &ConnectionChange<'_>) {
        assert!(change.endpoint.starts_with("http://127.0.0.1:"));
        let because = change.event == ConnectionEvent::DialFailed;
        assert_eq!(!change.reason.is_empty(), because, "{change:?}");
        self.write(format!("{:?}", change.event));
    }
}

fn client(fake: &Fake) -> (Client, EventLog) {
    let log = EventLog::default();
    let client = Client::lazy(ConnectOptions {
        telemetry: Some(TelemetrySink::new(log.clone())),
        ..fake.options()
    });
    (client.expect("the URL is valid"), log)
}

#[tokio::test]
async fn every_attempt_and_every_call_is_reported_with_its_outcome() {
    let fake = Fake::start([
        Act::Response,
        Act::Refuse(2, "etcdserver: too many requests"),
        Act::Response,
        Act::Refuse(7, "etcdserver: permission denied"),
    ])
    .await;
    let (client, log) = client(&fake);
    client.put("k", "v").await.expect("it gets a response");
    assert_eq!(
        log.take(),
        [
            "Up",
            "/etcdserverpb.KV/Put #1: ok",
            "/etcdserverpb.KV/Put in 1: ok"
        ]
    );
    client.put("k", "v").await.expect("it is sent again");
    assert_eq!(
        log.take(),
        [
            "/etcdserverpb.KV/Put #1: TooManyRequests NotApplied",
            "/etcdserverpb.KV/Put #2: ok",
            "/etcdserverpb.KV/Put in 2: ok"
        ]
    );
    client.get("k").await.expect_err("it is refused");
    assert_eq!(
        log.take(),
        [
            "/etcdserverpb.KV/Range #1: PermissionDenied NotApplied",
            "/etcdserverpb.KV/Range in 1: PermissionDenied NotApplied"
        ]
    );
}

#[tokio::test]
async fn connections_are_reported_when_they_open_close_or_fail() {
    let fake = Fake::start([Act::DropAfter]).await;
    let (client, log) = client(&fake);
    let error = client.put("k", "v").await.expect_err("it breaks");
    assert_eq!(
        (error.kind, error.outcome),
        (Kind::Unavailable, Outcome::Unknown)
    );
    log.wait_for("Down").await;
    let events = log.take();
    for line in [
        "Up",
        "Ejected",
        "/etcdserverpb.KV/Put #1: Unavailable Unknown",
        "/etcdserverpb.KV/Put in 1: Unavailable Unknown",
    ] {
        assert!(
            events.iter().any(|events| events == line),
            "{line}: {events:?}"
        );
    }
    fake.stop();
    let short = client.with_deadline(Duration::from_millis(300));
    eventually("a call without a reachable server", async || {
        short
            .put("k", "v")
            .await
            .expect_err("the server has stopped");
        let events = log.take();
        let failed = events.iter().any(|line| line == "DialFailed");
        let call = "/etcdserverpb.KV/Put in 0: Unavailable NotApplied";
        (failed && events.iter().any(|line| line == call)).then_some(())
    })
    .await;
}

#[tokio::test]
async fn many_failed_calls_on_one_connection_eject_the_endpoint_once() {
    let mut script = vec![Act::Ignore; 99];
    script.push(Act::DropAfter);
    let fake = Fake::start(script).await;
    let (client, log) = client(&fake);
    let calls = (0..100).map(|call| client.put(format!("{call}"), "v"));
    for response in join_all(calls).await {
        let error = response.expect_err("the connection broke");
        assert_eq!(error.outcome, Outcome::Unknown, "{error}");
    }
    client.put("k", "v").await.expect("it connects again");
    assert_eq!(fake.connections(), 2);
    let events = log.take();
    assert_eq!(events.iter().filter(|event| *event == "Ejected").count(), 1);
}
