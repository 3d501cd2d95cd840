//! A resolver reads the current endpoints of a service from a cache, and chooses one for each request.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;

use super::endpoint::Endpoint;
use super::entry::{self, Addresses, RegistryEntry};
use super::picker::{Pick, Picker};
use super::raw_endpoint::RawEndpoint;
use crate::cache::Cache;
use crate::client::Client;
use crate::error::{Error, Result};
use crate::key_range::KeyRange;
use crate::lease::session_source::DEFAULT_TTL;
use crate::mutex::Mutex;

/// Which service to follow, and how to choose among its endpoints.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resolve {
    /// The name of the service.
    pub service: Bytes,
    /// Leave out the endpoints of services below this one, such as `api/admin` for `api`. Go's resolver includes them.
    pub exact: bool,
    /// [`Resolver::pick`] chooses among the endpoints with this [zone](Endpoint::zone) while one of them is usable.
    pub zone: Option<String>,
    /// How long [`Resolver::pick`] avoids an address after [`Resolver::report_failure`].
    pub avoid_for: Duration,
}

impl Resolve {
    /// Follows `service` and the services below it, prefers no zone, and avoids a failed address for ten seconds. By
    /// then a dead process with the default TTL has left the registry.
    pub fn new(service: impl Into<Bytes>) -> Resolve {
        Resolve {
            service: service.into(),
            exact: false,
            zone: None,
            avoid_for: DEFAULT_TTL,
        }
    }
}

/// The endpoints of a service, as far as this process knows them. It follows all changes and reconnects by itself.
/// While it is disconnected or lacks its permission, it returns the last known endpoints, and [`Resolver::error`] says
/// why. Clones share the same resolver.
///
/// ```no_run
/// # async fn example(client: keystead_client::Client) -> keystead_client::Result<()> {
/// # use keystead_client::Pick;
/// let api = client.resolve("services/api").await?;
/// let mut known = api.endpoints()?;
/// while known.is_empty() {
///     known = api.changed(&known).await?;
/// }
/// let next = api.pick(Pick::RoundRobin)?.expect("there is an endpoint");
/// println!("connect to {}", next.address);
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct Resolver {
    cache: Cache,
    shared: Arc<Shared>,
}

struct Shared {
    resolve: Resolve,
    /// An endpoint counts only if it has all of these.
    tags: Vec<String>,
    decoded: Mutex<Decoded>,
}

/// The decoded endpoints, and the version of the cache that they were read from.
struct Decoded {
    version: Option<u64>,
    picker: Picker,
    /// The endpoints of `picker`, with their metadata as it is stored.
    raw: Arc<[RawEndpoint]>,
}

impl Client {
    /// Follows the healthy endpoints of a service and of the services below it, as Go's resolver does. All endpoints
    /// registered before this call are known when it returns.
    ///
    /// # Errors
    /// See [`Client::cache`].
    pub async fn resolve(&self, service: impl Into<Bytes>) -> Result<Resolver> {
        self.resolve_with(Resolve::new(service)).await
    }

    /// Like [`Client::resolve`], without the endpoints of the services below this one.
    ///
    /// # Errors
    /// See [`Client::cache`].
    pub async fn resolve_exact(&self, service: impl Into<Bytes>) -> Result<Resolver> {
        let resolve = Resolve {
            exact: true,
            ..Resolve::new(service)
        };
        self.resolve_with(resolve).await
    }

    /// Like [`Client::resolve`], with all options.
    ///
    /// # Errors
    /// See [`Client::cache`].
    pub async fn resolve_with(&self, resolve: Resolve) -> Result<Resolver> {
        let keys = KeyRange::prefix(entry::prefix(&resolve.service));
        Ok(Resolver::new(self.cache(keys).await?, resolve, Vec::new()))
    }
}

impl Resolver {
    fn new(cache: Cache, resolve: Resolve, tags: Vec<String>) -> Resolver {
        let decoded = Mutex::new(Decoded {
            version: None,
            picker: Picker::new(resolve.zone.clone(), resolve.avoid_for),
            raw: Arc::default(),
        });
        let shared = Arc::new(Shared {
            resolve,
            tags,
            decoded,
        });
        Resolver { cache, shared }
    }

    /// Returns a resolver of only those endpoints that have all of these [tags](Endpoint::tags). It sends nothing,
    /// because both share one cache; closing one closes both. Each avoids the failures that were reported to it.
    ///
    /// ```no_run
    /// # async fn example(client: keystead_client::Client) -> keystead_client::Result<()> {
    /// let db = client.resolve("services/db").await?;
    /// let (primary, replicas) = (db.with_tags(["primary"]), db.with_tags(["replica"]));
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn with_tags(&self, tags: impl IntoIterator<Item = impl Into<String>>) -> Resolver {
        let mut all = self.shared.tags.clone();
        all.extend(tags.into_iter().map(Into::into));
        Resolver::new(self.cache.clone(), self.shared.resolve.clone(), all)
    }

    /// Returns the healthy endpoints in key order, including those that [`Resolver::pick`] avoids. An address with
    /// several registrations appears once, with the metadata that was written last. Values that are not valid endpoints
    /// are skipped.
    ///
    /// # Errors
    /// `Closed`: the resolver or the client was closed. `TooLarge`: the endpoints exceed the size limit of a cache.
    pub fn endpoints(&self) -> Result<Arc<[Endpoint]>> {
        self.with_decoded(|it| it.picker.endpoints().clone())
    }

    /// Like [`Resolver::endpoints`], with the metadata exactly as it was registered.
    ///
    /// # Errors
    /// See [`Resolver::endpoints`].
    pub fn raw_endpoints(&self) -> Result<Arc<[RawEndpoint]>> {
        self.with_decoded(|it| it.raw.clone())
    }

    /// Why the endpoints may be stale; `None` while they are current. See [`Cache::error`].
    pub fn error(&self) -> Option<Error> {
        self.cache.error()
    }

    /// Waits until the endpoints differ from `seen`, and returns them.
    ///
    /// # Errors
    /// See [`Resolver::endpoints`].
    pub async fn changed(&self, seen: &[Endpoint]) -> Result<Arc<[Endpoint]>> {
        self.until_other_than(seen, Resolver::endpoints).await
    }

    /// Like [`Resolver::changed`], for [`Resolver::raw_endpoints`].
    ///
    /// # Errors
    /// See [`Resolver::endpoints`].
    pub async fn raw_changed(&self, seen: &[RawEndpoint]) -> Result<Arc<[RawEndpoint]>> {
        self.until_other_than(seen, Resolver::raw_endpoints).await
    }

    async fn until_other_than<T: PartialEq>(
        &self,
        seen: &[T],
        read: fn(&Resolver) -> Result<Arc<[T]>>,
    ) -> Result<Arc<[T]>> {
        loop {
            let version = self.cache.version()?;
            let endpoints = read(self)?;
            if *endpoints != *seen {
                return Ok(endpoints);
            }
            self.cache.changed(version).await?;
        }
    }

    /// Chooses an endpoint; `None` only when the service has none. It leaves out reported addresses, then for
    /// [`Pick::Weighted`] those of weight 0, and then those outside the preferred zone. A step that would leave nothing
    /// is skipped.
    ///
    /// # Errors
    /// See [`Resolver::endpoints`].
    pub fn pick(&self, pick: Pick) -> Result<Option<Endpoint>> {
        self.with_decoded(|Decoded { picker, .. }| {
            let index = picker.pick(pick, Instant::now())?;
            picker.endpoints().get(index).cloned()
        })
    }

    /// Like [`Resolver::pick`], with the metadata exactly as it was registered.
    ///
    /// # Errors
    /// See [`Resolver::endpoints`].
    pub fn raw_pick(&self, pick: Pick) -> Result<Option<RawEndpoint>> {
        self.with_decoded(|it| it.raw.get(it.picker.pick(pick, Instant::now())?).cloned())
    }

    /// Reports that `address` did not respond. This resolver and its clones avoid it for [`Resolve::avoid_for`]; the
    /// registry does not change. It has no effect for an unknown address or on a closed resolver.
    pub fn report_failure(&self, address: &str) {
        let _ = self.with_decoded(|it| it.picker.avoid(address, Instant::now()));
    }

    /// Closes the resolver and its clones. Later calls fail with `Closed`. Closing it again has no effect. Never waits.
    pub fn close(&self) {
        self.cache.close();
    }

    /// The cache of the service's keys, for example to wait until it includes a recent registration.
    pub fn cache(&self) -> &Cache {
        &self.cache
    }

    /// Calls `read` with the cache's current endpoints.
    fn with_decoded<T>(&self, read: impl FnOnce(&mut Decoded) -> T) -> Result<T> {
        // Read the version first. If the keys change after this line, they are decoded again at the next call.
        let version = self.cache.version()?;
        let mut decoded = self.shared.decoded.lock();
        if decoded.version != Some(version) {
            let entries = self.decode()?;
            decoded.raw = entries.iter().map(RegistryEntry::raw_endpoint).collect();
            decoded
                .picker
                .replace(entries.into_iter().map(|it| it.endpoint).collect());
            decoded.version = Some(version);
        }
        Ok(read(&mut decoded))
    }

    fn decode(&self) -> Result<Vec<RegistryEntry>> {
        let Shared { resolve, tags, .. } = &*self.shared;
        let mut addresses = Addresses::default();
        for kv in self.cache.range(self.cache.keys().clone())?.kvs {
            if let Some(entry) = RegistryEntry::decode(&kv.key, &kv.value)
                && entry.failure.is_none()
                && (!resolve.exact || resolve.service == entry.service)
            {
                addresses.add(entry, &kv);
            }
        }
        Ok(addresses
            .into_entries()
            .filter(|entry| tags.iter().all(|tag| entry.endpoint.has_tag(tag)))
            .collect())
    }
}
