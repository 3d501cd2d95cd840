//! A resolver reads the current endpoints of a service from a cache, and chooses one for each
//! request.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use keystead_proto::mvccpb::KeyValue;
use tokio::time::Instant;

use super::departures::Departures;
use super::endpoint::Endpoint;
use super::entry::{self, RegistryEntry};
use super::picker::{Pick, Picker};
use super::raw_endpoint::RawEndpoint;
use super::skipped::SkippedKeys;
use crate::cache::subscription::{CacheNotice, Subscription};
use crate::cache::{Cache, CacheView};
use crate::client::Client;
use crate::engine::watch::notice::EventKind;
use crate::lease::session_source::DEFAULT_TTL;
use crate::types::error::{Error, Result};
use crate::types::key_range::KeyRange;
use crate::types::mutex::Mutex;

/// Which service to follow, and how to choose among its endpoints.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs)]
pub struct Resolve {
    /// The name of the service.
    pub service: Bytes,
    /// Leave out the endpoints of services below this one, such as `api/admin` for `api`. Go's
    /// resolver includes them.
    pub exact: bool,
    /// [`Resolver::pick`] chooses among the endpoints with this [zone](Endpoint::zone) while one of
    /// them is usable.
    pub zone: Option<String>,
    /// How long [`Resolver::pick`] avoids an address after [`Resolver::report_failure`].
    pub avoid_for: Duration,
}

impl Resolve {
    /// Follows `service` and the services below it, prefers no zone, and avoids a failed address
    /// for ten seconds. By then a dead process with the default TTL has left the registry.
    pub fn new(service: impl Into<Bytes>) -> Resolve {
        Resolve {
            service: service.into(),
            exact: false,
            zone: None,
            avoid_for: DEFAULT_TTL,
        }
    }
}

/// The endpoints of a service, as far as this process knows them. It follows all changes and
/// reconnects by itself. While it is disconnected or lacks its permission, it returns the last
/// known endpoints, and [`Resolver::error`] says why. Clones share the same resolver.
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
#[must_use = "dropping the last clone ends the resolver"]
pub struct Resolver {
    cache: Cache,
    shared: Arc<Shared>,
}

debug_fields!(Resolver, |it| cache: it.cache);

struct Shared {
    resolve: Resolve,
    /// An endpoint counts only if it has all of these.
    tags: Vec<String>,
    changes: Subscription,
    /// The endpoints of the parent process are used until the cache is loaded.
    is_inherited: bool,
    decoded: Mutex<Decoded>,
    departures: Arc<Departures>,
    /// Shared by the resolvers of one cache, so that each key is reported once.
    skipped: Arc<Mutex<SkippedKeys>>,
    /// The keys that were last taken from `departures`, and their endpoints.
    fallback: Mutex<(Arc<CacheView>, Decoded)>,
}

/// The endpoints, as of the last change that was taken from the cache. A change updates only its
/// own address.
struct Decoded {
    /// The healthy registrations by key.
    entries: BTreeMap<Bytes, Arc<RegistryEntry>>,
    /// The keys of each address, with the revisions at which they were written.
    addresses: HashMap<String, BTreeMap<Bytes, i64>>,
    /// The newest registration of each address if it has the tags, by the first key of the address.
    chosen: BTreeMap<Bytes, Arc<RegistryEntry>>,
    picker: Picker,
    /// Copies of `chosen`, which are made when a caller asks for all endpoints.
    endpoints: Option<Arc<[Endpoint]>>,
    raw: Option<Arc<[RawEndpoint]>>,
}

impl Client {
    /// Follows the healthy endpoints of a service and of the services below it, as Go's resolver
    /// does. All endpoints registered before this call are known when it returns.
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
        let cache = self.cache(keys).await?;
        Ok(Resolver::new(cache, None, resolve, Vec::new(), None))
    }

    /// Opens a resolver of the parent process again. While the cluster is unavailable, it has the
    /// endpoints that `parent` had at the fork. It waits for no lock of `parent`.
    #[doc(hidden)]
    pub async fn resolve_after_fork(&self, parent: &Resolver) -> Result<Resolver> {
        let (resolve, tags) = (parent.shared.resolve.clone(), parent.shared.tags.clone());
        let (cache, inherited) = self.cache_after_fork(&parent.cache).await?;
        Ok(Resolver::new(cache, None, resolve, tags, inherited))
    }
}

impl Resolver {
    /// `sibling` is another resolver of the same cache, if there is one.
    fn new(
        cache: Cache,
        sibling: Option<&Shared>,
        resolve: Resolve,
        tags: Vec<String>,
        inherited: Option<CacheView>,
    ) -> Resolver {
        let shared = Arc::new(Shared {
            changes: cache.subscribe(),
            is_inherited: inherited.is_some(),
            decoded: Mutex::new(Decoded::new(&resolve)),
            departures: sibling.map_or_else(|| Departures::of(&cache), |it| it.departures.clone()),
            skipped: sibling.map_or_else(Arc::default, |it| it.skipped.clone()),
            fallback: Mutex::new((Arc::default(), Decoded::new(&resolve))),
            resolve,
            tags,
        });
        if let Some(keys) = inherited {
            shared.replace(&mut shared.decoded.lock(), &keys);
        }
        Resolver { cache, shared }
    }

    /// Returns a resolver of only those endpoints that have all of these [tags](Endpoint::tags). It
    /// sends nothing, because both share one cache; closing one closes both. Each avoids the
    /// failures that were reported to it.
    ///
    /// ```no_run
    /// # async fn example(client: keystead_client::Client) -> keystead_client::Result<()> {
    /// let db = client.resolve("services/db").await?;
    /// let (primary, replicas) = (db.with_tags(["primary"]), db.with_tags(["replica"]));
    /// # Ok(())
    /// # }
    /// ```
    pub fn with_tags(&self, tags: impl IntoIterator<Item = impl Into<String>>) -> Resolver {
        let mut all = self.shared.tags.clone();
        all.extend(tags.into_iter().map(Into::into));
        Resolver::new(
            self.cache.clone(),
            Some(&self.shared),
            self.shared.resolve.clone(),
            all,
            None,
        )
    }

    /// Returns the healthy endpoints in key order, including those that [`Resolver::pick`] avoids.
    /// An address with several registrations appears once, with the metadata that was written last.
    /// Values that are not valid endpoints are skipped, with one warning for each key.
    ///
    /// # Errors
    /// `Closed`: the resolver or the client was closed. `TooLarge`: the endpoints exceed the size
    /// limit of a cache. `Unavailable`: they have not been loaded since an
    /// [offline start](Client::with_offline_start).
    pub fn endpoints(&self) -> Result<Arc<[Endpoint]>> {
        self.with_decoded(|it| {
            let all = it.chosen.values().map(|entry| entry.endpoint.clone());
            it.endpoints.get_or_insert_with(|| all.collect()).clone()
        })
    }

    /// Like [`Resolver::endpoints`], with the metadata exactly as it was registered.
    ///
    /// # Errors
    /// See [`Resolver::endpoints`].
    pub fn raw_endpoints(&self) -> Result<Arc<[RawEndpoint]>> {
        self.with_decoded(|it| {
            let all = it.chosen.values().map(|entry| entry.raw_endpoint());
            it.raw.get_or_insert_with(|| all.collect()).clone()
        })
    }

    /// Why the endpoints may be stale; `None` while they are current. See [`Cache::error`].
    pub fn error(&self) -> Option<Error> {
        self.cache.error()
    }

    /// Waits until the endpoints are loaded and differ from `seen`, and returns them.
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
            let version = self.cache.version().await?;
            let endpoints = read(self)?;
            if *endpoints != *seen {
                return Ok(endpoints);
            }
            self.cache.changed(version).await?;
        }
    }

    /// Chooses an endpoint; `None` only when the service has none. It leaves out reported
    /// addresses, then for [`Pick::Weighted`] those of weight 0, and then those outside the
    /// preferred zone. A step that would leave nothing is skipped.
    ///
    /// For ten seconds after the resolver has reconnected, a service without endpoints falls back
    /// to those that it had before, because the same outage may have let their leases expire.
    ///
    /// # Errors
    /// See [`Resolver::endpoints`].
    pub fn pick(&self, pick: Pick) -> Result<Option<Endpoint>> {
        self.with_candidates(|it| Some(it.pick(pick)?.endpoint.clone()))
    }

    /// Like [`Resolver::pick`], with the metadata exactly as it was registered.
    ///
    /// # Errors
    /// See [`Resolver::endpoints`].
    pub fn raw_pick(&self, pick: Pick) -> Result<Option<RawEndpoint>> {
        self.with_candidates(|it| Some(it.pick(pick)?.raw_endpoint()))
    }

    /// Reports that `address` did not respond. This resolver and its clones avoid it for
    /// [`Resolve::avoid_for`]; the registry does not change. It has no effect for an unknown
    /// address or on a closed resolver.
    pub fn report_failure(&self, address: &str) {
        let _ = self.with_candidates(|it| it.picker.avoid(address, Instant::now()));
    }

    /// Like [`Resolver::report_failure`], for a request that was sent and timed out. The cause may be
    /// the request, so such reports exclude at most half of the endpoints.
    #[doc(hidden)]
    pub fn report_timeout(&self, address: &str) {
        let _ = self.with_candidates(|it| it.picker.avoid_up_to_half(address, Instant::now()));
    }

    /// Closes the resolver and its clones. Later calls fail with `Closed`. Closing it again has no
    /// effect. Never waits.
    pub fn close(&self) {
        self.cache.close();
    }

    /// The cache of the service's keys, for example to wait until it includes a recent
    /// registration.
    pub fn cache(&self) -> &Cache {
        &self.cache
    }

    /// Calls `read` with the current endpoints, or with the fallback if there are none.
    fn with_candidates<T>(&self, read: impl Fn(&mut Decoded) -> T) -> Result<T> {
        let current = || self.with_decoded(|it| (!it.chosen.is_empty()).then(|| read(it)));
        if let Some(result) = current()? {
            return Ok(result);
        }
        let keys = self.shared.departures.keys();
        // An endpoint that has returned since the first read is no longer among those keys.
        if let Some(result) = current()? {
            return Ok(result);
        }

        let (known, fallback) = &mut *self.shared.fallback.lock();
        if !Arc::ptr_eq(known, &keys) {
            self.shared.replace(fallback, &keys);
            *known = keys;
        }
        Ok(read(fallback))
    }

    /// Calls `read` with the cache's current endpoints.
    fn with_decoded<T>(&self, read: impl FnOnce(&mut Decoded) -> T) -> Result<T> {
        // This fails while the keys are not loaded, which must not look like a service without
        // endpoints.
        if !self.shared.is_inherited {
            self.cache.len()?;
        }

        let shared = &*self.shared;
        let mut decoded = shared.decoded.lock();
        while let Some(notice) = shared.changes.take()? {
            match notice {
                CacheNotice::Changes { events, .. } => {
                    for event in events {
                        let entry = match event.kind {
                            EventKind::Put => shared.decode(&event.kv),
                            EventKind::Delete => None,
                        };
                        decoded.set(&event.kv.key, entry, &shared.tags);
                    }
                }
                CacheNotice::State(state) => shared.replace(&mut decoded, &state),
            }
        }
        Ok(read(&mut decoded))
    }
}

impl Shared {
    /// Gives `decoded` exactly these keys. The addresses that stay keep their reported failures.
    fn replace(&self, decoded: &mut Decoded, state: &CacheView) {
        for kv in &state.kvs {
            decoded.set(&kv.key, self.decode(kv), &self.tags);
        }
        let is_gone = |key: &&Bytes| state.get(key).is_none();
        for key in Vec::from_iter(decoded.entries.keys().filter(is_gone).cloned()) {
            decoded.set(&key, None, &self.tags);
        }
    }

    /// The registration in `kv` with its revision, if it is healthy and belongs to the service.
    fn decode(&self, kv: &KeyValue) -> Option<(RegistryEntry, i64)> {
        let Some(entry) = RegistryEntry::decode(&kv.key, &kv.value) else {
            let warning = self.skipped.lock().warning(kv)?;
            mistake!("{warning}");
            return None;
        };
        let is_own = !self.resolve.exact || self.resolve.service == entry.service;
        (is_own && entry.failure.is_none()).then_some((entry, kv.mod_revision))
    }
}

impl Decoded {
    fn new(resolve: &Resolve) -> Decoded {
        Decoded {
            entries: BTreeMap::new(),
            addresses: HashMap::new(),
            chosen: BTreeMap::new(),
            picker: Picker::new(resolve.zone.clone(), resolve.avoid_for),
            endpoints: None,
            raw: None,
        }
    }

    fn pick(&mut self, pick: Pick) -> Option<&RegistryEntry> {
        Some(self.chosen.get(self.picker.pick(pick, Instant::now())?)?)
    }

    /// Sets or removes the registration of one key.
    fn set(&mut self, key: &Bytes, entry: Option<(RegistryEntry, i64)>, tags: &[String]) {
        (self.endpoints, self.raw) = (None, None);
        let address = entry.as_ref().map(|(entry, _)| &entry.endpoint.address);
        if let Some(before) = self.entries.remove(key)
            && Some(&before.endpoint.address) != address
        {
            self.update_address(&before.endpoint.address, key, None, tags);
        }
        if let Some((entry, revision)) = entry {
            let entry = Arc::new(entry);
            self.entries.insert(key.clone(), entry.clone());
            self.update_address(&entry.endpoint.address, key, Some(revision), tags);
        }
    }

    /// Records that a key of `address` was written at `revision` or removed, and chooses its
    /// registration again.
    fn update_address(
        &mut self,
        address: &str,
        key: &Bytes,
        revision: Option<i64>,
        tags: &[String],
    ) {
        let mut keys = self.addresses.remove(address).unwrap_or_default();
        if let Some(first) = keys.keys().next() {
            self.chosen.remove(first);
        }
        match revision {
            Some(revision) => keys.insert(key.clone(), revision),
            None => keys.remove(key),
        };
        let newest = keys.iter().rev().max_by_key(|(_, revision)| **revision);
        let newest = newest.and_then(|(key, _)| self.entries.get(key));
        match keys.keys().next().zip(newest) {
            Some((first, entry)) if tags.iter().all(|tag| entry.endpoint.has_tag(tag)) => {
                self.picker.set(first.clone(), &entry.endpoint);
                self.chosen.insert(first.clone(), entry.clone());
            }
            _ => self.picker.remove(address),
        }
        if !keys.is_empty() {
            self.addresses.insert(address.to_owned(), keys);
        }
    }
}
