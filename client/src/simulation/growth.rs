//! The cost of one operation of each recipe, at 1, 10 and 100 times its usual size. Each worker is a client of its own.
//! Run it with `--nocapture` to see the table.

use std::cell::Cell;
use std::num::NonZeroU32;
use std::time::Duration;

use futures::future::{LocalBoxFuture, join_all};
use tokio::time::sleep;

use super::cluster::{Cluster, HOSTS};
use super::queues::item_key;
use super::server::Traffic;
use super::{secs, together, without_faults};
use crate::client::Client;
use crate::lease::session_source::SessionSource;
use crate::txn::stm::{Isolation, Stm};
use crate::txn::swap::Change;

/// Renewals cost time and not operations, so none falls into a run.
const TTL: Duration = Duration::from_secs(3600);
/// How long a worker holds what it has acquired.
const WORK: Duration = Duration::from_millis(20);

/// Runs a recipe at a size, and returns the number of operations.
type Workload = fn(&Cluster, usize) -> LocalBoxFuture<'_, usize>;

/// The name, the usual size, the factor by which a cost may exceed that of the usual size, and the workload. The factors
/// allow for shortcuts without contention, and for a backoff's logarithmic growth. Linear growth would make them 100.
#[rustfmt::skip]
const RECIPES: [(&str, usize, f64, Workload); 14] = [
    ("lock, waiters", 1, 6.0, |it, n| Box::pin(each(it, n, lock))),
    ("election, candidates", 1, 6.0, |it, n| Box::pin(each(it, n, lead))),
    ("reader-writer lock, waiters", 1, 6.0, |it, n| Box::pin(each(it, n, read_or_write))),
    ("semaphore, waiters", 3, 6.0, |it, n| Box::pin(each(it, n, hold_permit))),
    ("barrier, waiters", 1, 2.0, |it, n| Box::pin(barrier(it, n))),
    ("update, writers", 2, 8.0, |it, n| Box::pin(each(it, n, update))),
    ("stm, writers", 1, 8.0, |it, n| Box::pin(each(it, n, stm))),
    ("claim, busy consumers", 1, 3.0, |it, n| Box::pin(busy(it, n, claim))),
    ("dequeue, busy consumers", 1, 3.0, |it, n| Box::pin(busy(it, n, dequeue))),
    ("dequeue, polling consumers", 1, 5.0, |it, n| Box::pin(busy(it, n, poll))),
    ("claim, idle consumers", 1, 3.0, |it, n| Box::pin(idle(it, n, claim))),
    ("dequeue, idle consumers", 1, 3.0, |it, n| Box::pin(idle(it, n, dequeue))),
    ("claim, backlog", 200, 3.0, |it, n| Box::pin(backlog(it, n, 0))),
    ("claim, claimed items", 2, 2.0, |it, n| Box::pin(backlog(it, 200, n))),
];

const COSTS: [&str; 4] = ["requests", "watch events", "bytes", "sorted items"];
/// Added to each count, so that a factor also applies to counts near zero.
const OFFSET: f64 = 2.0;

#[test]
fn the_cost_of_an_operation_does_not_grow() {
    for (name, size, factor, workload) in RECIPES {
        let costs = [1, 10, 100].map(|times| cost(workload, size * times));
        for (index, what) in COSTS.into_iter().enumerate() {
            let costs = costs.map(|it| it[index]);
            println!("{name}: {costs:.1?} {what}");
            let [usual, larger, largest] = costs.map(|it| it + OFFSET);
            let is_flat = larger.max(largest) <= factor * usual && largest <= 3.0 * larger;
            assert!(is_flat, "{name}: the {what} of an operation grow");
        }
    }
}

/// The [`COSTS`] of one operation.
fn cost(workload: Workload, size: usize) -> [f64; 4] {
    let mut cost = [0.0; 4];
    without_faults(async |cluster| {
        let operations = workload(cluster, size).await as f64;
        let Traffic {
            requests,
            events,
            bytes,
        } = *cluster.shared.traffic.lock();
        let sorted = *cluster.store().sorted_keys.lock();
        cost = [requests, events, bytes, sorted].map(|total| total as f64 / operations);
    });
    cost
}

fn start_counting(cluster: &Cluster) {
    *cluster.shared.traffic.lock() = Traffic::default();
    *cluster.store().sorted_keys.lock() = 0;
}

/// Clients with a connection and a session.
async fn clients(cluster: &Cluster, count: usize) -> Vec<Client> {
    let clients = join_all((0..count).map(async |number| {
        let client = Cluster::client(number % HOSTS);
        SessionSource::Shared(TTL)
            .handle(&client)
            .await
            .expect("no faults");
        client
    }));
    let clients = clients.await;
    start_counting(cluster);
    clients
}

/// All workers start at once. If they are few, each repeats its operation.
async fn each(cluster: &Cluster, workers: usize, operation: impl AsyncFn(&Client)) -> usize {
    let (clients, rounds) = (clients(cluster, workers).await, 40_usize.div_ceil(workers));
    together(clients.iter().map(async |client| {
        for _ in 0..rounds {
            operation(client).await;
        }
    }))
    .await;
    workers * rounds
}

async fn lock(client: &Client) {
    let _guard = client
        .lock("lock")
        .with_ttl(TTL)
        .lock()
        .await
        .expect("no faults");
    sleep(WORK).await;
}

async fn lead(client: &Client) {
    let election = client.election("election").with_ttl(TTL);
    let _leadership = election.campaign("value").await.expect("no faults");
    sleep(WORK).await;
}

async fn read_or_write(client: &Client) {
    let lock = client.rwlock("lock").with_ttl(TTL);
    let guard = match fastrand::bool() {
        true => lock.read().await,
        false => lock.write().await,
    };
    let _guard = guard.expect("no faults");
    sleep(WORK).await;
}

async fn hold_permit(client: &Client) {
    let semaphore = client.semaphore("semaphore", NonZeroU32::new(2).expect("two is not zero"));
    let _permit = semaphore.with_ttl(TTL).acquire().await.expect("no faults");
    sleep(WORK).await;
}

async fn update(client: &Client) {
    let updated = client.update("counter", |_| Change::Put("value".into()));
    updated.await.expect("contention is no failure");
}

async fn stm(client: &Client) {
    let write = |stm: Stm| async move {
        stm.get("counter")
            .await
            .map(|_| stm.put("counter", "value"))
    };
    let committed = client.stm(Isolation::default(), write);
    committed.await.expect("contention is no failure");
}

async fn claim(client: &Client) {
    let item = client
        .queue("jobs")
        .with_ttl(TTL)
        .claim()
        .await
        .expect("no faults");
    item.ack().await.expect("no faults");
}

async fn dequeue(client: &Client) {
    client
        .queue("jobs")
        .with_ttl(TTL)
        .dequeue()
        .await
        .expect("no faults");
}

async fn poll(client: &Client) {
    let queue = client.queue("jobs").with_ttl(TTL);
    let item = queue.dequeue_within(Duration::ZERO).await;
    item.expect("no faults").expect("an item is free");
}

async fn barrier(cluster: &Cluster, waiters: usize) -> usize {
    cluster.shared.write(|store| store.set("gate", ""));
    let clients = clients(cluster, waiters).await;
    let wait = async |client: &Client| client.barrier("gate").wait().await.expect("no faults");
    let release = async {
        sleep(secs(1)).await;
        cluster.shared.write(|store| store.unset("gate"));
    };
    tokio::join!(together(clients.iter().map(wait)), release);
    waiters
}

fn enqueue(cluster: &Cluster, numbers: std::ops::Range<usize>) {
    cluster
        .shared
        .write(|store| numbers.for_each(|number| store.set(item_key(number), "item")));
}

async fn busy(cluster: &Cluster, consumers: usize, consume: impl AsyncFn(&Client)) -> usize {
    enqueue(cluster, 0..200);
    each(cluster, consumers, consume).await
}

async fn idle(cluster: &Cluster, consumers: usize, consume: impl AsyncFn(&Client)) -> usize {
    const ITEMS: usize = 20;
    let (clients, consumed) = (clients(cluster, consumers).await, Cell::new(0));
    let consumers = together(clients.iter().map(async |client| {
        loop {
            consume(client).await;
            consumed.set(consumed.get() + 1);
        }
    }));
    let producer = async {
        // By then all consumers have joined the line and checked it once.
        sleep(secs(2)).await;
        start_counting(cluster);
        for number in 0..ITEMS {
            enqueue(cluster, number..number + 1);
            sleep(Duration::from_millis(200)).await;
            assert_eq!(consumed.get(), number + 1);
        }
    };
    tokio::select! {
        () = consumers => {}
        () = producer => {}
    }
    ITEMS
}

/// One consumer takes items from a backlog, ahead of which others are claimed.
async fn backlog(cluster: &Cluster, free: usize, claimed: usize) -> usize {
    const ITEMS: usize = 150;
    enqueue(cluster, 0..claimed + free);
    for number in 0..claimed {
        let claim = [b"#claims/", &item_key(number)[..], b"/1"].concat();
        cluster.shared.write(|store| store.set(claim, ""));
    }
    let clients = clients(cluster, 1).await;
    for _ in 0..ITEMS {
        claim(&clients[0]).await;
    }
    ITEMS
}
