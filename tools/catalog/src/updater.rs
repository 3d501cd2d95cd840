//! Keeps the catalog in sync with the cluster. Readers see whole revisions only, and the old
//! services until a new read of the registry is complete.

use std::mem;
use std::sync::Arc;
use std::time::{Duration, Instant};

use keystead_client::{Client, Error, EventKind, KeyRange, Kind, Notice, Watch, Watcher};
use parking_lot::RwLock;
use tokio::task::yield_now;
use tokio::time::{self, sleep, timeout_at};

use crate::catalog::Catalog;
use crate::registrations::Registrations;
use crate::status::Freshness;

/// How many changes are applied before queries get their turn. They take about a millisecond.
const BATCH_CHANGES: usize = 256;
/// The pause after the cluster has refused the watch. Only an operator can end a refusal.
const REFUSAL_PAUSE: Duration = Duration::from_secs(2);

/// The only writer of the catalog's services.
pub struct CatalogUpdater<C> {
    keys: KeyRange,
    registrations: Registrations,
    catalog: Arc<RwLock<C>>,
    /// The revision of `registrations`; `None` in the middle of a revision or of a read.
    revision: Option<i64>,
    /// The kind of the last error that was logged for this interruption.
    reported: Option<Kind>,
}

impl<C: Catalog> CatalogUpdater<C> {
    /// Follows the services below `prefix`.
    pub fn new(prefix: Vec<u8>, catalog: Arc<RwLock<C>>) -> Self {
        CatalogUpdater {
            keys: KeyRange::prefix(prefix.clone()),
            registrations: Registrations::new(prefix),
            catalog,
            revision: None,
            reported: None,
        }
    }

    /// Runs until the client is closed.
    ///
    /// # Errors
    /// The cluster refused the first read. A later refusal only makes the catalog stale, like an
    /// outage.
    pub async fn run(mut self, client: &Client) -> Result<(), Error> {
        loop {
            self.revision = None;
            match self.watch(client).await {
                Ok(()) => return Ok(()),
                Err(error) if error.kind == Kind::Closed => return Ok(()),
                Err(error) if self.freshness().is_loading() => return Err(error),
                Err(error) => self.interrupted(&error, Duration::ZERO),
            }
            sleep(REFUSAL_PAUSE).await;
        }
    }

    async fn watch(&mut self, client: &Client) -> Result<(), Error> {
        let watch = Watch {
            state_first: true,
            ..Watch::new(self.keys.clone())
        };
        let watcher = client.watch(watch).await?;
        while let Some(notices) = self.next_batch(&watcher).await? {
            let mut interruption = None;
            for notice in notices {
                interruption = self.apply(notice);
            }
            self.publish();
            match interruption {
                Some(error) => self.interrupted(&error, watcher.lag().staleness),
                None if self.revision.is_some() => self.connected(),
                None => {}
            }
            yield_now().await;
        }
        Ok(())
    }

    /// Ends the fallbacks that expire while it waits.
    async fn next_batch(&mut self, watcher: &Watcher) -> Result<Option<Vec<Notice>>, Error> {
        while let Some(expiry) = self.revision.and(self.registrations.fallback.next_expiry()) {
            match timeout_at(expiry, watcher.next_batch(BATCH_CHANGES)).await {
                Ok(batch) => return batch,
                Err(_) => self.publish(),
            }
        }
        watcher.next_batch(BATCH_CHANGES).await
    }

    /// Returns the error if the notice reports an interruption.
    fn apply(&mut self, notice: Notice) -> Option<Error> {
        match notice {
            Notice::Reset {
                revision,
                page,
                kvs,
                last,
                ..
            } => {
                if page == 0 {
                    self.registrations.clear();
                }
                kvs.iter().for_each(|kv| self.registrations.put(kv));
                self.revision = last.then_some(revision);
            }
            Notice::Events {
                revision,
                events,
                last,
            } => {
                for event in events {
                    match event.kind {
                        EventKind::Put => self.registrations.put(&event.kv),
                        EventKind::Delete => self.registrations.delete(&event.kv.key),
                    }
                }
                self.revision = last.then_some(revision);
            }
            Notice::Disconnected { error } => {
                // The same batch may continue with the expiries.
                self.set_connected(false);
                return Some(error);
            }
            _ => {}
        }
        None
    }

    fn publish(&mut self) {
        let Some(revision) = self.revision else {
            return;
        };
        let changed = self.registrations.take_changed();
        let mut catalog = self.catalog.write();
        let status = catalog.status();
        status.revision = revision;
        if status.freshness.is_loading() {
            status.freshness = Freshness::Current;
            let services = changed.iter().filter(|it| !it.is_empty()).count();
            tracing::info!(services, revision, "read the registry");
        }
        catalog.replace(changed);
    }

    fn freshness(&self) -> Freshness {
        self.catalog.write().status().freshness
    }

    fn set_connected(&mut self, is_connected: bool) {
        if !self.freshness().is_loading() {
            self.registrations
                .fallback
                .set_connected(is_connected, time::Instant::now());
        }
    }

    fn connected(&mut self) {
        if self.reported.take().is_some() {
            // An outage before the first read counts too: leases may be about to expire.
            self.set_connected(false);
        }
        self.set_connected(true);
        let before = mem::replace(
            &mut self.catalog.write().status().freshness,
            Freshness::Current,
        );
        if before != Freshness::Current {
            let stale_secs = before.staleness().as_secs();
            tracing::info!(stale_secs, "responses are up to date again");
        }
    }

    /// The catalog was last known to be complete `staleness` ago.
    fn interrupted(&mut self, error: &Error, staleness: Duration) {
        self.set_connected(false);
        let freshness = self.freshness();
        if freshness == Freshness::Current {
            self.catalog.write().status().freshness = Freshness::Stale(Instant::now() - staleness);
        }
        if self.reported.replace(error.kind) == Some(error.kind) {
            return;
        }
        if freshness.is_loading() {
            tracing::warn!(%error, "cannot read the registry yet; no service is served");
        } else {
            tracing::warn!(%error, "cannot watch the registry; responses are stale");
        }
    }
}
