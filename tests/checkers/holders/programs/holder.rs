//! A holder in Rust: `holder LOCK TTL_SECS`. `../journal.py` describes its commands and events.
//!
//! An attempt is a future, and is cancelled by dropping it.

use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use keystead_client::{Client, ConnectOptions, Lock, LockGuard};
use tokio::sync::watch;
use tokio::time::sleep;

const STEP: Duration = Duration::from_millis(20);
const STEPS_TO_STOP: usize = 5;

#[derive(Clone, Copy, PartialEq)]
enum Order {
    Work,
    Finish,
    Cancel,
}

#[tokio::main]
async fn main() -> Result<()> {
    let [_, name, ttl_secs] = &std::env::args().collect::<Vec<_>>()[..] else {
        bail!("usage: holder LOCK TTL_SECS");
    };
    let client = Client::connect(ConnectOptions::from_env()).await?;
    let ttl = Duration::from_secs(ttl_secs.parse()?);
    let lock = client.lock(name.clone()).with_ttl(ttl);
    let mut orders = watch::Sender::new(Order::Work);
    // This blocks only the main thread. The attempts run on the runtime's workers.
    for line in std::io::stdin().lines() {
        match line?.split(' ').collect::<Vec<_>>()[..] {
            ["take", number, limit_ms] => {
                let limit = Duration::from_millis(limit_ms.parse().context("the limit")?);
                orders = watch::Sender::new(Order::Work);
                tokio::spawn(attempt(
                    lock.clone(),
                    number.parse()?,
                    limit,
                    orders.subscribe(),
                ));
            }
            // The attempt sees only the latest order, and must not miss a cancellation.
            ["finish"] if *orders.borrow() == Order::Cancel => {}
            ["finish"] => drop(orders.send_replace(Order::Finish)),
            ["cancel"] => drop(orders.send_replace(Order::Cancel)),
            _ => break,
        }
    }
    Ok(())
}

async fn attempt(lock: Lock, number: u32, limit: Duration, orders: watch::Receiver<Order>) {
    let mut cancellation = orders.clone();
    tokio::select! {
        held = hold(&lock, number, limit, orders) => if let Err(error) = held {
            println!("{number} failed {error}");
        },
        _ = cancellation.wait_for(|order| *order == Order::Cancel) => {}
    }
    println!("{number} done");
}

async fn hold(
    lock: &Lock,
    number: u32,
    limit: Duration,
    orders: watch::Receiver<Order>,
) -> Result<()> {
    let guard = match limit {
        Duration::ZERO => Some(lock.lock().await?),
        _ => lock.try_lock_for(limit).await?,
    };
    let Some(guard) = guard else {
        println!("{number} busy");
        return Ok(());
    };
    if guard.held() {
        work(&guard, number, orders).await;
    }
    Ok(guard.unlock().await?)
}

async fn work(guard: &LockGuard, number: u32, mut orders: watch::Receiver<Order>) {
    let steps = async |count| {
        for _ in 0..count {
            println!("{number} working");
            sleep(STEP).await;
        }
    };
    println!("{number} began");
    tokio::select! {
        () = steps(usize::MAX) => {}
        _ = guard.lost() => println!("{number} told"),
        _ = orders.wait_for(|order| *order == Order::Finish) => {}
    }
    steps(STEPS_TO_STOP).await;
}
