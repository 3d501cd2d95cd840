//! Calls of a thread whose runtime runs only while it waits for them. Between calls its second
//! connection stands still.

use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use keystead_client::{Client, ConnectOptions, KeyRange, Kind, Outcome, Range};
use tokio::runtime::{Builder, Runtime};

use crate::fake::{Act, Fake};
use crate::second_connection::{OpenConnections, call_until};
use crate::watch_server::{LIMIT, WatchServer, kv};

/// A runtime with a thread, for servers.
fn running() -> Runtime {
    let runtime = Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build();
    runtime.expect("a thread can be started")
}

/// A client whose calls a thread makes, and its runtime.
struct WaitingThread {
    runtime: Runtime,
    client: Client,
    open: OpenConnections,
}

impl WaitingThread {
    fn new(options: ConnectOptions) -> WaitingThread {
        let runtime = Builder::new_current_thread().enable_all().build();
        let open = OpenConnections::default();
        WaitingThread {
            runtime: runtime.expect("there are free descriptors"),
            client: open.client(options).for_waiting_thread(),
            open,
        }
    }

    /// One whose calls have earned a second connection.
    fn busy(options: ConnectOptions) -> WaitingThread {
        let thread = WaitingThread::new(options);
        let has_second = || thread.open.count() == 2;
        thread
            .runtime
            .block_on(call_until(&thread.client, has_second));
        thread
    }

    fn put(&self, key: &'static str) -> keystead_client::Result<()> {
        self.runtime.block_on(self.client.put(key, "v")).map(drop)
    }
}

#[test]
fn a_connection_that_closed_between_calls_fails_no_call() {
    let mut servers = running();
    let mut fake = servers.block_on(Fake::start([]));
    let address = fake.address();
    for _ in 0..20 {
        let thread = WaitingThread::busy(fake.options());
        thread.put("k").expect("it gets a response");
        // This closes the connections before it returns.
        drop((fake, servers));
        servers = running();
        fake = servers.block_on(Fake::start_at(address, []));
        servers.block_on(thread.open.reach(1));
        // A write that was sent on the old connection would fail, because the client could not know
        // whether it ran.
        thread.put("k").expect("it uses a new connection");
        assert_eq!((fake.ran().len(), fake.connections()), (1, 1));
    }
}

#[test]
fn pings_and_shutdowns_of_the_server_fail_no_call() {
    let servers = running();
    let fake = servers.block_on(Fake::start([]));
    let thread = WaitingThread::busy(fake.options());
    let before = fake.ran().len();
    fake.continue_with([
        Act::ResponsePonged,
        Act::GoAwayAfter,
        Act::Response,
        Act::GoAwayBefore,
    ]);
    for _ in 0..5 {
        thread.put("k").expect("every call gets a response");
    }
    assert_eq!((fake.ran().len() - before, fake.connections()), (5, 3));
}

#[test]
fn a_broken_connection_ends_its_call_and_the_next_one_works() {
    let servers = running();
    for act in [Act::DropAfter, Act::DropBeforeStatus] {
        let fake = servers.block_on(Fake::start([]));
        let thread = WaitingThread::busy(fake.options());
        fake.continue_with([act]);
        let error = thread.put("k").expect_err("the connection broke");
        assert_eq!(
            (error.kind, error.outcome),
            (Kind::Unavailable, Outcome::Unknown)
        );
        thread.put("k").expect("another connection works");
        // The first connection is still open, and serves unless the backoff allows a new one.
        assert!(fake.connections() <= 3);
    }
}

#[test]
fn a_silent_server_is_left_for_another_endpoint() {
    let servers = running();
    let (hole, other) = servers.block_on(async {
        (
            Fake::start([Act::Response, Act::BlackHole]).await,
            Fake::start([]).await,
        )
    });
    while hole.requests() < 2 {
        let thread = WaitingThread::new(ConnectOptions {
            keepalive_interval: Duration::from_millis(200),
            keepalive_timeout: Duration::from_secs(3),
            ..ConnectOptions::new([hole.url(), other.url()])
        });
        thread.put("k").expect("it gets a response");
        if hole.requests() == 1 {
            let error = thread.put("k").expect_err("the server hangs");
            assert_eq!(
                (error.kind, error.outcome),
                (Kind::Unavailable, Outcome::Unknown)
            );
            let before = other.ran().len();
            thread.put("k").expect("the other endpoint responds");
            assert_eq!(other.ran().len(), before + 1);
        }
    }
}

#[test]
fn a_call_that_passes_its_deadline_leaves_the_connection_for_the_next() {
    let servers = running();
    let fake = servers.block_on(Fake::start([]));
    let thread = WaitingThread::busy(fake.options());
    fake.continue_with([Act::Ignore]);
    let hasty = thread.client.with_deadline(Duration::from_secs(3));
    let ended = thread.runtime.block_on(hasty.put("k", "v"));
    let error = ended.expect_err("it is ignored");
    assert_eq!(
        (error.kind, error.outcome),
        (Kind::DeadlineExceeded, Outcome::Unknown)
    );
    thread.put("k").expect("it gets a response");
    assert_eq!(fake.connections(), 2);
}

#[test]
fn a_call_that_is_given_up_while_it_connects_does_not_disturb_the_next() {
    let servers = running();
    let fake = servers.block_on(Fake::start([]));
    let options = ConnectOptions {
        dial_timeout: Duration::from_millis(100),
        ..fake.options()
    };
    let thread = WaitingThread::new(options);
    thread.runtime.block_on(async {
        let mut put = pin!(thread.client.put("k", "v"));
        // The runtime does nothing between these polls, so the call cannot get further than the
        // start of a connection.
        for _ in 0..3 {
            assert!(futures::poll!(put.as_mut()).is_pending());
        }
    });
    // Longer than the time limit for connecting.
    std::thread::sleep(Duration::from_millis(200));
    thread.put("k").expect("it gets a response");
    assert_eq!(fake.ran().len(), 1);
}

#[test]
fn large_requests_and_responses_pass() {
    let servers = running();
    let server = servers.block_on(WatchServer::start());
    let key = Bytes::from(vec![b'k'; 6 << 20]);
    // More than the flow-control window of a stream.
    let value = Bytes::from(vec![b'v'; 12 << 20]);
    server.set(|store| {
        let mut kv = kv("", 7);
        (kv.key, kv.value) = (key.clone(), value.clone());
        store.kvs = vec![kv];
    });
    let thread = WaitingThread::busy(server.options());
    let range = Range {
        limit: 1,
        ..Range::new(KeyRange::key(key))
    };
    let client = thread.client.with_deadline(LIMIT);
    let got = thread.runtime.block_on(client.range(range));
    assert!(got.expect("it gets a response").kvs[0].value == value);
}

#[test]
fn the_second_connection_closes_with_its_runtime() {
    let servers = running();
    let fake = servers.block_on(Fake::start([]));
    let thread = WaitingThread::busy(fake.options());
    drop(thread.runtime);
    assert_eq!(thread.open.count(), 1);
}
