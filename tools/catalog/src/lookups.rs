//! Looks up the catalog's host names when they are due, so that no query waits for another name
//! server. A forwarder such as dnsmasq does not follow an alias, and so its clients need the
//! addresses in the response.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use keystead_lookup::{Addresses, Dns};
use parking_lot::RwLock;
use tokio::time::sleep_until;

use crate::catalog::Catalog;

/// The lookups that run at once. Each has two queries, and hickory sends at most 32 to one server.
const MAX_LOOKUPS: usize = 16;
/// How long the machine's DNS settings are used before they are read again.
const SETTINGS_LIFETIME: Duration = Duration::from_secs(10);

/// The only writer of the hosts' addresses.
pub struct Lookups<C> {
    /// Empty for those of the machine.
    upstreams: Vec<SocketAddr>,
    catalog: Arc<RwLock<C>>,
    resolver: Option<(Arc<Dns>, Instant)>,
}

impl<C: Catalog> Lookups<C> {
    /// Asks `upstreams`, or the machine's name servers if there are none.
    pub fn new(upstreams: Vec<SocketAddr>, catalog: Arc<RwLock<C>>) -> Self {
        Lookups {
            upstreams,
            catalog,
            resolver: None,
        }
    }

    /// Runs until the future is dropped.
    pub async fn run(mut self) -> Infallible {
        let added = self.catalog.write().hosts().added.clone();
        let mut running = FuturesUnordered::new();
        loop {
            while running.len() < MAX_LOOKUPS
                && let Some(name) = self.take_due()
            {
                running.push(look_up(self.resolver(), name));
            }
            let due = self.catalog.write().hosts().next_due();
            let due = due.filter(|_| running.len() < MAX_LOOKUPS);
            tokio::select! {
                Some((name, found)) = running.next() => self.record(&name, found),
                () = sleep_until(due.unwrap_or_else(Instant::now).into()), if due.is_some() => {}
                () = added.notified() => {}
            }
        }
    }

    fn take_due(&self) -> Option<Arc<str>> {
        self.catalog.write().hosts().take_due(Instant::now())
    }

    fn resolver(&mut self) -> Result<Arc<Dns>, String> {
        if let Some((resolver, made)) = &self.resolver
            && made.elapsed() < SETTINGS_LIFETIME
        {
            return Ok(resolver.clone());
        }
        let resolver = Arc::new(Dns::new(&self.upstreams)?);
        self.resolver = Some((resolver.clone(), Instant::now()));
        Ok(resolver)
    }

    fn record(&self, name: &Arc<str>, found: Result<Addresses, String>) {
        let now = Instant::now();
        let failure = self.catalog.write().hosts().record(name, found, now);
        self.catalog.write().looked_up(name);
        if let Some(reason) = failure {
            tracing::warn!(host = &**name, reason, "cannot look up a host name");
        }
    }
}

async fn look_up(
    resolver: Result<Arc<Dns>, String>,
    name: Arc<str>,
) -> (Arc<str>, Result<Addresses, String>) {
    // The name is absolute. Through a search list it could lead back to this server, which would
    // confirm itself for ever.
    let found = async { resolver?.addresses(&format!("{name}.")).await };
    let found = found.await;
    (name, found)
}
