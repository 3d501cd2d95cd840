//! Looks up SRV records and host names before a dial, outside its time limit.
//!
//! Lookups run on the background runtime, because all runtimes share them and the caller's may stand still.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use keystead_lookup::LastGood;
use keystead_tls::fork_gate::look_up_host;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};

use super::Balancer;
use crate::channel::address::Address;
use crate::channel::failure::Failure;
use crate::channel::srv::Srv;

/// A short command has ended by then, and so makes no lookups that it does not need.
const PREFETCH_DELAY: Duration = Duration::from_secs(1);

/// The last good results.
#[derive(Default)]
pub(super) struct Lookups {
    hosts: LastGood<Vec<SocketAddr>>,
    services: LastGood<Vec<Address>>,
}

impl Lookups {
    async fn host(&self, (name, port): (String, u16)) -> io::Result<Vec<SocketAddr>> {
        let key = format!("{name}:{port}");
        let lookup = async move {
            #[cfg(all(test, unix))]
            if let Some(network) = crate::channel::in_memory::network() {
                return network.look_up().await;
            }
            spawn_blocking(move || look_up_host(&name, port)).await?
        };
        self.hosts.get(&key, lookup).await
    }
}

impl Balancer {
    /// Gives the policy the current addresses of `endpoint`, and returns its choice among them.
    pub(super) async fn resolve_host(&self, endpoint: &Address) -> io::Result<Address> {
        let Some(host) = endpoint.host_name() else {
            return Ok(endpoint.clone());
        };
        let lookups = self.lookups.clone();
        let lookup = async move { lookups.host(host).await };
        let found = self.tasks.spawn_to_completion(lookup).await??;
        let chosen = self.state.lock().policy.resolved(endpoint, &found);
        chosen.ok_or_else(|| io::Error::other("the name has no address"))
    }

    /// Looks up the endpoints that were never dialled, so that a failover does not depend on DNS.
    pub(super) fn prefetch_hosts(&self) {
        let hosts = {
            let state = self.state.lock();
            let unresolved = state.policy.addresses().filter(|it| it.resolved.is_none());
            Vec::from_iter(unresolved.filter_map(Address::host_name))
        };
        for host in hosts {
            let lookups = Arc::downgrade(&self.lookups);
            self.tasks.spawn(async move {
                sleep(PREFETCH_DELAY).await;
                lookups.upgrade()?.host(host).await.ok()
            });
        }
    }

    /// Resolves the configured SRV names; the result replaces the previous one. Endpoints from the member list are
    /// kept, and DNS is asked only after all of them have failed.
    pub(super) async fn resolve_services(&self) {
        let from_member_list = {
            let mut state = self.state.lock();
            let needs_other_cluster = std::mem::take(&mut state.needs_other_cluster);
            if state.from_member_list && !state.policy.all_unreachable() && !needs_other_cluster {
                return;
            }
            state.from_member_list
        };
        if self.configured.services.is_empty() && !from_member_list {
            return;
        }

        // A first lookup that is slow must not delay the endpoints that are known.
        let max_wait = match self.endpoints() {
            0 => Duration::MAX,
            _ => self.configured.dial_timeout / 2,
        };
        let (mut found, mut failure) = (self.configured.addresses.clone(), None);
        for service in &self.configured.services {
            match timeout(max_wait, self.resolve_service(service.clone())).await {
                Ok(Ok(addresses)) => found.extend(addresses),
                Ok(Err(error)) => {
                    tracing::debug!(%error, "an SRV lookup failed");
                    failure = Some(error.to_string());
                }
                Err(_) => {}
            }
        }

        let mut state = self.state.lock();
        if from_member_list {
            found.splice(0..0, state.policy.addresses().cloned());
        }
        state.replace(found);
        if state.policy.addresses().len() == 0 {
            state.policy.end_round(Instant::now());
            state.last_failure = failure.map(Failure::Unreachable);
            drop(state);
            self.changed.notify_waiters();
        }
    }

    async fn resolve_service(&self, service: Srv) -> io::Result<Vec<Address>> {
        let (lookups, name) = (self.lookups.clone(), service.name.clone());
        let (nameservers, limit) = (
            self.configured.nameservers.clone(),
            self.configured.dial_limit,
        );
        let lookup = async move {
            service
                .look_up(&nameservers, limit)
                .await
                .map_err(io::Error::other)
        };
        let found = async move { lookups.services.get(&name, lookup).await };
        self.tasks.spawn_to_completion(found).await?
    }
}
