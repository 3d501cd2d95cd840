//! Updates the addresses before a dial: from the profile, SRV records and host names.
//!
//! With endpoint sync, the members' own client URLs replace the configured endpoints. If all of
//! those fail, or their cluster is not the primary, the configured ones are tried again too.

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::lookups::{Answer, Fallback};
use super::outage::Setback;
use super::{Address, Balancer, Seeds, Srv};
use crate::config::options::DIAL_TIMEOUT;
use crate::config::settings::DialTimeout;
use crate::engine::channel::policy::{Closure, Event, Id, Unreachable};
use crate::types::deadline::capped;

/// From the first connection to the lookups of the other endpoints. A short command has ended by then.
const PREFETCH_DELAY: Duration = Duration::from_secs(1);

impl Balancer {
    /// The current endpoints, as text.
    pub(crate) fn names(&self) -> Vec<String> {
        self.read(|it| it.endpoints.names().map(str::to_owned).collect())
    }

    /// The number of endpoints.
    pub(crate) fn endpoints(&self) -> usize {
        self.read(|it| it.endpoints.names().count())
    }

    /// The number of endpoints that the search for another cluster tries, as far as they are known.
    pub(crate) fn reachable_endpoints(&self) -> usize {
        self.endpoints().max(self.seeds.lock().addresses.len())
    }

    /// Replaces the endpoints with those from the member list, and leaves the others. An empty list
    /// changes nothing.
    pub(crate) fn set_members(self: &Arc<Self>, addresses: Vec<Address>) {
        if addresses.is_empty() {
            return;
        }
        self.state.lock().from_member_list = true;
        self.handle(Event::Listed(addresses));
        let connections = self.state.lock().connections.clone();
        for (id, connection) in connections {
            if !self.read(|it| it.endpoints.contains(&connection.address)) {
                self.handle(Event::Closed(id, Closure::Retired));
            }
        }
        self.prefetch_hosts();
    }

    pub(crate) fn current_seeds(&self) -> Seeds {
        if let Some(profile) = &self.profile
            && let Some(current) = profile.endpoints(Seeds::parse)
        {
            *self.seeds.lock() = current;
        }
        self.seeds.lock().clone()
    }

    /// Gives the policy the current endpoints.
    pub(super) async fn list(self: Arc<Self>) {
        let needs_seeds = {
            let mut state = self.state.lock();
            std::mem::take(&mut state.needs_other_cluster)
                || !state.from_member_list
                || state.endpoints().are_all_unreachable()
        };
        let seeds = needs_seeds.then(|| self.current_seeds());
        let seeds = seeds.unwrap_or_default();

        let (mut addresses, mut old_records, mut failure) = (seeds.addresses, Vec::new(), None);
        for service in seeds.services {
            match self.resolve_service(&service).await {
                Some(Ok(found)) => {
                    addresses.extend_from_slice(&found.value);
                    old_records.extend(found.is_fallback.then_some((service, found.value)));
                }
                Some(Err(error)) => {
                    tracing::debug!(%error, "an SRV lookup failed");
                    failure = Some((service.name, error));
                }
                None => {}
            }
        }

        let mut state = self.state.lock();
        state.old_records = old_records;
        if state.from_member_list {
            addresses.splice(0..0, state.endpoints().addresses().cloned());
        }
        let failure = failure.filter(|_| addresses.is_empty() && !state.policy.is_connected());
        self.handle_locked(state, Event::Listed(addresses));
        if let Some((name, error)) = failure {
            self.record_setback(&name, Setback::of_dial(&error), Some(error.to_string()));
        }
    }

    /// `None` if a first lookup is slow, because it must not delay the endpoints that are known.
    async fn resolve_service(&self, service: &Srv) -> Option<Answer<Address>> {
        let mut lookup = pin!(self.lookups.service(service, self.patience()));
        loop {
            match timeout(2 * self.patience(), &mut lookup).await {
                Ok(found) => return Some(found),
                Err(_) if self.endpoints() > 0 => return None,
                Err(_) => {
                    let text = format!("no response from DNS ({})", service.name);
                    self.record_setback(&service.name, Setback::SlowLookup, Some(text));
                }
            }
        }
    }

    /// How long a resolver may take before its last answer is used.
    fn patience(&self) -> Duration {
        let longest = self
            .read(|it| it.session_retry_delay())
            .unwrap_or(DIAL_TIMEOUT);
        longest.min(self.dial_timeout.timeout() / 2)
    }

    /// Returns the address for a dial, and the names whose old answers have led to it. `None` if the
    /// dial has ended. An endpoint whose name does not exist is kept, because that of a pod returns
    /// with the pod.
    pub(super) async fn resolve_host(
        self: Arc<Self>,
        id: Id,
        endpoint: Address,
    ) -> Option<(Address, Vec<Fallback>)> {
        let mut records = self.state.lock().old_records.clone();
        records.retain(|(_, found)| found.iter().any(|it| it.is_same_endpoint(&endpoint)));
        let mut fallbacks =
            Vec::from_iter(records.into_iter().map(|(it, _)| Fallback::Service(it)));
        let Some(host) = endpoint.host_name() else {
            return Some((endpoint, fallbacks));
        };

        let mut lookup = pin!(self.lookups.host(host.clone(), self.patience()));
        let is_limited = self.dial_timeout != DialTimeout::Default;
        let error = loop {
            match timeout(capped(self.dial_timeout.timeout()), &mut lookup).await {
                Ok(Ok(found)) if found.value.is_empty() => {
                    break io::Error::other("the name has no address");
                }
                Ok(Ok(found)) => {
                    fallbacks.extend(found.is_fallback.then_some(Fallback::Host(host)));
                    self.handle(Event::Resolved(id, found.value));
                    return Some((self.read(|it| it.dialled(id).cloned())?, fallbacks));
                }
                Ok(Err(error)) => break error,
                Err(_) if is_limited || self.read(|it| it.is_connected()) => {
                    break io::Error::new(io::ErrorKind::TimedOut, "no response from DNS");
                }
                Err(_) => {
                    let text = format!("connect to {endpoint}: no response from DNS");
                    self.record_setback(endpoint.name(), Setback::SlowLookup, Some(text));
                }
            }
        };
        self.fail_dial(id, Unreachable::NoRoute, &error);
        None
    }

    /// Looks up the endpoints that were never dialled, so that a failover does not depend on DNS.
    pub(super) fn prefetch_hosts(&self) {
        let unresolved = |it: &Address| it.host_name().filter(|_| it.resolved.is_none());
        let hosts: Vec<_> =
            self.read(|it| it.endpoints.addresses().filter_map(unresolved).collect());
        for host in hosts {
            let lookups = Arc::downgrade(&self.lookups);
            self.tasks.spawn(async move {
                sleep(PREFETCH_DELAY).await;
                lookups.upgrade()?.host(host, Duration::ZERO).await.ok()
            });
        }
    }
}
