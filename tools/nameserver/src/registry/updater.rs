//! Keeps the catalog in sync with the cluster. Readers see whole revisions only, and the old services until a new read
//! of the registry is complete.

use std::mem;
use std::time::{Duration, Instant};

use keystead_client::{Client, Error, EventKind, KeyRange, Kind, Notice, Watch};
use tokio::task::yield_now;
use tokio::time::sleep;

use super::catalog::{Freshness, SharedCatalog};
use super::registrations::Registrations;
use crate::domain::Domain;

/// How many changes are applied before queries get their turn. They take about a millisecond.
const BATCH_CHANGES: usize = 256;
/// The pause after the cluster has refused the watch. Only an operator can end a refusal.
const REFUSAL_PAUSE: Duration = Duration::from_secs(2);

/// The only writer of the catalog's services.
pub(crate) struct CatalogUpdater {
    keys: KeyRange,
    domain: Domain,
    registrations: Registrations,
    catalog: SharedCatalog,
    /// The revision of `registrations`; `None` in the middle of a revision or of a read.
    revision: Option<i64>,
    /// The kind of the last error that was logged for this interruption.
    reported: Option<Kind>,
}

impl CatalogUpdater {
    pub(crate) fn new(prefix: Vec<u8>, domain: Domain, catalog: SharedCatalog) -> CatalogUpdater {
        CatalogUpdater {
            keys: KeyRange::prefix(prefix.clone()),
            domain,
            registrations: Registrations::new(prefix),
            catalog,
            revision: None,
            reported: None,
        }
    }

    /// Runs until the client is closed.
    ///
    /// # Errors
    /// The cluster refused the first read. A later refusal only makes the catalog stale, like an outage.
    pub(crate) async fn run(mut self, client: &Client) -> Result<(), Error> {
        loop {
            self.revision = None;
            match self.watch(client).await {
                Ok(()) => return Ok(()),
                Err(error) if error.kind == Kind::Closed => return Ok(()),
                Err(error) if self.catalog.read().freshness.is_loading() => return Err(error),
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
        while let Some(notices) = watcher.next_batch(BATCH_CHANGES).await? {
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
            Notice::Disconnected { error } => return Some(error),
            _ => {}
        }
        None
    }

    fn publish(&mut self) {
        let Some(revision) = self.revision else {
            return;
        };
        let changed = self.registrations.take_changed(&self.domain).into_iter();
        let mut catalog = self.catalog.write();
        let problems: Vec<_> = changed.flat_map(|it| catalog.update(it)).collect();
        catalog.revision = revision;
        if catalog.freshness.is_loading() {
            catalog.freshness = Freshness::Current;
            let services = catalog.services().len();
            tracing::info!(services, revision, "read the registry");
        }
        drop(catalog);
        for problem in problems {
            let (service, reason) = (&*problem.service, problem.reason.as_str());
            match problem.address.as_deref() {
                Some(address) => {
                    tracing::warn!(service, address, reason, "DNS cannot serve an endpoint");
                }
                None => tracing::warn!(service, reason, "DNS cannot serve a service"),
            }
        }
    }

    fn connected(&mut self) {
        self.reported = None;
        let before = mem::replace(&mut self.catalog.write().freshness, Freshness::Current);
        if before != Freshness::Current {
            let stale_secs = before.staleness().as_secs();
            tracing::info!(stale_secs, "responses are up to date again");
        }
    }

    /// The catalog was last known to be complete `staleness` ago.
    fn interrupted(&mut self, error: &Error, staleness: Duration) {
        let freshness = self.catalog.read().freshness;
        if freshness == Freshness::Current {
            self.catalog.write().freshness = Freshness::Stale(Instant::now() - staleness);
        }
        if self.reported.replace(error.kind) == Some(error.kind) {
            return;
        }
        if freshness.is_loading() {
            tracing::warn!(%error, "cannot read the registry yet; queries get SERVFAIL");
        } else {
            tracing::warn!(%error, "cannot watch the registry; responses are stale");
        }
    }
}
