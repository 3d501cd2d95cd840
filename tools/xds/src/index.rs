//! The services, and the sessions that subscribe to each. A change is encoded once for each
//! selection, and wakes only the sessions whose assignment it alters.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use bytes::Bytes;
use keystead_catalog::{Catalog, Hosts, Problem, RegisteredService, Status};
use parking_lot::Mutex;
use prost::Message;
use tokio::sync::{Notify, watch};

use crate::assignment::{addresses, assignment};
use crate::selection::Selection;

/// All services at one revision.
#[derive(Default)]
pub(crate) struct Index {
    pub prefix: String,
    pub status: Status,
    /// Changes when the registry has been read, and when a service appears or disappears.
    pub listing: watch::Sender<()>,
    /// Counts the updates. Lookups and fallbacks change assignments without a new revision.
    updates: u64,
    hosts: Hosts,
    services: BTreeMap<Arc<str>, RegisteredService>,
    /// Each host name with each service that has it.
    host_users: BTreeSet<(Arc<str>, Arc<str>)>,
    topics: BTreeMap<Selection, Topic>,
}

#[derive(Default)]
struct Topic {
    /// `None` until the endpoints are known.
    assignment: Option<Bytes>,
    /// By the address of the outbox.
    subscribers: HashMap<usize, Arc<Outbox>>,
}

/// The assignments that a session has yet to send. A slow client gets only the latest of each name.
#[derive(Default)]
pub(crate) struct Outbox {
    pub assignments: Mutex<BTreeMap<Arc<str>, Bytes>>,
    pub filled: Notify,
}

impl Index {
    pub(crate) fn new(prefix: String) -> Index {
        Index {
            prefix,
            ..Index::default()
        }
    }

    pub(crate) fn version(&self) -> String {
        format!("{}.{}", self.status.revision, self.updates)
    }

    pub(crate) fn services(&self) -> impl ExactSizeIterator<Item = &RegisteredService> {
        self.services.values()
    }

    /// Whether it has any endpoint, healthy or not. The name is without the prefix.
    pub(crate) fn has_service(&self, name: &str) -> bool {
        self.services.contains_key(name)
    }

    pub(crate) fn problems(&self) -> impl Iterator<Item = Problem> {
        self.services().flat_map(|it| self.problems_of(it))
    }

    /// Puts the current assignment into `outbox`, and every later one. An unknown service has an
    /// empty one, so that calls fail at once and succeed as soon as it appears.
    pub(crate) fn subscribe(&mut self, selection: Selection, outbox: &Arc<Outbox>) {
        let topic = self.topics.entry(selection.clone()).or_default();
        topic
            .subscribers
            .insert(Arc::as_ptr(outbox).addr(), outbox.clone());
        match &topic.assignment {
            Some(assignment) => outbox.put(&selection, assignment),
            None => topic.refresh(
                &selection,
                self.services.get(&selection.service),
                &self.hosts,
            ),
        }
    }

    /// Puts the current assignment into the outbox of a subscriber again.
    pub(crate) fn resend(&self, selection: &Selection, outbox: &Outbox) {
        if let Some(assignment) = self
            .topics
            .get(selection)
            .and_then(|it| it.assignment.as_ref())
        {
            outbox.put(selection, assignment);
        }
    }

    pub(crate) fn unsubscribe(&mut self, selection: &Selection, outbox: &Arc<Outbox>) {
        outbox.assignments.lock().remove(&selection.name);
        if let Some(topic) = self.topics.get_mut(selection) {
            topic.subscribers.remove(&Arc::as_ptr(outbox).addr());
            if topic.subscribers.is_empty() {
                self.topics.remove(selection);
            }
        }
    }

    fn update(&mut self, service: RegisteredService) {
        let name = service.name.clone();
        let before = self.services.remove(&name);
        let logged = BTreeSet::from_iter(before.iter().flat_map(|it| self.problems_of(it)));
        for problem in self.problems_of(&service).filter(|it| !logged.contains(it)) {
            let (service, address, reason) = (&*name, problem.address, problem.reason);
            tracing::warn!(service, address, reason, "xDS cannot serve an endpoint");
        }

        let old_hosts = before.as_ref().map(host_names).unwrap_or_default();
        let new_hosts = host_names(&service);
        for host in new_hosts.difference(&old_hosts) {
            self.hosts.add(host);
            self.host_users.insert((host.clone(), name.clone()));
        }
        for host in old_hosts.difference(&new_hosts) {
            self.hosts.remove(host);
            self.host_users.remove(&(host.clone(), name.clone()));
        }

        if before.is_none() != service.is_empty() {
            self.listing.send_replace(());
        }
        if !service.is_empty() {
            self.services.insert(name.clone(), service);
        }
        self.refresh(&name);
    }

    fn refresh(&mut self, service: &Arc<str>) {
        let first = Selection {
            service: service.clone(),
            ..Selection::default()
        };
        let topics = self.topics.range_mut(first..);
        for (selection, topic) in topics.take_while(|(it, _)| it.service == *service) {
            topic.refresh(selection, self.services.get(service), &self.hosts);
        }
    }

    fn problems_of(&self, service: &RegisteredService) -> impl Iterator<Item = Problem> {
        service.instances.iter().filter_map(|instance| {
            Some(Problem {
                reason: addresses(instance, &self.hosts).err()?,
                service: service.name.clone(),
                address: Some(instance.address.to_string()),
            })
        })
    }
}

impl Catalog for Index {
    fn status(&mut self) -> &mut Status {
        &mut self.status
    }

    fn hosts(&mut self) -> &mut Hosts {
        &mut self.hosts
    }

    fn replace(&mut self, changed: Vec<RegisteredService>) {
        changed.into_iter().for_each(|it| self.update(it));
        if self.updates == 0 {
            self.listing.send_replace(());
        }
        self.updates += 1;
    }

    fn looked_up(&mut self, host: &str) {
        self.updates += 1;
        let users = self.host_users.range((Arc::from(host), Arc::default())..);
        for (_, service) in Vec::from_iter(users.take_while(|(it, _)| **it == *host).cloned()) {
            self.refresh(&service);
        }
    }
}

impl Topic {
    fn refresh(
        &mut self,
        selection: &Selection,
        service: Option<&RegisteredService>,
        hosts: &Hosts,
    ) {
        let usable = service.map(|all| all.usable(all.known().filter(|it| selection.includes(it))));
        let Some(assignment) = assignment(selection, &usable.unwrap_or_default(), hosts) else {
            return;
        };
        let encoded = Bytes::from(assignment.encode_to_vec());
        if self.assignment.as_ref() != Some(&encoded) {
            for outbox in self.subscribers.values() {
                outbox.put(selection, &encoded);
            }
            self.assignment = Some(encoded);
        }
    }
}

impl Outbox {
    fn put(&self, selection: &Selection, assignment: &Bytes) {
        self.assignments
            .lock()
            .insert(selection.name.clone(), assignment.clone());
        self.filled.notify_one();
    }
}

fn host_names(service: &RegisteredService) -> BTreeSet<Arc<str>> {
    let names = service.known().filter_map(|it| it.host_name());
    names.map(Arc::from).collect()
}
