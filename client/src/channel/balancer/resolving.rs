//! Updates the addresses before a dial: from the profile, SRV records and host names.
//!
//! Lookups run on the background runtime, because all runtimes share them and the caller's may
//! stand still.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use keystead_lookup::Found;
use tokio::time::{Instant, sleep, timeout};

use super::Balancer;
use super::lookups::Fallback;
use super::outage::Setback;
use super::policy::HEDGE_DELAY;
use crate::channel::endpoint::address::Address;
use crate::channel::endpoint::seeds::Seeds;
use crate::channel::endpoint::srv::Srv;

/// A short command has ended by then, and so makes no lookups that it does not need.
const PREFETCH_DELAY: Duration = Duration::from_secs(1);
/// The longest wait for DNS if there is a fallback, so that a call can try several endpoints.
const MAX_PATIENCE: Duration = Duration::from_secs(2);
/// The wait for DNS before a further connection, while the client uses the last answer anyway.
const CONNECTED_PATIENCE: Duration = Duration::from_millis(50);

impl Balancer {
    /// How long a lookup may delay the next endpoint.
    pub(super) fn lookup_turn(&self) -> Duration {
        let budget = self.lease_budget().unwrap_or(Duration::MAX);
        budget
            .max(2 * HEDGE_DELAY)
            .min(self.configured.dial_timeout)
    }

    /// How long a resolver may take before its last answer is used.
    fn patience(&self) -> Duration {
        (self.lookup_turn() / 2).min(match self.has_background_connection() {
            true => CONNECTED_PATIENCE,
            false => MAX_PATIENCE,
        })
    }

    /// Gives the policy the current addresses of `endpoint`, and returns its choice among them.
    /// An endpoint whose name does not exist is kept, because that of a pod returns with the pod.
    pub(super) async fn resolve_host(
        &self,
        endpoint: &Address,
    ) -> io::Result<(Address, Option<Fallback>)> {
        let Some(host) = endpoint.host_name() else {
            return Ok((endpoint.clone(), None));
        };
        let lookup = self.lookups.clone().host(host.clone(), self.patience());
        let found = self.tasks.spawn_to_completion(lookup).await??;
        let chosen = self.state.lock().policy.resolved(endpoint, &found.value);
        let chosen = chosen.ok_or_else(|| io::Error::other("the name has no address"))?;
        Ok((chosen, found.is_fallback.then_some(Fallback::Host(host))))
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
                lookups.upgrade()?.host(host, Duration::ZERO).await.ok()
            });
        }
    }

    /// Replaces the endpoints with the current seeds and their SRV records. Endpoints from the
    /// member list are kept, and the seeds are added only after all of them have failed. Returns
    /// the records that are fallbacks.
    pub(super) async fn resolve_seeds(&self) -> Vec<(Srv, Vec<Address>)> {
        let mut fallbacks = Vec::new();
        {
            let mut state = self.state.lock();
            let needs_other_cluster = std::mem::take(&mut state.needs_other_cluster);
            if state.from_member_list && !state.policy.all_unreachable() && !needs_other_cluster {
                return fallbacks;
            }
        }
        let Seeds {
            mut addresses,
            services,
        } = self.current_seeds();

        let mut failure = None;
        for service in services {
            match self.resolve_service(&service).await {
                Some(Ok(found)) => {
                    addresses.extend_from_slice(&found.value);
                    fallbacks.extend(found.is_fallback.then_some((service, found.value)));
                }
                Some(Err(error)) => {
                    tracing::debug!(%error, "an SRV lookup failed");
                    failure = Some((service.name, error));
                }
                None => {}
            }
        }

        let mut state = self.state.lock();
        if state.from_member_list {
            addresses.splice(0..0, state.policy.addresses().cloned());
        }
        state.replace(addresses);
        if state.policy.addresses().len() == 0 {
            state.policy.end_round(Instant::now());
            drop(state);
            if let Some((name, error)) = failure {
                self.record_setback(&name, Setback::of_dial(&error), Some(error.to_string()));
            }
        }
        fallbacks
    }

    /// `None` if a first lookup is slow, because it must not delay the endpoints that are known.
    async fn resolve_service(&self, service: &Srv) -> Option<io::Result<Found<Vec<Address>>>> {
        let lookup = self
            .lookups
            .clone()
            .service(service.clone(), self.patience());
        let mut lookup = self.tasks.spawn_to_completion(lookup);
        loop {
            match timeout(self.lookup_turn(), &mut lookup).await {
                Ok(found) => return found.ok(),
                Err(_) if self.endpoints() > 0 => return None,
                Err(_) => {
                    let text = format!("no response from DNS ({})", service.name);
                    self.record_setback(&service.name, Setback::SlowLookup, Some(text));
                }
            }
        }
    }

    pub(in crate::channel) fn current_seeds(&self) -> Seeds {
        let profile = self.configured.profile.as_ref();
        let current = profile.and_then(|it| it.endpoints(Seeds::parse));
        let mut seeds = self.configured.seeds.lock();
        if let Some(current) = current {
            *seeds = current;
        }
        seeds.clone()
    }
}
