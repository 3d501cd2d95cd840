//! The services that the listeners answer from, by name and by their path in DNS. It also knows how fresh they are, and
//! what DNS cannot serve.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;
use std::time::{Duration, Instant};

use keystead_location::Host;
use parking_lot::RwLock;

use super::instance::Instance;
use super::service::Service;

pub(crate) type SharedCatalog = Arc<RwLock<Catalog>>;

/// All services at one revision.
pub(crate) struct Catalog {
    pub freshness: Freshness,
    /// The revision of the last change or of the last complete read.
    pub revision: i64,
    services: BTreeMap<Arc<str>, Arc<Service>>,
    /// The services that lead to each path. More than one is a collision.
    paths: BTreeMap<String, Vec<Arc<Service>>>,
    problems: BTreeMap<Arc<str>, BTreeSet<Problem>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Freshness {
    /// The registry has not been read since the start at this time.
    Loading(Instant),
    /// The watch is connected.
    Current,
    /// The catalog was last known to be complete at this time.
    Stale(Instant),
}

/// A service or an endpoint that is missing from DNS.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Problem {
    pub service: Arc<str>,
    /// `None` if the whole service is missing.
    pub address: Option<String>,
    pub reason: String,
}

impl Freshness {
    pub(crate) fn is_loading(self) -> bool {
        matches!(self, Freshness::Loading(_))
    }

    /// For how long changes may have been missed.
    pub(crate) fn staleness(self) -> Duration {
        match self {
            Freshness::Loading(since) | Freshness::Stale(since) => since.elapsed(),
            Freshness::Current => Duration::ZERO,
        }
    }
}

impl Catalog {
    pub(crate) fn new() -> Catalog {
        Catalog {
            freshness: Freshness::Loading(Instant::now()),
            revision: 0,
            services: BTreeMap::new(),
            paths: BTreeMap::new(),
            problems: BTreeMap::new(),
        }
    }

    /// The service that DNS serves at `path`. Of several, it is the one with the plain name, or none.
    pub(crate) fn at(&self, path: &str) -> Option<&Service> {
        match self.paths.get(path)?.as_slice() {
            [only] => Some(only),
            several => several
                .iter()
                .map(Arc::as_ref)
                .find(|it| it.has_plain_name()),
        }
    }

    /// Whether a service lies at `path` or below it.
    pub(crate) fn has_path(&self, path: &str) -> bool {
        let from = (Bound::Included(path), Bound::Unbounded);
        let first = self.paths.range::<str, _>(from).next();
        first.is_some_and(|(first, _)| first.starts_with(path))
    }

    /// All services in the order of their names, also those that DNS cannot serve.
    pub(crate) fn services(&self) -> impl ExactSizeIterator<Item = &Arc<Service>> {
        self.services.values()
    }

    pub(crate) fn problems(&self) -> impl Iterator<Item = &Problem> {
        self.problems.values().flatten()
    }

    /// Replaces a service, or removes it if it has no instances. Returns the problems that are new.
    pub(super) fn update(&mut self, service: Service) -> Vec<Problem> {
        let service = Arc::new(service);
        let exists = !service.instances.is_empty();
        if exists {
            self.services.insert(service.name.clone(), service.clone());
        } else {
            self.services.remove(&service.name);
            self.problems.remove(&service.name);
        }
        let mut affected = Vec::from_iter(exists.then(|| service.clone()));
        if let Ok(path) = &service.path {
            let rivals = self.paths.remove(path).into_iter().flatten();
            affected.extend(rivals.filter(|it| it.name != service.name));
            affected.sort_by(|a, b| a.name.cmp(&b.name));
            if !affected.is_empty() {
                self.paths.insert(path.clone(), affected.clone());
            }
        }
        affected.iter().flat_map(|it| self.review(it)).collect()
    }

    /// Records the problems of a service, and returns the new ones.
    fn review(&mut self, service: &Service) -> Vec<Problem> {
        let of_name = self.name_problem(service).map(|reason| (None, reason));
        let of_addresses = service.instances.iter().filter_map(|instance| {
            let reason = address_problem(service, instance)?;
            Some((Some(instance.address.to_string()), reason))
        });
        let problem = |(address, reason)| Problem {
            service: service.name.clone(),
            address,
            reason,
        };
        let now: BTreeSet<_> = of_name
            .into_iter()
            .chain(of_addresses)
            .map(problem)
            .collect();
        let before = self.problems.remove(&service.name).unwrap_or_default();
        let new = now.difference(&before).cloned().collect();
        if !now.is_empty() {
            self.problems.insert(service.name.clone(), now);
        }
        new
    }

    fn name_problem(&self, service: &Service) -> Option<String> {
        let path = match &service.path {
            Ok(path) => path,
            Err(reason) => return Some(reason.to_string()),
        };
        let rival = match self.at(path) {
            Some(served) if served.name == service.name => return None,
            Some(served) => served,
            None => self
                .paths
                .get(path)?
                .iter()
                .find(|it| it.name != service.name)?,
        };
        Some(format!("the service {} has the same DNS name", rival.name))
    }
}

fn address_problem(service: &Service, instance: &Instance) -> Option<String> {
    let host = match &instance.location {
        Ok(location) => &location.host,
        Err(reason) => return Some(reason.to_string()),
    };
    let has_ip = !service.ipv4.is_empty() || !service.ipv6.is_empty();
    let reason = "the service has IP addresses, so A and AAAA answers leave out this host name";
    (has_ip && matches!(host, Host::Name(_))).then(|| reason.to_owned())
}

#[cfg(test)]
mod tests {
    use keystead_client::Endpoint;

    use super::*;

    /// Gives a service these addresses. Returns the services that have a new problem.
    fn set(catalog: &mut Catalog, name: &str, addresses: &[&str]) -> Vec<String> {
        let instance = |address: &&str| Arc::new(Instance::new(&Endpoint::new(*address), true, 1));
        let domain = "keystead".parse().expect("a domain");
        let instances = addresses.iter().map(instance).collect();
        let new = catalog.update(Service::new(name.into(), instances, &domain));
        new.iter().map(|it| it.service.to_string()).collect()
    }

    fn served<'a>(catalog: &'a Catalog, path: &str) -> Option<&'a str> {
        catalog.at(path).map(|it| &*it.name)
    }

    #[test]
    fn colliding_services_are_never_mixed() {
        let catalog = &mut Catalog::new();
        assert!(set(catalog, "api.v2", &["a:1"]).is_empty());
        assert_eq!(served(catalog, "v2.api."), Some("api.v2"));
        assert_eq!(set(catalog, "v2/API", &["b:1"]), ["api.v2", "v2/API"]);
        assert_eq!(served(catalog, "v2.api."), None);
        set(catalog, "v2/api", &["c:1"]);
        assert_eq!(served(catalog, "v2.api."), Some("v2/api"));
        assert_eq!(catalog.problems().count(), 2);
        set(catalog, "v2/api", &[]);
        set(catalog, "api.v2", &[]);
        assert_eq!(served(catalog, "v2.api."), Some("v2/API"));
        assert_eq!(catalog.problems().count(), 0);
    }

    #[test]
    fn a_problem_is_new_once_and_leaves_with_its_cause() {
        let catalog = &mut Catalog::new();
        assert_eq!(set(catalog, "my api", &[":1"]), ["my api", "my api"]);
        assert!(set(catalog, "my api", &[":1", "a:1"]).is_empty());
        set(catalog, "my api", &["a:1"]);
        assert_eq!(catalog.problems().count(), 1);
        set(catalog, "my api", &[]);
        assert_eq!(catalog.problems().count() + catalog.services().len(), 0);
    }

    #[test]
    fn a_parent_exists_while_a_service_lies_below_it() {
        let catalog = &mut Catalog::new();
        set(catalog, "shop-eu/api", &["a:1"]);
        set(catalog, "shop/eu/api", &["a:1"]);
        assert!(catalog.has_path("shop.") && catalog.has_path("shop.eu."));
        set(catalog, "shop/eu/api", &[]);
        assert!(!catalog.has_path("shop.") && !catalog.has_path("sho."));
    }
}
