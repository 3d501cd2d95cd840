//! The services that the listeners serve, indexed by name and by DNS path. The catalog also tracks
//! how stale they are, and which entries DNS cannot serve.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use keystead_catalog::{Hosts, Instance, Problem, RegisteredService, Status};
use parking_lot::RwLock;

use super::records::Records;
use super::service::Service;
use crate::domain::{Domain, tag_splits};

pub(crate) type SharedCatalog = Arc<RwLock<Catalog>>;

/// All services at one revision.
pub(crate) struct Catalog {
    pub status: Status,
    /// The host names outside the domain. It stays empty unless `looks_up_hosts`.
    pub hosts: Hosts,
    looks_up_hosts: bool,
    domain: Domain,
    services: BTreeMap<Arc<str>, Arc<Service>>,
    /// The services that lead to each path. More than one is a collision.
    paths: BTreeMap<String, Vec<Arc<Service>>>,
    problems: BTreeMap<Arc<str>, BTreeSet<Problem>>,
}

impl Catalog {
    pub(crate) fn new(domain: Domain, looks_up_hosts: bool) -> Catalog {
        Catalog {
            status: Status::default(),
            domain,
            hosts: Hosts::default(),
            looks_up_hosts,
            services: BTreeMap::new(),
            paths: BTreeMap::new(),
            problems: BTreeMap::new(),
        }
    }

    /// The records of the service at `path`. If there is no such service, its last labels may be
    /// a tag.
    pub(crate) fn records(&self, path: &str) -> Option<&Records> {
        if self.paths.contains_key(path) {
            return self.at(path).map(|it| &it.records);
        }
        tag_splits(path).find_map(|(parent, tag)| self.at(parent)?.tagged.get(tag))
    }

    /// The service that DNS serves at `path`. Of several, it is the one with the plain name, or
    /// none.
    fn at(&self, path: &str) -> Option<&Service> {
        match self.paths.get(path)?.as_slice() {
            [only] => Some(only),
            several => several
                .iter()
                .map(Arc::as_ref)
                .find(|it| it.has_plain_name()),
        }
    }

    /// Whether a service or a tag lies at `path` or below it. Resolvers ask for `2.web` before
    /// `v1.2.web`, and stop if it does not exist.
    pub(crate) fn has_path(&self, path: &str) -> bool {
        let has_tag = |(parent, tag)| {
            self.at(parent)
                .is_some_and(|it| has_prefix(&it.tagged, tag))
        };
        has_prefix(&self.paths, path) || tag_splits(path).any(has_tag)
    }

    /// All services in the order of their names, also those that DNS cannot serve.
    pub(crate) fn services(&self) -> impl ExactSizeIterator<Item = &Arc<Service>> {
        self.services.values()
    }

    pub(crate) fn problems(&self) -> impl Iterator<Item = Problem> {
        let with_hosts = self.services().filter(|it| !it.foreign_hosts.is_empty());
        let of_hosts = with_hosts.flat_map(move |service| {
            service.instances.iter().filter_map(move |instance| {
                Some(Problem {
                    reason: self.hosts.problem(instance.host_name()?)?.to_owned(),
                    service: service.name.clone(),
                    address: Some(instance.address.to_string()),
                })
            })
        });
        self.problems.values().flatten().cloned().chain(of_hosts)
    }

    /// Replaces a service, or removes it if it is empty. Returns the problems that are new.
    fn update(&mut self, service: RegisteredService) -> Vec<Problem> {
        let exists = !service.is_empty();
        let service = Arc::new(Service::new(service, &self.domain));
        let before = if exists {
            self.services.insert(service.name.clone(), service.clone())
        } else {
            self.problems.remove(&service.name);
            self.services.remove(&service.name)
        };
        if self.looks_up_hosts {
            // Added first, so that a name that stays keeps its addresses.
            let old = before.iter().flat_map(|it| &it.foreign_hosts);
            service
                .foreign_hosts
                .iter()
                .for_each(|it| self.hosts.add(it));
            old.for_each(|it| self.hosts.remove(it));
        }
        let mut affected = Vec::from_iter(exists.then(|| service.clone()));
        if let Ok(path) = &service.path {
            let rivals = self.paths.remove(path).into_iter().flatten();
            affected.extend(rivals.filter(|it| it.name != service.name));
            affected.sort_by(|a, b| a.name.cmp(&b.name));
            if !affected.is_empty() {
                self.paths.insert(path.clone(), affected.clone());
            }
            // The service may take the name of its parent's tag, or give it back.
            for (parent, tag) in tag_splits(path) {
                let parents = self.paths.get(parent).into_iter().flatten();
                affected.extend(parents.filter(|it| it.tagged.contains_key(tag)).cloned());
            }
        }
        affected.iter().flat_map(|it| self.review(it)).collect()
    }

    /// Records the problems of a service, and returns the new ones.
    fn review(&mut self, service: &Service) -> Vec<Problem> {
        let of_names = self.name_problem(service).into_iter();
        let of_names = of_names.chain(self.tag_problems(service));
        let of_addresses = service.instances.iter().filter_map(|instance| {
            let reason = self.address_problem(service, instance)?;
            Some((Some(instance.address.to_string()), reason))
        });
        let problem = |(address, reason)| Problem {
            service: service.name.clone(),
            address,
            reason,
        };
        let now: BTreeSet<_> = of_names
            .map(|reason| (None, reason))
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

    fn tag_problems(&self, service: &Service) -> Vec<String> {
        let problem = |tag: &String| {
            let path = format!("{}{tag}", service.path.as_ref().ok()?);
            let nested = &self.paths.get(&path)?.first()?.name;
            let tag = Vec::from_iter(tag.rsplit_terminator('.')).join(".");
            Some(format!(
                "the service {nested} has the DNS name of the tag {tag}"
            ))
        };
        service.tagged.keys().filter_map(problem).collect()
    }

    fn address_problem(&self, service: &Service, instance: &Instance) -> Option<String> {
        if let Err(reason) = &instance.location {
            return Some(reason.to_string());
        }
        let is_looked_up = self.hosts.addresses(instance.host_name()?).is_some();
        let reason = "the service has IP addresses, so A and AAAA answers leave out this host name";
        (service.records.has_ip() && !is_looked_up).then(|| reason.to_owned())
    }
}

impl keystead_catalog::Catalog for Catalog {
    fn status(&mut self) -> &mut Status {
        &mut self.status
    }

    fn hosts(&mut self) -> &mut Hosts {
        &mut self.hosts
    }

    fn replace(&mut self, changed: Vec<RegisteredService>) {
        for problem in changed.into_iter().flat_map(|it| self.update(it)) {
            let (service, reason) = (&*problem.service, problem.reason.as_str());
            match problem.address.as_deref() {
                Some(address) => {
                    tracing::warn!(service, address, reason, "DNS cannot serve an endpoint");
                }
                None => tracing::warn!(service, reason, "DNS cannot serve a service"),
            }
        }
    }
}

fn has_prefix<T>(by_path: &BTreeMap<String, T>, prefix: &str) -> bool {
    let from = (Bound::Included(prefix), Bound::Unbounded);
    let first = by_path.range::<str, _>(from).next();
    first.is_some_and(|(first, _)| first.starts_with(prefix))
}

#[cfg(test)]
mod tests {
    use keystead_client::Endpoint;

    use super::*;

    fn catalog() -> Catalog {
        Catalog::new("keystead".parse().expect("a domain"), true)
    }

    /// Gives a service these addresses. Returns the services that have a new problem.
    fn set(catalog: &mut Catalog, name: &str, addresses: &[&str]) -> Vec<String> {
        let instance = |address: &&str| Arc::new(Instance::new(&Endpoint::new(*address), true, 1));
        let instances = addresses.iter().map(instance).collect();
        let new = catalog.update(RegisteredService::new(name.into(), instances));
        new.iter().map(|it| it.service.to_string()).collect()
    }

    fn served<'a>(catalog: &'a Catalog, path: &str) -> Option<&'a str> {
        catalog.at(path).map(|it| &*it.name)
    }

    #[test]
    fn colliding_services_are_never_mixed() {
        let catalog = &mut catalog();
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
        let catalog = &mut catalog();
        assert_eq!(set(catalog, "my api", &[":1"]), ["my api", "my api"]);
        assert!(set(catalog, "my api", &[":1", "a:1"]).is_empty());
        set(catalog, "my api", &["a:1"]);
        assert_eq!(catalog.problems().count(), 1);
        set(catalog, "my api", &[]);
        assert_eq!(catalog.problems().count() + catalog.services().len(), 0);
    }

    #[test]
    fn a_nested_service_takes_the_name_of_a_tag_with_dots() {
        let catalog = &mut catalog();
        let endpoint = Endpoint::new("10.0.0.1:1")
            .with_tags(["V1.2"])
            .expect("a tag");
        let instance = Arc::new(Instance::new(&endpoint, true, 1));
        catalog.update(RegisteredService::new(
            "web".into(),
            [instance].into_iter().collect(),
        ));
        let port = |catalog: &Catalog| catalog.records("web.2.v1.").map(|it| it.targets[0].port);

        assert!(set(catalog, "web/2", &["10.0.0.1:2"]).is_empty());
        assert_eq!(port(catalog), Some(1));
        assert_eq!(set(catalog, "web/2/v1", &["10.0.0.1:3"]), ["web"]);
        assert_eq!(port(catalog), Some(3));
        assert!(
            catalog
                .problems()
                .all(|it| it.reason.ends_with("the tag v1.2"))
        );
        set(catalog, "web/2/v1", &[]);
        assert_eq!((port(catalog), catalog.problems().count()), (Some(1), 0));
    }

    #[test]
    fn a_parent_exists_while_a_service_lies_below_it() {
        let catalog = &mut catalog();
        set(catalog, "shop-eu/api", &["a:1"]);
        set(catalog, "shop/eu/api", &["a:1"]);
        assert!(catalog.has_path("shop.") && catalog.has_path("shop.eu."));
        set(catalog, "shop/eu/api", &[]);
        assert!(!catalog.has_path("shop.") && !catalog.has_path("sho."));
    }
}
