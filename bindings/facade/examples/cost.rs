//! Measures what a call costs without any language binding: blocking calls of the facade, from one thread and from several, and calls of
//! the Rust client from 100 tasks.
//! `bindings/c/bench/run` compares the C library with it. Its arguments are `URL [CALLS]`.

use std::thread;
use std::time::{Duration, Instant};

use futures::future::join_all;
use keystead_client as client;
use keystead_facade::{Client, ConnectOptions};
use rustix::time::{ClockId, clock_gettime};

const TASKS: usize = 100;
const THREADS: [usize; 3] = [2, 4, 16];

fn main() {
    let mut arguments = std::env::args().skip(1);
    let url = arguments.next().expect("the URL of a member");
    let calls = arguments
        .next()
        .map_or(20_000, |calls| calls.parse().expect("a number"));
    let builder = keystead_client::Client::builder(ConnectOptions::new([url.clone()]));
    let opened = Client::open(builder, true).wait(None, || false);
    let facade = opened.expect("there is a member");
    let get = || {
        let got = facade.get_key("bench/k".into()).wait(None, || false);
        assert!(got.is_ok(), "{got:?}");
    };
    (0..calls / 10).for_each(|_| get());
    measure("facade, blocking get", calls, || {
        (0..calls).for_each(|_| get())
    });
    for threads in THREADS {
        measure(
            &format!("facade, {threads} threads that get"),
            calls,
            || {
                thread::scope(|scope| {
                    for _ in 0..threads {
                        scope.spawn(|| (0..calls / threads).for_each(|_| get()));
                    }
                });
            },
        );
    }

    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    runtime.expect("a runtime").block_on(async {
        let client = client::Client::connect(client::ConnectOptions::new([url])).await;
        let client = client.expect("it was there just now");
        let began = (Instant::now(), cpu());
        let tasks = (0..TASKS).map(|_| {
            let client = client.clone();
            tokio::spawn(async move {
                for _ in 0..calls / TASKS {
                    client.get("bench/k").await.expect("it is there");
                }
            })
        });
        join_all(tasks).await;
        tell("client, 100 tasks that get", calls, began);
    });
}

fn measure(name: &str, calls: usize, work: impl FnOnce()) {
    let began = (Instant::now(), cpu());
    work();
    tell(name, calls, began);
}

fn tell(name: &str, calls: usize, (began, burnt): (Instant, Duration)) {
    let micros = |time: Duration| time.as_secs_f64() * 1e6 / calls as f64;
    let (elapsed, burnt) = (began.elapsed(), cpu() - burnt);
    println!(
        "{name:44} {:9.2} us {:9.2} us CPU",
        micros(elapsed),
        micros(burnt)
    );
}

/// CPU time of all threads of this process.
fn cpu() -> Duration {
    let now = clock_gettime(ClockId::ProcessCPUTime);
    Duration::new(now.tv_sec.unsigned_abs(), now.tv_nsec as u32)
}
