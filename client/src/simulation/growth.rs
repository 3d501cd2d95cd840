//! The cost of one operation of each recipe, at 1, 10 and 100 times its usual size. Each worker is
//! a client of its own, whereas tasks share one. Run it with `--nocapture` to see the table.

use std::cell::Cell;
use std::num::NonZeroU32;
use std::time::Duration;

use futures::future::{LocalBoxFuture, join_all};
use tokio::time::{sleep, timeout};

use super::cluster::{Cluster, HOSTS};
use super::line::blocked_queue;
use super::queues::{delay_key, item_key};
use super::server::Traffic;
use super::{replay, secs, together, without_faults};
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

/// The name, the usual size, the factor by which a cost may grow at ten times that size, and the
/// workload. The next tenfold step may always double it. A factor is above 2 only where the usual
/// size has next to no contention, so that the first step adds the fixed cost of waiting.
#[rustfmt::skip]
const RECIPES: [(&str, usize, f64, Workload); 23] = [
    ("lock, waiters", 1, 5.0, |it, n| Box::pin(each(it, n, lock))),
    ("election, candidates", 1, 5.0, |it, n| Box::pin(each(it, n, lead))),
    ("reader-writer lock, waiters", 1, 5.0, |it, n| Box::pin(each(it, n, read_or_write))),
    ("semaphore, waiters", 3, 5.0, |it, n| Box::pin(each(it, n, hold_permit))),
    ("barrier, waiters", 1, 2.0, |it, n| Box::pin(barrier(it, n))),
    ("update, writers", 2, 3.0, |it, n| Box::pin(each(it, n, update))),
    ("stm, writers", 1, 3.0, |it, n| Box::pin(each(it, n, stm))),
    ("claim, busy consumers", 1, 3.0, |it, n| Box::pin(busy(it, n, claim))),
    ("dequeue, busy consumers", 1, 3.0, |it, n| Box::pin(busy(it, n, dequeue))),
    ("dequeue, polling consumers", 1, 3.0, |it, n| Box::pin(busy(it, n, poll))),
    ("claim, idle consumers", 1, 3.0, |it, n| Box::pin(idle(it, n, claim))),
    ("dequeue, idle consumers", 1, 3.0, |it, n| Box::pin(idle(it, n, dequeue))),
    ("claim, backlog", 200, 2.0, |it, n| Box::pin(backlog(it, n, 0))),
    ("claim, claimed items", 2, 2.0, |it, n| Box::pin(backlog(it, 200, n))),
    ("semaphore, tasks", 10, 2.0, |it, n| Box::pin(share_permits(it, 4, n, false))),
    ("semaphore, permits", 2, 2.0, |it, n| Box::pin(share_permits(it, n, 600, false))),
    ("semaphore, cancelled tasks", 10, 2.0, |it, n| Box::pin(share_permits(it, 4, n, true))),
    ("claim, tasks", 3, 2.0, |it, n| Box::pin(share_items(it, n, 0))),
    ("claim, cancelled tasks", 3, 2.0, |it, n| Box::pin(share_items(it, 10, n))),
    ("claim, dead consumers", 10, 2.0, |it, n| Box::pin(behind_dead(it, n))),
    ("empty claim, delayed items", 50, 2.0, |it, n| Box::pin(delayed(it, n, |_, _| false))),
    ("new item, delayed items", 50, 2.0, |it, n| Box::pin(delayed(it, n, add_item))),
    ("returned item, delayed items", 50, 2.0, |it, n| Box::pin(delayed(it, n, end_delay))),
];

const COSTS: [&str; 5] = [
    "requests",
    "watches",
    "watch events",
    "bytes",
    "sorted items",
];
/// Added to each count, so that a factor also applies to counts near zero. The bytes get the same
/// allowance as the requests: two retries of `update`, which take 75 bytes each.
const OFFSETS: [f64; 5] = [2.0, 2.0, 2.0, 150.0, 2.0];

#[test]
fn the_cost_of_an_operation_does_not_grow() {
    if replay::delegate() {
        return;
    }
    let mut growing = Vec::new();
    for (name, size, factor, workload) in RECIPES {
        let costs = [1, 10, 100].map(|times| cost(workload, size * times));
        for (index, what) in COSTS.into_iter().enumerate() {
            let costs = costs.map(|it| it[index]);
            println!("{name}: {costs:.1?} {what}");
            let [usual, larger, largest] = costs.map(|it| it + OFFSETS[index]);
            let is_flat = larger <= factor * usual && largest <= 2.0 * larger.max(usual);
            if !is_flat {
                growing.push((name, what, costs));
            }
        }
    }
    assert!(growing.is_empty(), "these costs grow: {growing:.1?}");
}

#[test]
fn a_waiting_consumer_checks_the_queue_at_most_once_per_second() {
    if replay::delegate() {
        return;
    }
    // A check follows an item by one second. If the next item arrived just then, the check would
    // race with its claim, and the number of requests would depend on the winner.
    const INTERVAL: Duration = Duration::from_millis(400);
    let workload: Workload = |it, n| Box::pin(trickle(it, n, INTERVAL, claim));
    let [[few, ..], [many, ..]] = [10, 100].map(|consumers| cost(workload, consumers));

    let per_second = (many - few) / 90.0 / INTERVAL.as_secs_f64();
    println!("{per_second:.2} requests per consumer and second");
    assert!(per_second > 0.0 && per_second <= 1.0);
}

/// The [`COSTS`] of one operation.
fn cost(workload: Workload, size: usize) -> [f64; 5] {
    let mut cost = [0.0; 5];
    without_faults(async |cluster| {
        let operations = workload(cluster, size).await as f64;
        let Traffic {
            requests,
            watches,
            events,
            bytes,
        } = *cluster.shared.traffic.lock();
        let sorted = *cluster.store().sorted_keys.lock();
        cost = [requests, watches, events, bytes, sorted].map(|total| total as f64 / operations);
    });
    cost
}

fn start_counting(cluster: &Cluster) {
    *cluster.shared.traffic.lock() = Traffic::default();
    *cluster.store().sorted_keys.lock() = 0;
}

/// Clients with a connection and a session.
async fn clients(cluster: &Cluster, count: usize) -> Vec<Client> {
    let clients = join_all((0..count).map(|number| async move {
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

/// Each consumer gets an item every three seconds. While items arrive, the checks for dead
/// consumers cost time and not operations.
async fn idle(cluster: &Cluster, consumers: usize, consume: impl AsyncFn(&Client)) -> usize {
    trickle(cluster, consumers, secs(3) / consumers as u32, consume).await
}

/// One item for the waiting consumers arrives in each `interval`.
async fn trickle(
    cluster: &Cluster,
    consumers: usize,
    interval: Duration,
    consume: impl AsyncFn(&Client),
) -> usize {
    let items = consumers.max(20);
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
        for number in 0..items {
            enqueue(cluster, number..number + 1);
            sleep(interval).await;
        }
        sleep(secs(1) / 2).await;
        assert_eq!(consumed.get(), items);
    };
    tokio::select! {
        () = consumers => {}
        () = producer => {}
    }
    items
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

/// The tasks of one client compete for permits. With `cancels`, every second one gives up.
async fn share_permits(cluster: &Cluster, permits: usize, tasks: usize, cancels: bool) -> usize {
    let permits = NonZeroU32::new(permits as u32).expect("it is not zero");
    let semaphore = clients(cluster, 1).await[0]
        .semaphore("semaphore", permits)
        .with_ttl(TTL);
    together((0..tasks).map(async |number| {
        let limit = match cancels && number % 2 == 0 {
            true => WORK * fastrand::u32(1..=tasks as u32 / 8),
            false => TTL,
        };
        if let Ok(permit) = timeout(limit, semaphore.acquire()).await {
            sleep(WORK).await;
            permit
                .expect("no faults")
                .unlock()
                .await
                .expect("no faults");
        }
    }))
    .await;
    tasks
}

/// The tasks of three clients wait for items that arrive one by one, after others have given up.
async fn share_items(cluster: &Cluster, tasks: usize, cancelled: usize) -> usize {
    let clients = clients(cluster, 3).await;
    let consumers = together((0..cancelled + tasks).map(async |number| {
        let limit = if number < cancelled { secs(1) } else { TTL };
        let _ = timeout(limit, claim(&clients[number % 3])).await;
    }));
    let producer = async {
        sleep(secs(2)).await;
        assert_eq!(cluster.store().keys.len(), 3, "each client has one ticket");
        for number in 0..tasks {
            enqueue(cluster, number..number + 1);
            sleep(WORK).await;
        }
    };
    tokio::join!(consumers, producer);
    tasks
}

async fn behind_dead(cluster: &Cluster, dead: usize) -> usize {
    blocked_queue(cluster, dead, 1)
        .dequeue()
        .await
        .expect("no faults");
    1
}

/// One consumer polls a queue whose items wait for a retry. Before each call, `change` gets the
/// number of one of them, and returns whether it has made an item available.
async fn delayed(cluster: &Cluster, items: usize, change: fn(&Cluster, usize) -> bool) -> usize {
    const CALLS: usize = 5;
    enqueue(cluster, 0..items);
    for number in 0..items {
        let counter = [b"#claims/jobs/deliveries", &item_key(number)[4..]].concat();
        cluster
            .shared
            .write(|store| [delay_key(number), counter.into()].map(|key| store.set(key, "")));
    }

    let queue = clients(cluster, 1).await[0].queue("jobs").with_ttl(TTL);
    // A client reads the keys of the delayed items once.
    assert_eq!(queue.dequeue_within(Duration::ZERO).await, Ok(None));
    start_counting(cluster);

    for call in 0..CALLS {
        cluster.shared.write(|store| store.set("unrelated", ""));
        let has_item = change(cluster, call * items / CALLS);
        let item = queue.claim_within(secs(1)).await.expect("no faults");
        assert_eq!(item.is_some(), has_item);
        if let Some(item) = item {
            item.ack().await.expect("no faults");
        }
    }
    CALLS
}

fn add_item(cluster: &Cluster, number: usize) -> bool {
    cluster
        .shared
        .write(|store| store.set(item_key(1_000_000 + number), ""));
    true
}

fn end_delay(cluster: &Cluster, number: usize) -> bool {
    cluster.shared.write(|store| store.unset(delay_key(number)));
    true
}
