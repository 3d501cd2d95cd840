//! Looks up host names and SRV records. Their last good results are a *fallback* for a resolver
//! that does not respond.
//!
//! An old address may belong to another cluster by now. So DNS is asked until it answers, and a
//! connection to a fallback is closed if the answer excludes it.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use keystead_lookup::{Found, LastGood};
use keystead_tls::fork_gate::look_up_host;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use crate::channel::address::Address;
use crate::channel::connection::Connection;
use crate::channel::srv::Srv;
use crate::platform::is_unknown_name;

/// The pause after a failed lookup for a fallback that is in use: the usual timeout of a resolver.
const RECHECK_INTERVAL: Duration = Duration::from_secs(5);

/// The last good results.
pub(super) struct Lookups {
    hosts: LastGood<Vec<SocketAddr>>,
    services: LastGood<Vec<Address>>,
    nameservers: Vec<SocketAddr>,
    /// The time limit for SRV records.
    limit: Duration,
}

/// A name whose old result has led to an address.
pub(super) enum Fallback {
    Host((String, u16)),
    Service(Srv),
}

impl Lookups {
    pub(super) fn new(nameservers: Vec<SocketAddr>, limit: Duration) -> Lookups {
        Lookups {
            hosts: LastGood::default(),
            services: LastGood::default(),
            nameservers,
            limit,
        }
    }

    pub(super) async fn host(
        self: Arc<Self>,
        (name, port): (String, u16),
        patience: Duration,
    ) -> io::Result<Found<Vec<SocketAddr>>> {
        let key = format!("{name}:{port}");
        let lookup = async move {
            #[cfg(all(test, unix))]
            if let Some(network) = crate::channel::in_memory::network() {
                return network.look_up().await;
            }
            match spawn_blocking(move || look_up_host(&name, port)).await? {
                Err(error) if is_unknown_name(&error) => {
                    Err(io::Error::new(io::ErrorKind::NotFound, error))
                }
                found => found,
            }
        };
        self.hosts.get_within(&key, patience, lookup).await
    }

    pub(super) async fn service(
        self: Arc<Self>,
        service: Srv,
        patience: Duration,
    ) -> io::Result<Found<Vec<Address>>> {
        let (name, nameservers, limit) =
            (service.name.clone(), self.nameservers.clone(), self.limit);
        let lookup = async move { service.look_up(&nameservers, limit).await };
        self.services.get_within(&name, patience, lookup).await
    }

    /// Closes `connection` unless the next answer for `fallback` has its address.
    pub(super) async fn recheck(self: Arc<Self>, fallback: Fallback, connection: Weak<Connection>) {
        let open = || connection.upgrade().filter(|it| it.is_open());
        while let Some(address) = open().map(|it| it.address().clone()) {
            match self.clone().leads_to(&fallback, &address).await {
                Some(true) => return,
                Some(false) => break,
                None => sleep(RECHECK_INTERVAL).await,
            }
        }
        if let Some(connection) = open() {
            tracing::info!(
                endpoint = connection.name(),
                "closing a connection to an address that DNS no longer lists"
            );
            connection.abort();
        }
    }

    /// `None` if DNS does not answer.
    async fn leads_to(self: Arc<Self>, name: &Fallback, address: &Address) -> Option<bool> {
        match name {
            Fallback::Host(host) => {
                let found = self.host(host.clone(), Duration::MAX).await;
                lists(found, |it| Some(*it) == address.resolved)
            }
            Fallback::Service(service) => {
                let found = self.service(service.clone(), Duration::MAX).await;
                lists(found, |it| it.is_same_endpoint(address))
            }
        }
    }
}

fn lists<T>(found: io::Result<Found<Vec<T>>>, is_wanted: impl Fn(&T) -> bool) -> Option<bool> {
    match found {
        Ok(found) => (!found.is_fallback).then(|| found.value.iter().any(is_wanted)),
        // There was a good result, and only an answer removes that.
        Err(_) => Some(false),
    }
}
