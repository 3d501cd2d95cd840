//! Looks up host names and SRV records. Their last good results are a *fallback* for a resolver
//! that does not respond.
//!
//! An old address may belong to another cluster by now. So DNS is asked until it answers, and a
//! connection to a fallback is closed if the answer excludes it.

use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::{Arc, Weak};
use std::time::Duration;

use keystead_lookup::{Found, LastGood};
use keystead_tls::fork_gate::look_up_host;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};

use crate::channel::endpoint::address::Address;
use crate::channel::endpoint::srv::Srv;
use crate::channel::transport::connection::Connection;
use crate::mutex::Mutex;
use crate::platform::is_unknown_name;

/// How long writes wait for DNS after a fallback has connected. A resolver repeats a lost query
/// within that time, and half of the default deadline remains. A failed lookup is repeated after it.
const SILENCE: Duration = Duration::from_secs(5);

/// The last good results.
pub(super) struct Lookups {
    hosts: LastGood<Vec<SocketAddr>>,
    services: LastGood<Vec<Address>>,
    nameservers: Vec<SocketAddr>,
    /// The time limit for SRV records.
    limit: Duration,
    /// The name whose answer has last closed a connection, and when.
    corrected: Mutex<Option<(Fallback, Instant)>>,
}

/// A name whose old result has led to an address.
#[derive(PartialEq)]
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
            corrected: Mutex::default(),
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
            if let Some(network) = crate::channel::transport::in_memory::network() {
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

    /// Closes `connection` unless the next answer for `fallback` has its address. Sets
    /// `may_write` when writes should no longer wait for that answer.
    pub(super) async fn recheck(
        self: Arc<Self>,
        fallback: Fallback,
        connection: Weak<Connection>,
        may_write: watch::Sender<bool>,
    ) {
        // The writes have just waited for the answer that has led here.
        let is_fresh =
            |(name, at): &(Fallback, Instant)| *name == fallback && at.elapsed() < SILENCE;
        may_write.send_replace(self.corrected.lock().as_ref().is_some_and(is_fresh));

        let open = || connection.upgrade().filter(|it| it.is_open());
        while let Some(address) = open().map(|it| it.address().clone()) {
            let mut lookup = pin!(self.clone().leads_to(&fallback, &address));
            let timely = timeout(SILENCE, &mut lookup).await;
            if !matches!(timely, Ok(Some(_))) {
                may_write.send_replace(true);
            }
            let is_listed = match timely {
                Ok(is_listed) => is_listed,
                Err(_) => lookup.await,
            };
            match is_listed {
                Some(true) => return,
                Some(false) => break,
                None => sleep(SILENCE).await,
            }
        }
        if let Some(connection) = open() {
            tracing::info!(
                endpoint = connection.name(),
                "closing a connection to an address that DNS no longer lists"
            );
            *self.corrected.lock() = Some((fallback, Instant::now()));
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
