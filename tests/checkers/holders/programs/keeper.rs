//! Clients that try to keep what they hold: `keeper all|TTL_SECS,... PROFILE...`.
//!
//! With `all`, each profile gets a client with default settings that holds a lock, a leadership and
//! a registration, waits for that lock, and has a watch, a cache and a resolver. With TTLs, it gets
//! one client per TTL that only holds a lock.
//!
//! The program prints `ready` when all clients are. At the end of stdin it checks them, prints
//! `PROFILE MODE REASON` for each that has failed, and exits.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use futures::FutureExt as _;
use futures::future::{LocalBoxFuture, join_all, try_join_all};
use keystead_client::{
    Client, ConnectOptions, Endpoint, KeyRange, LockGuard, Notice, Watch, Watcher,
};
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

const DEFAULT_TTL: Duration = Duration::from_secs(10);
/// The time limit for each thing to become current.
const TIMEOUT: Duration = Duration::from_secs(60);
/// Keeps the first logins of many users within their deadlines.
const CONCURRENT_LOGINS: usize = 16;

/// Owns what a client holds, and checks it when awaited.
type Check = LocalBoxFuture<'static, Result<()>>;

#[tokio::main]
async fn main() -> Result<()> {
    let [_, modes, profiles @ ..] = &std::env::args().collect::<Vec<_>>()[..] else {
        bail!("usage: keeper all|TTL_SECS,... PROFILE...");
    };
    let logins = Semaphore::new(CONCURRENT_LOGINS);
    let (mut labels, mut starts) = (Vec::new(), Vec::new());
    for (number, profile) in profiles.iter().map(PathBuf::from).enumerate() {
        for mode in modes.split(',') {
            let name = profile.file_name().context("the profile's name")?;
            labels.push(format!("{} {mode}", name.display()));
            let client = Client::lazy(ConnectOptions::from_profile(&profile)?)?;
            let client = client.namespace(format!("app/{number}-{mode}/"));
            let ttl_secs = (mode != "all").then(|| mode.parse()).transpose()?;
            let phase = number as f64 / profiles.len() as f64;
            starts.push(start(
                client,
                ttl_secs.map(Duration::from_secs),
                phase,
                &logins,
            ));
        }
    }
    let checks = try_join_all(starts).await?;
    println!("ready");
    // This blocks only the main thread.
    std::io::read_to_string(std::io::stdin())?;
    for (label, checked) in labels.iter().zip(join_all(checks).await) {
        if let Err(error) = checked {
            println!("{label} {error:#}");
        }
    }
    Ok(())
}

/// `phase` spreads the clients over the renewal interval, so that an event hits some at the worst
/// moment.
async fn start(
    client: Client,
    ttl: Option<Duration>,
    phase: f64,
    logins: &Semaphore,
) -> Result<Check> {
    let permit = logins.acquire().await?;
    client.with_deadline(TIMEOUT).get("key").await?;
    drop(permit);
    sleep(ttl.unwrap_or(DEFAULT_TTL).mul_f64(phase / 3.0)).await;
    let Some(ttl) = ttl else {
        return hold_all(client).await;
    };
    let guard = client.lock("lock").with_ttl(ttl).lock().await?;
    Ok(async move { ensure_held(&guard) }.boxed_local())
}

async fn hold_all(client: Client) -> Result<Check> {
    let lock = client.lock("lock");
    let guard = lock.lock().await?;
    let waiter = tokio::spawn(async move { lock.lock().await });
    let leadership = client.election("election").campaign("me").await?;
    let registration = client.register("api", Endpoint::new("first:80")).await?;
    let registered = registration.state();
    let watcher = client.watch(Watch::new(KeyRange::key("key"))).await?;
    let cache = client.cache(KeyRange::key("key")).await?;
    let resolver = client.resolve("api").await?;
    Ok(Box::pin(async move {
        for (key, value) in [("key", ""), ("api/second:80", r#"{"Addr":"second:80"}"#)] {
            until("a guarded write", async || {
                ensure_held(&guard)?;
                Ok(guard.put(key, value).await.is_ok())
            })
            .await?;
        }
        ensure!(leadership.held(), "the leadership was lost");
        let state = registration.state();
        ensure!(state == registered, "the registration became {state:?}");
        until("the watch", async || has_events(&watcher).await).await?;
        until("the cache", async || Ok(cache.get("key")?.is_some())).await?;
        until(
            "the resolver",
            async || Ok(resolver.endpoints()?.len() == 2),
        )
        .await?;
        if waiter.is_finished() {
            bail!("the waiter ended early: {:?}", waiter.await?.map(drop));
        }
        drop(guard);
        until("the waiter", async || Ok(waiter.is_finished())).await?;
        waiter.await?.map(drop).context("the waiter")
    }))
}

fn ensure_held(guard: &LockGuard) -> Result<()> {
    let loss = || guard.lost().now_or_never();
    ensure!(guard.held(), "the lock was lost: {:?}", loss());
    Ok(())
}

async fn has_events(watcher: &Watcher) -> Result<bool> {
    let notice = watcher.next().await?.context("it has ended")?;
    Ok(matches!(notice, Notice::Events { .. }))
}

async fn until(what: &'static str, is_done: impl AsyncFn() -> Result<bool>) -> Result<()> {
    let polling = async {
        while !is_done().await? {
            sleep(Duration::from_millis(50)).await;
        }
        anyhow::Ok(())
    };
    timeout(TIMEOUT, polling).await.context(what)?.context(what)
}
