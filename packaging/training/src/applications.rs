//! What applications do to a cluster: reads, writes, leases, locks and watches, in fixed amounts.

use std::fmt::Display;
use std::time::Duration;

use futures::future::{join_all, try_join_all};
use keystead_client::{
    Change, Client, Compare, ConnectOptions, Delete, Error, KeyRange, Notice, Op, Put, Range,
    Result, Scan, Txn, Watch, Watcher,
};
use tokio::time::sleep;

const CONNECTIONS: usize = 6;
/// Their number is coprime to the intervals in [`round`], so that every operation sees every size.
const VALUE_BYTES: [usize; 7] = [12, 40, 90, 200, 700, 3_000, 20_000];
/// The value that ends a watch.
const LAST_VALUE: &str = "last";

/// The amount of work.
#[derive(Clone, Copy)]
pub struct Scale {
    /// Concurrent clients.
    pub workers: usize,
    /// For each worker.
    pub rounds: usize,
    /// On one key.
    pub watchers: usize,
}

/// Runs a lone client and then many concurrent ones, while others watch. All keys are below `app/`.
pub async fn run(options: &ConnectOptions, scale: Scale) -> Result<()> {
    let mut clients = Vec::new();
    for endpoint in options.endpoints.iter().cycle().take(CONNECTIONS) {
        let mut options = options.clone();
        options.endpoints = vec![endpoint.clone()];
        clients.push(Client::lazy(options)?.namespace("app/"));
    }
    let client = |number: usize| &clients[number % CONNECTIONS];
    let put = async |key: &'static str, value: &'static str| {
        retry("a put", async || client(0).put(key, value).await).await
    };

    let start_revision = put("config", "first").await.header.revision;
    let watch = async |number, keys, prev_kv| {
        let watch = Watch {
            start_revision,
            prev_kv,
            ..Watch::new(keys)
        };
        follow(
            retry("a watch", async || {
                client(number).watch(watch.clone()).await
            })
            .await,
        )
        .await
    };
    let settings = (0..scale.watchers).map(|number| watch(number, KeyRange::key("config"), false));
    let controllers = (0..3).map(|number| watch(number, KeyRange::prefix("objects/"), number > 0));
    let work = async |worker, rounds| {
        for number in worker * rounds..(worker + 1) * rounds {
            let attempt = async || round(client(worker), worker, number).await;
            retry("a round", attempt).await;
        }
    };
    let writers = async {
        work(0, 8 * scale.rounds).await;
        join_all((1..=scale.workers).map(|worker| work(worker, scale.rounds))).await;
        put("config", LAST_VALUE).await;
        put("objects/last", LAST_VALUE).await;
        Ok::<_, Error>(())
    };
    tokio::try_join!(try_join_all(settings.chain(controllers)), writers)?;
    // This one catches up from history.
    watch(0, KeyRange::prefix("objects/"), true).await
}

/// Repeats a step until it succeeds or the training times out. On a busy machine, an election or a
/// timeout can fail any call.
pub async fn retry<T, E: Display>(what: &str, step: impl AsyncFn() -> Result<T, E>) -> T {
    loop {
        match step().await {
            Ok(value) => return value,
            Err(error) => eprintln!("waiting for {what}: {error}"),
        }
        sleep(Duration::from_millis(200)).await;
    }
}

/// Frequent operations run in every round, the others at intervals.
async fn round(client: &Client, worker: usize, number: usize) -> Result<()> {
    let directory = format!("objects/team-{worker}/");
    let object = format!("{directory}{}", number % 24);
    let status = format!("status/{}", number * 7919 % 1000);
    let value = |at: usize| vec![b'a' + (at % 26) as u8; VALUE_BYTES[at % VALUE_BYTES.len()]];

    client.put(status.clone(), number.to_string()).await?;
    client.put(format!("blobs/{number}"), value(number)).await?;
    let replace = |_: Option<&_>| Change::Put(value(number + 1).into());
    client.update(object.clone(), replace).await?;
    for key in [&object, &status, "config", "missing"] {
        client.get(key.to_owned()).await?;
    }
    let cached = Range {
        serializable: true,
        ..Range::new(KeyRange::key(status.clone()))
    };
    client.range(cached).await?;

    if number.is_multiple_of(2) {
        let row = |at| Op::Put(Put::new(format!("rows/{number}/{at}"), value(at % 4)));
        let batch = Txn::when([Compare::present("config")]).then((0..1 + number % 32).map(row));
        client.txn(batch).await?;
    }
    if number.is_multiple_of(3) {
        let lease = client.grant(Duration::from_secs(60)).await?.lease;
        let presence = Put::new(format!("workers/{worker}"), "alive");
        client.put_with(Put { lease, ..presence }).await?;
        for _ in 0..4 {
            client.keep_alive_once(lease).await?;
        }
        client.revoke(lease).await?;
    }
    if number.is_multiple_of(4) {
        let guard = client.lock(format!("locks/{}", worker % 8)).lock().await?;
        guard.put(status, "locked").await?;
        guard.unlock().await?;
    }
    if number.is_multiple_of(5) {
        let mut list = client.scan(Scan {
            page: 10,
            ..Scan::new(KeyRange::prefix(directory))
        });
        while list.next_batch().await?.is_some() {}
        client.delete(object).await?;
    }
    if number.is_multiple_of(6) {
        client.put("config", value(number % 4)).await?;
        let rows = KeyRange::prefix(format!("rows/{number}/"));
        client.delete_with(Delete::new(rows)).await?;
    }
    Ok(())
}

async fn follow(watcher: Watcher) -> Result<()> {
    while let Some(notice) = watcher.next().await? {
        if let Notice::Events { events, .. } = notice
            && events.iter().any(|event| event.kv.value == LAST_VALUE)
        {
            break;
        }
    }
    Ok(())
}
