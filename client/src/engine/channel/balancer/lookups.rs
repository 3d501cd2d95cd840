//! Looks up host names and SRV records. Their last good results are a *fallback* for a resolver
//! that does not respond.
//!
//! An old address may belong to another cluster by now. So DNS is asked until it answers, and a
//! connection to a fallback is closed if the answer excludes it. Reads and lease renewals use that
//! connection at once, but a write waits until the resolver has answered or counts as silent.

use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use keystead_lookup::{Found, LastGood};
use keystead_tls::fork_gate::look_up_host;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};

use super::{Address, Connection, Srv};
use crate::config::settings::Settings;
use crate::platform::is_unknown_name;
use crate::types::deadline::capped;
use crate::types::mutex::Mutex;

/// How long writes wait for DNS after a fallback has connected. A resolver repeats a lost query
/// within that time, and half of the default deadline remains. A failed lookup is repeated after it.
const SILENCE: Duration = Duration::from_secs(5);

pub(super) type Answer<T> = io::Result<Found<Vec<T>>>;

/// The last good results.
#[derive(Default)]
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
    pub(super) fn new(settings: &Settings) -> Lookups {
        Lookups {
            nameservers: settings.nameservers.clone(),
            limit: capped(settings.dial.limit()),
            ..Lookups::default()
        }
    }

    pub(super) async fn host(&self, host: (String, u16), patience: Duration) -> Answer<SocketAddr> {
        let (name, port) = host;
        let key = format!("{name}:{port}");
        let lookup = async move {
            #[cfg(all(test, unix))]
            if let Some(network) = crate::engine::channel::transport::in_memory::network() {
                return network.look_up(&name).await;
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

    pub(super) async fn service(&self, srv: &Srv, patience: Duration) -> Answer<Address> {
        let (service, nameservers, limit) = (srv.clone(), self.nameservers.clone(), self.limit);
        let lookup = async move { service.look_up(&nameservers, limit).await };
        self.services.get_within(&srv.name, patience, lookup).await
    }

    /// Holds up the writes on `connection`. The returned task releases them, and closes the
    /// connection unless the next answer for `fallback` has its address.
    pub(super) fn recheck(
        self: Arc<Self>,
        fallback: Fallback,
        connection: &Arc<Connection>,
    ) -> impl Future<Output = ()> + use<> {
        // The writes may just have waited for the answer that has led here.
        let has_waited = matches!(&*self.corrected.lock(), Some((name, at)) if *name == fallback && at.elapsed() < SILENCE);
        let mut hold = (!has_waited).then(|| connection.write_holds.subscribe());
        let unconfirmed = connection.activity.count(|it| &mut it.unconfirmed_names);
        let (address, connection) = (connection.address.clone(), Arc::downgrade(connection));
        let open = move || connection.upgrade().filter(|it| it.is_open());

        async move {
            let _unconfirmed = unconfirmed;
            while open().is_some() {
                let mut lookup = pin!(self.leads_to(&fallback, &address));
                let timely = timeout(SILENCE, &mut lookup).await;
                hold.take_if(|_| !matches!(timely, Ok(Some(_))));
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
            let Some(connection) = open() else { return };
            tracing::info!(endpoint = %address, "closing a connection to an address that DNS no longer lists");
            *self.corrected.lock() = Some((fallback, Instant::now()));
            connection.abort();
        }
    }

    /// `None` if DNS does not answer.
    async fn leads_to(&self, name: &Fallback, address: &Address) -> Option<bool> {
        match name {
            Fallback::Host(host) => {
                let found = self.host(host.clone(), Duration::MAX).await;
                lists(found, |it| Some(*it) == address.resolved)
            }
            Fallback::Service(service) => {
                let found = self.service(service, Duration::MAX).await;
                lists(found, |it| it.is_same_endpoint(address))
            }
        }
    }
}

fn lists<T>(found: Answer<T>, is_wanted: impl Fn(&T) -> bool) -> Option<bool> {
    match found {
        Ok(found) => (!found.is_fallback).then(|| found.value.iter().any(is_wanted)),
        // There was a good result, and only an answer removes that.
        Err(_) => Some(false),
    }
}
