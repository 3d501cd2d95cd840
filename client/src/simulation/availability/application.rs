//! An application that uses every kind of long-lived object, for tests that must lose none of them.

use tokio::task::JoinHandle;
use tokio::time::sleep;

use crate::simulation::{millis, secs};
use crate::{
    Cache, Client, Endpoint, KeyRange, Leadership, LockGuard, Notice, Registration, Resolver,
    Result, Watch, Watcher,
};

/// A client with one of each long-lived object.
pub(super) struct Application {
    pub guard: LockGuard,
    waiter: JoinHandle<Result<LockGuard>>,
    pub leadership: Leadership,
    _registration: Registration,
    cache: Cache,
    resolver: Resolver,
    watcher: Watcher,
}

impl Application {
    pub(super) async fn start(client: Client, number: usize) -> Result<Application> {
        // Renewals are then due at any time during the event.
        sleep(millis(3000)).await;
        let lock = client.lock(format!("locks/{number}"));
        let election = client.election(format!("elections/{number}"));
        let endpoint = Endpoint::new(format!("host{number}:1"));
        Ok(Application {
            guard: lock.lock().await?,
            waiter: tokio::spawn(async move { lock.lock().await }),
            leadership: election.campaign("").await?,
            _registration: client.register("own", endpoint).await?,
            cache: client.cache(KeyRange::prefix("api/")).await?,
            resolver: client.resolve("api").await?,
            watcher: client.watch(Watch::new(KeyRange::prefix("api/"))).await?,
        })
    }

    pub(super) fn owns(number: usize, key: &[u8]) -> bool {
        let prefixes = [
            format!("locks/{number}/"),
            format!("elections/{number}/"),
            format!("own/host{number}:"),
        ];
        prefixes.iter().any(|it| key.starts_with(it.as_bytes()))
    }

    /// Waits until each object has seen the endpoint of `api`, and the waiter its turn.
    pub(super) async fn catch_up(self) -> Result<()> {
        assert!(self.guard.held() && self.leadership.held());
        self.resolver.changed(&[]).await?;
        while self.cache.is_empty()? || self.cache.error().is_some() {
            sleep(secs(1)).await;
        }
        while !matches!(self.watcher.next().await?, Some(Notice::Events { .. })) {}
        drop(self.guard);
        self.waiter.await.expect("it does not panic").map(drop)
    }
}
