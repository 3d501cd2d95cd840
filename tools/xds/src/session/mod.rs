//! The protocol of one stream: what its client subscribes to, and which responses are due. It does
//! no I/O.
//!
//! Each request lists all names of one kind that the client wants, and acknowledges or rejects a
//! response by its nonce. A response is due only when names or resources have changed, so a
//! rejected one is not repeated. A new stream gets everything, whichever versions its client has.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::mem;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use keystead_metrics::SharedCounter;
use parking_lot::RwLock;
use tokio::sync::{OwnedSemaphorePermit, watch};
use tonic::Status;

use crate::index::{Index, Outbox};
use crate::messages::{DiscoveryRequest, DiscoveryResponse};
use crate::quota::Quotas;
use crate::resources::{self, Kind};
use crate::selection::{Selection, full_name};
use crate::service_config::ServiceConfigs;
use crate::warnings::UnknownTargets;

/// The names of one kind in a stream. An Envoy may subscribe to every service of a large registry.
const MAX_NAMES: usize = 20_000;
/// The longest resource name or zone. A client's text in the log has as many characters.
const MAX_NAME_BYTES: usize = 512;
/// A response takes no further assignment beyond this size. gRPC's clients accept 4 MiB.
const BATCH_BYTES: usize = 1 << 20;
const WILDCARD: &str = "*";

/// What all sessions use.
#[derive(Default)]
pub(crate) struct Shared {
    pub index: Arc<RwLock<Index>>,
    pub service_configs: ServiceConfigs,
    pub unknown_targets: UnknownTargets,
    pub quotas: Quotas,
    pub responses: SharedCounter,
    pub rejections: SharedCounter,
    pub evictions: SharedCounter,
}

/// It exists only after the registry has been read. Dropping it ends its subscriptions.
pub(crate) struct Session {
    shared: Arc<Shared>,
    client: SocketAddr,
    /// The client's id and zone, which only its first request must have.
    node: Option<String>,
    zone: Arc<str>,
    /// By [`Kind`].
    subscriptions: [Subscription; 3],
    /// The names in the last response with clusters.
    clusters: BTreeSet<Arc<str>>,
    outbox: Arc<Outbox>,
    listing: watch::Receiver<()>,
    responses: u64,
    _quota: OwnedSemaphorePermit,
}

#[derive(Default)]
struct Subscription {
    names: BTreeSet<Arc<str>>,
    /// Until a request has had a name, no names stand for all listeners or clusters.
    is_explicit: bool,
    /// Whether the listeners or clusters must be sent. Due assignments are in the outbox.
    is_due: bool,
    /// The nonce of the last response. Empty before the first.
    nonce: String,
    /// The client changed its names before it saw the last response. Such a request must not get a
    /// response; the acknowledgement that follows does.
    is_stale: bool,
    quota: Option<OwnedSemaphorePermit>,
}

impl Session {
    /// # Errors
    /// There are too many streams.
    pub(crate) fn open(shared: Arc<Shared>, client: SocketAddr) -> Result<Session, Status> {
        let listing = shared.index.read().listing.subscribe();
        Ok(Session {
            _quota: shared.quotas.streams.take(1)?,
            shared,
            client,
            node: None,
            zone: Arc::default(),
            subscriptions: Default::default(),
            clusters: BTreeSet::new(),
            outbox: Arc::default(),
            listing,
            responses: 0,
        })
    }

    /// # Errors
    /// The request exceeds a limit, and the stream must end.
    pub(crate) fn receive(&mut self, request: DiscoveryRequest) -> Result<(), Status> {
        if self.node.is_none() {
            let node = request.node.unwrap_or_default();
            self.node = Some(excerpt(&node.id));
            self.zone = checked("zone", node.locality.unwrap_or_default().zone)?;
        }
        let (client, node) = (self.client, &self.node);
        let Some(kind) = Kind::ALL
            .into_iter()
            .find(|it| it.type_url() == request.type_url)
        else {
            let type_url = excerpt(&request.type_url);
            tracing::warn!(%client, node, type_url, "ignoring a request for an unsupported type");
            return Ok(());
        };
        if let Some(error) = request.error_detail {
            let reason = excerpt(&error.message);
            self.shared.rejections.add(1);
            tracing::warn!(%client, node, ?kind, reason, "a client rejected a response");
        }
        if request.resource_names.len() > MAX_NAMES {
            let limit = format!("a stream may subscribe to {MAX_NAMES} resources of one type");
            return Err(Status::resource_exhausted(limit));
        }

        let subscription = &mut self.subscriptions[kind as usize];
        let names = request.resource_names.into_iter();
        let mut names: BTreeSet<_> = names
            .map(|it| checked("resource name", it))
            .collect::<Result<_, _>>()?;
        subscription.is_explicit |= !names.is_empty() || kind == Kind::Assignment;
        if !subscription.is_explicit {
            names.insert(WILDCARD.into());
        }

        let (sent, seen) = (&subscription.nonce, &request.response_nonce);
        let is_current = sent == seen || sent.is_empty() || seen.is_empty();
        let is_changed = names != subscription.names;
        subscription.is_stale = !is_current && (is_changed || subscription.is_stale);
        if is_changed {
            subscription.quota = None;
            subscription.quota = Some(self.shared.quotas.subscriptions.take(names.len())?);
            self.set_names(kind, names);
        }
        Ok(())
    }

    /// The next response that is due.
    pub(crate) fn take_response(&mut self) -> Option<DiscoveryResponse> {
        let shared = self.shared.clone();
        let index = shared.index.read();
        let due = |kind| Some((kind, self.take_resources(kind, &index)?));
        let (kind, values) = Kind::ALL.into_iter().find_map(due)?;

        self.responses += 1;
        shared.responses.add(1);
        self.subscriptions[kind as usize].nonce = self.responses.to_string();
        let resource = |value| resources::any(kind.type_url(), value);
        Some(DiscoveryResponse {
            version_info: index.version(),
            resources: values.into_iter().map(resource).collect(),
            type_url: kind.type_url().into(),
            nonce: self.responses.to_string(),
        })
    }

    /// Waits until a response may be due. Dropping the future loses nothing.
    pub(crate) async fn changed(&mut self) {
        let clusters = &mut self.subscriptions[Kind::Cluster as usize];
        let wants_all = clusters.names.contains(WILDCARD);
        tokio::select! {
            () = self.outbox.filled.notified() => {}
            _ = self.listing.changed(), if wants_all => clusters.is_due = true,
        }
    }

    fn set_names(&mut self, kind: Kind, names: BTreeSet<Arc<str>>) {
        let subscription = &mut self.subscriptions[kind as usize];
        let before = mem::replace(&mut subscription.names, names);
        let mut index = self.shared.index.write();
        for name in subscription.names.difference(&before) {
            subscription.is_due = true;
            match Selection::parse(&index.prefix, name, &self.zone) {
                Some(selection) if kind == Kind::Assignment => {
                    let unknown = &self.shared.unknown_targets;
                    unknown.check(&index, &selection, self.client);
                    index.subscribe(selection, &self.outbox)
                }
                None if kind != Kind::Listener && **name != *WILDCARD => {
                    let (client, name, prefix) = (self.client, &**name, &index.prefix);
                    tracing::warn!(%client, name, prefix, "a requested name lacks the prefix");
                }
                _ => {}
            }
        }
        for name in before.difference(&subscription.names) {
            if kind == Kind::Assignment
                && let Some(selection) = Selection::parse(&index.prefix, name, &self.zone)
            {
                index.unsubscribe(&selection, &self.outbox);
            }
        }
    }

    /// A response has all subscribed listeners or clusters, because a client deletes the others.
    fn take_resources(&mut self, kind: Kind, index: &Index) -> Option<Vec<Bytes>> {
        let subscription = &mut self.subscriptions[kind as usize];
        match kind {
            _ if subscription.is_stale => None,
            Kind::Assignment => self.take_assignments(),
            _ if !mem::take(&mut subscription.is_due) => None,
            Kind::Cluster => Some(self.take_clusters(index)),
            Kind::Listener => Some(self.listeners(&index.prefix)),
        }
    }

    fn listeners(&self, prefix: &str) -> Vec<Bytes> {
        let names = self.subscriptions[Kind::Listener as usize].names.iter();
        let routes = |name| self.shared.service_configs.routes(&full_name(prefix, name));
        // Only Envoy asks for all listeners, and it cannot use those of gRPC.
        let names = names.map(Arc::as_ref).filter(|it| *it != WILDCARD);
        names
            .map(|it| resources::listener(it, routes(it)))
            .collect()
    }

    fn take_clusters(&mut self, index: &Index) -> Vec<Bytes> {
        let mut names = self.subscriptions[Kind::Cluster as usize].names.clone();
        let is_envoy = names.remove(WILDCARD);
        if is_envoy {
            self.listing.mark_unchanged();
            let all = index
                .services()
                .map(|it| format!("{}{}", index.prefix, it.name));
            names.extend(
                all.filter(|it| (1..=MAX_NAME_BYTES).contains(&it.len()))
                    .map(Arc::from),
            );
        }
        names.retain(|it| it.starts_with(&index.prefix));

        // A new cluster stays "warming" until an assignment follows it, even if the client already
        // has that assignment for another cluster.
        let subscribed = &self.subscriptions[Kind::Assignment as usize].names;
        for name in names
            .difference(&self.clusters)
            .filter(|it| subscribed.contains(*it))
        {
            if let Some(selection) = Selection::parse(&index.prefix, name, &self.zone) {
                index.resend(&selection, &self.outbox);
            }
        }
        self.clusters = names;
        self.clusters
            .iter()
            .map(|it| resources::cluster(it, is_envoy))
            .collect()
    }

    fn take_assignments(&self) -> Option<Vec<Bytes>> {
        let mut due = self.outbox.assignments.lock();
        let (mut batch, mut size_bytes) = (Vec::new(), 0);
        while size_bytes < BATCH_BYTES
            && let Some((_, assignment)) = due.pop_first()
        {
            size_bytes += assignment.len();
            batch.push(assignment);
        }
        (!batch.is_empty()).then_some(batch)
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.set_names(Kind::Assignment, BTreeSet::new());
    }
}

fn checked(what: &str, text: String) -> Result<Arc<str>, Status> {
    if text.len() > MAX_NAME_BYTES {
        let limit = format!("a {what} may have at most {MAX_NAME_BYTES} bytes");
        return Err(Status::invalid_argument(limit));
    }
    Ok(text.into())
}

fn excerpt(text: &str) -> String {
    text.chars().take(MAX_NAME_BYTES).collect()
}
