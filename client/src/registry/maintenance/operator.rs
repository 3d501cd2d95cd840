//! Starts, ends and lists maintenance. Every step may be repeated, so a call that has failed is
//! finished by the next.

use std::collections::{BTreeMap, HashSet};
use std::time::SystemTime;

use bytes::Bytes;
use keystead_proto::mvccpb::KeyValue;
use tonic::Code;

use super::mark::{MaintenanceMark, MaintenanceTarget};
use super::parked::{park, unpark};
use crate::client::Client;
use crate::kv::put::Put;
use crate::kv::scan::Scan;
use crate::registry::entry::{self, Follows, MAX_REASON_BYTES, RegistryEntry};
use crate::registry::slot::delete;
use crate::txn::compare::{Compare, Relation};
use crate::txn::{Op, Txn};
use crate::types::error::{Error, Kind, Result};
use crate::types::key_range::KeyRange;

/// How often a start reads the keys again because one has changed. Two rounds suffice unless a
/// client that does not follow marks keeps writing its key.
const MAX_ROUNDS: usize = 10;

/// The result of [`Client::start_maintenance`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MaintenanceStarted {
    /// The registered endpoints that are out of rotation now, as they were before.
    pub covered: Vec<RegistryEntry>,
    /// Those of them whose client does not follow maintenance, such as Go's. They return if it
    /// registers them again.
    pub unaware: Vec<RegistryEntry>,
}

/// The result of [`Client::end_maintenance`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MaintenanceEnded {
    /// Whether the target was in maintenance.
    pub was_marked: bool,
    /// Other marks that keep some of the target's endpoints out of rotation.
    pub remaining: Vec<MaintenanceMark>,
    /// Endpoints that return only when their process restarts, because its client is older or may
    /// not read its keys.
    pub need_restart: Vec<RegistryEntry>,
}

/// A key of the registry.
struct Found {
    kv: KeyValue,
    entry: RegistryEntry,
}

impl Client {
    /// Takes an instance, or all instances of a host, out of rotation until
    /// [`Client::end_maintenance`]. That outlasts outages and restarts, and covers instances that
    /// register later. When this method returns, the healthy keys are deleted. Calling it again
    /// replaces the reason.
    ///
    /// ```no_run
    /// # async fn example(client: keystead_client::Client) -> keystead_client::Result<()> {
    /// # use keystead_client::MaintenanceTarget;
    /// let host = MaintenanceTarget::Host { prefix: "services/".into(), host: "10.0.0.1".into() };
    /// client.start_maintenance(&host, "new kernel").await?;
    /// // Work on the host.
    /// client.end_maintenance(&host).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// `InvalidArgument`: the target is not valid, or the reason is longer than 512 bytes.
    /// `CompareFailed`: other clients kept changing the keys. See also [`Client::txn`]. After an
    /// error the maintenance may have started.
    pub async fn start_maintenance(
        &self,
        target: &MaintenanceTarget,
        reason: &str,
    ) -> Result<MaintenanceStarted> {
        if reason.len() > MAX_REASON_BYTES {
            return Err(Error::invalid(format!(
                "the reason for maintenance must not be longer than {MAX_REASON_BYTES} bytes"
            )));
        }
        let mark = MaintenanceMark {
            target: target.canonical()?,
            reason: reason.to_owned(),
            since: SystemTime::now(),
            for_host: None,
        };
        let client = self.for_bulk_call();
        client.put(mark.target.key(), mark.encode()).await?;
        client.take_out_all(&mark).await.map_err(Error::after_write)
    }

    /// Whether a target is in maintenance, or has a registered endpoint. Otherwise its name may be
    /// misspelled.
    #[doc(hidden)]
    pub async fn knows_maintenance_target(&self, target: &MaintenanceTarget) -> Result<bool> {
        let (client, target) = (self.for_bulk_call(), target.canonical()?);
        let found = client.read_around(&target).await?;
        let is_registered = |it: &Found| target.covers(&it.entry) && it.mark().is_none();
        Ok(found.iter().any(is_registered) || client.get(target.key()).await?.is_some())
    }

    /// Takes the registrations that a stored mark covers out of rotation.
    async fn take_out_all(&self, mark: &MaintenanceMark) -> Result<MaintenanceStarted> {
        let (mut covered, mut unaware) = (BTreeMap::new(), BTreeMap::new());
        for _ in 0..MAX_ROUNDS {
            let mut is_done = true;
            for found in self.read_around(&mark.target).await? {
                if !mark.target.covers(&found.entry) || found.mark().is_some() {
                    continue;
                }
                is_done &= self.take_out(&found, mark).await?;
                let Found { kv, entry } = found;
                let name = (entry.service.clone(), entry.endpoint.address.clone());
                if Follows::of(&kv.value).is_none() {
                    unaware.entry(name.clone()).or_insert_with(|| entry.clone());
                }
                covered.entry(name).or_insert(entry);
            }
            if is_done {
                return Ok(MaintenanceStarted {
                    covered: covered.into_values().collect(),
                    unaware: unaware.into_values().collect(),
                });
            }
        }
        Err(Error::local(
            Kind::CompareFailed,
            Code::Aborted,
            "some endpoints may still be in rotation, because other clients keep changing their keys",
        ))
    }

    /// Ends the maintenance of exactly this target. Its healthy endpoints return within moments,
    /// unless another mark covers them.
    ///
    /// # Errors
    /// `InvalidArgument`: the target is not valid. See also [`Client::txn`]. After an error the
    /// maintenance may have ended for only some endpoints.
    pub async fn end_maintenance(&self, target: &MaintenanceTarget) -> Result<MaintenanceEnded> {
        let target = target.canonical()?;
        let client = self.for_bulk_call();
        let was_marked = client.delete(target.key()).await?.deleted > 0;
        let ended = client.bring_back_all(&target).await;
        Ok(MaintenanceEnded {
            was_marked,
            ..ended.map_err(Error::after_write)?
        })
    }

    /// Returns the registrations of a target whose mark is deleted to rotation.
    async fn bring_back_all(&self, target: &MaintenanceTarget) -> Result<MaintenanceEnded> {
        let mut ended = MaintenanceEnded::default();
        let stands_in = |found: &Found| {
            let for_host = found.mark().and_then(|mark| mark.for_host);
            for_host.is_some_and(|host| Some(host.as_str()) == target.host())
        };
        let found = self.read_around(target).await?.into_iter();
        let (stand_ins, mut others): (Vec<_>, Vec<_>) = found.partition(stands_in);
        for stand_in in stand_ins {
            self.txn(stand_in.replace_with(None)).await?;
        }
        let unaware = others
            .iter()
            .filter(|it| Follows::of(&it.kv.value).is_none());
        let taken: HashSet<_> = unaware.map(|it| it.kv.key.clone()).collect();
        // Those that need a write come first, so that a retry after a timeout gets further.
        others.sort_by_cached_key(|it| unpark(&it.kv, &it.entry).is_none());
        for found in others.into_iter().filter(|it| target.covers(&it.entry)) {
            if let Some(mark) = self.first_mark_of(&found.entry).await? {
                if !ended.remaining.contains(&mark) {
                    ended.remaining.push(mark);
                }
            } else if let Some(healthy) = unpark(&found.kv, &found.entry) {
                // This library has taken the deletion for a removal. It would not withdraw a key
                // that came back.
                let is_given_up = found.entry.process.is_some();
                // Its client may have written the key again, with a newer lease.
                let is_back = taken.contains(&healthy.key);
                let restored = (!is_given_up && !is_back).then_some(healthy);
                match self.txn(found.replace_with(restored)).await {
                    // Its client has gone meanwhile.
                    Err(error) if error.kind == Kind::LeaseNotFound => {
                        self.txn(found.replace_with(None)).await?
                    }
                    replaced => replaced?,
                };
                if is_given_up && !is_back {
                    ended.need_restart.push(found.entry);
                }
            }
        }
        Ok(ended)
    }

    /// Reads the instances and hosts in maintenance whose keys begin with `prefix`, in key order.
    ///
    /// # Errors
    /// See [`Scanner::next_batch`](crate::Scanner::next_batch).
    pub async fn maintenance_marks(
        &self,
        prefix: impl Into<Bytes>,
    ) -> Result<Vec<MaintenanceMark>> {
        let mut marks = Vec::new();
        let mut scanner = self
            .for_bulk_call()
            .scan(Scan::new(KeyRange::prefix(prefix)));
        while let Some(kv) = scanner.next().await? {
            marks.extend(MaintenanceMark::decode(&kv.key, &kv.value));
        }
        Ok(marks)
    }

    /// Takes one registration out of rotation. Returns false if its key has changed since it was
    /// read.
    async fn take_out(&self, found: &Found, mark: &MaintenanceMark) -> Result<bool> {
        let Found { kv, entry } = found;
        let follows = Follows::of(&kv.value);
        if let (Some(Follows::Instance), Some(host)) = (follows, mark.target.host()) {
            let stand_in = MaintenanceMark {
                target: MaintenanceTarget::Instance {
                    service: entry.service.clone(),
                    address: entry.endpoint.address.clone(),
                },
                for_host: Some(host.to_owned()),
                ..mark.clone()
            };
            let put = Put::new(stand_in.target.key(), stand_in.encode());
            let is_free = Compare::missing(put.key.clone());
            self.txn(Txn::when([is_free]).then([Op::Put(put)])).await?;
        }
        if entry.failure.is_some() {
            return Ok(true);
        }
        let parked = follows.is_none().then(|| park(kv, entry, &mark.failure()));
        let mut txn = found.replace_with(parked);
        txn.when.push(Compare::present(mark.target.key()));
        Ok(self.txn(txn).await?.succeeded)
    }

    /// Reads the entries among which those of the target are.
    async fn read_around(&self, target: &MaintenanceTarget) -> Result<Vec<Found>> {
        match target {
            MaintenanceTarget::Host { prefix, .. } => self.read_entries(prefix.clone()).await,
            MaintenanceTarget::Instance { service, .. } => {
                let mut found = self.read_entries(entry::prefix(service)).await?;
                let failing = self.read_entries(entry::failing_prefix(service)).await;
                found.extend(empty_if_denied(failing)?);
                Ok(found)
            }
        }
    }

    async fn read_entries(&self, prefix: Bytes) -> Result<Vec<Found>> {
        let mut found = Vec::new();
        let mut scanner = self.scan(Scan::new(KeyRange::prefix(prefix)));
        while let Some(kv) = scanner.next().await? {
            let entry = RegistryEntry::decode(&kv.key, &kv.value);
            found.extend(entry.map(|entry| Found { kv, entry }));
        }
        Ok(found)
    }

    async fn first_mark_of(&self, entry: &RegistryEntry) -> Result<Option<MaintenanceMark>> {
        let process = entry.process.as_ref();
        for target in MaintenanceTarget::covering(&entry.service, &entry.endpoint, process) {
            let kv = empty_if_denied(self.get(target.key()).await)?;
            if let Some(mark) = kv.and_then(|kv| MaintenanceMark::decode(&kv.key, &kv.value)) {
                return Ok(Some(mark));
            }
        }
        Ok(None)
    }
}

impl Found {
    fn mark(&self) -> Option<MaintenanceMark> {
        MaintenanceMark::decode(&self.kv.key, &self.kv.value)
    }

    /// Deletes the key and applies `put`, if the key is as it was read.
    fn replace_with(&self, put: Option<Put>) -> Txn {
        let KeyValue {
            key, mod_revision, ..
        } = &self.kv;
        let unchanged = Compare::mod_revision(key.clone(), Relation::Equal, *mod_revision);
        Txn::when([unchanged]).then([delete(key)].into_iter().chain(put.map(Op::Put)))
    }
}

/// The operator of one service may lack the permission for its reasons and for the marks of hosts.
fn empty_if_denied<T: Default>(read: Result<T>) -> Result<T> {
    match read {
        Err(error) if error.kind == Kind::PermissionDenied => Ok(T::default()),
        read => read,
    }
}
