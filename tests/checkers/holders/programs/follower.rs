//! A follower in Rust. `../followers.py` describes what it does. An observer and a candidate are
//! closed by dropping them.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use keystead_client::{
    Cache, Client, ConnectOptions, Credentials, Election, KeyRange, LeaderEvent, RawEndpoint,
    Registration, RegistrationState, Resolver,
};
use tokio::time::sleep;

const TTL: Duration = Duration::from_secs(2);
const PAUSE: Duration = Duration::from_millis(100);

#[tokio::main]
async fn main() -> Result<()> {
    let [_, endpoint, name] = &std::env::args().collect::<Vec<_>>()[..] else {
        bail!("usage: follower ENDPOINT NAME");
    };
    let client = Client::lazy(ConnectOptions {
        credentials: Some(Credentials::new("follower", "secret")),
        ..ConnectOptions::new([endpoint.clone()])
    })?;
    let metadata = client.get("metadata").await?.context("the metadata")?.value;
    let own = RawEndpoint {
        address: "10.0.0.1:80".into(),
        metadata: String::from_utf8(metadata.into())?,
    };
    let registration = Arc::new(
        client
            .register_raw(format!("services/{name}"), own, TTL, None)
            .await?,
    );
    let resolver = Arc::new(client.resolve("services/api").await?);
    let cache = client.cache(KeyRange::prefix("config/")).await?;
    follow("resolver", endpoints(resolver.clone()));
    follow("cache", values(cache.clone()));
    follow("registration", states(registration.clone()));
    tokio::spawn(errors(resolver.clone(), cache.clone()));
    let mut dropped = vec![
        (
            "observer",
            tokio::spawn(observe(client.election("elections/observed"))),
        ),
        (
            "candidate",
            tokio::spawn(lead(
                client.election(format!("elections/{name}")).with_ttl(TTL),
            )),
        ),
    ];
    // This blocks only the main thread.
    for line in std::io::stdin().lines() {
        if line? == "gc" {
            println!("gc done");
            continue;
        }
        resolver.close();
        cache.close();
        registration.withdraw().await?;
        for (name, task) in dropped.drain(..) {
            task.abort();
            drop(task.await);
            println!("{name} ended");
        }
    }
    Ok(())
}

fn follow(name: &'static str, until_closed: impl Future<Output = Result<()>> + Send + 'static) {
    tokio::spawn(async move {
        eprintln!("{name}: {:?}", until_closed.await);
        println!("{name} ended");
    });
}

async fn endpoints(resolver: Arc<Resolver>) -> Result<()> {
    let mut seen = resolver.raw_endpoints()?;
    loop {
        println!("resolver {}", seen[0].metadata);
        seen = resolver.raw_changed(&seen).await?;
    }
}

async fn values(cache: Cache) -> Result<()> {
    let subscription = cache.subscribe();
    while subscription.next().await?.is_some() {
        let kv = cache.get("config/value")?.context("the value")?;
        println!("cache {}", String::from_utf8_lossy(&kv.value));
    }
    Ok(())
}

async fn states(registration: Arc<Registration>) -> Result<()> {
    let mut state = registration.state();
    loop {
        match state {
            RegistrationState::Registered { .. } => println!("registration registered"),
            _ => println!("registration stale"),
        }
        state = registration.changed(state).await?;
    }
}

async fn errors(resolver: Arc<Resolver>, cache: Cache) -> Infallible {
    loop {
        for (name, error) in [("resolver", resolver.error()), ("cache", cache.error())] {
            println!(
                "{name}.error {}",
                error.map_or("none".into(), |it| it.message)
            );
        }
        sleep(PAUSE).await;
    }
}

async fn observe(election: Election) -> Infallible {
    let mut observer = election.observe();
    loop {
        if let Ok(LeaderEvent::Leader(kv)) = observer.next().await {
            println!("observer {}", String::from_utf8_lossy(&kv.value));
        } else {
            println!("observer stale");
            sleep(PAUSE).await;
        }
    }
}

async fn lead(election: Election) -> Infallible {
    loop {
        if let Ok(leadership) = election.campaign("me").await {
            println!("candidate leads");
            leadership.lost().await;
        }
        println!("candidate stale");
        sleep(PAUSE).await;
    }
}
