//! Logs settings and targets that are probably mistakes. None is an error: a service may register
//! later, and a short timeout harms only some libraries.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use crate::index::Index;
use crate::selection::{Selection, without_tags};
use crate::service_config::ServiceConfigs;

/// gRPC's C core ends a call between 1 s and this much before a timeout from a service config
/// (grpc/grpc#34547).
const C_CORE_TIMEOUT_ERROR: Duration = Duration::from_secs(2);
/// Callers choose the names, so the record of the logged ones starts again at this size.
const MAX_UNKNOWN_TARGETS: usize = 1_000;

/// The unknown services that callers have asked for. Each is logged once.
#[derive(Default)]
pub(crate) struct UnknownTargets(Mutex<BTreeSet<Arc<str>>>);

impl UnknownTargets {
    pub(crate) fn check(&self, index: &Index, selection: &Selection, client: SocketAddr) {
        if !index.has_service(&selection.service) && self.is_new(&selection.service) {
            let service = without_tags(&selection.name);
            tracing::warn!(%client, service, "a caller's target matches no registered service");
        }
    }

    fn is_new(&self, service: &Arc<str>) -> bool {
        let mut logged = self.0.lock();
        if logged.len() == MAX_UNKNOWN_TARGETS && !logged.contains(service) {
            logged.clear();
        }
        logged.insert(service.clone())
    }
}

pub(crate) fn check_timeouts(configs: &ServiceConfigs) {
    for (service, config) in configs.iter() {
        let shortest = config.shortest_timeout();
        if let Some(timeout) = shortest.filter(|it| *it <= C_CORE_TIMEOUT_ERROR) {
            tracing::warn!(
                service,
                ?timeout,
                "a timeout in a service config is too short for grpcio and gRPC C++, which end \
                 calls 1 to 2 s early and may fail all of them; set a deadline on the call instead"
            );
        }
    }
}

/// The index must have read the registry.
pub(crate) fn check_services(configs: &ServiceConfigs, index: &Index) {
    for service in configs.iter().filter_map(|(service, _)| service) {
        let name = service.strip_prefix(&index.prefix);
        if !name.is_some_and(|it| index.has_service(it)) {
            tracing::warn!(service, "a service config matches no registered service");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_record_of_unknown_targets_is_bounded() {
        let targets = UnknownTargets::default();
        for number in 0..=2 * MAX_UNKNOWN_TARGETS {
            let service = number.to_string().into();
            assert!(targets.is_new(&service) && !targets.is_new(&service));
            assert!(targets.0.lock().len() <= MAX_UNKNOWN_TARGETS);
        }
    }
}
