//! The host names that endpoints have as their addresses: what each resolves to, and when to look
//! it up again. It does no I/O.

use std::collections::{BTreeSet, HashMap};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use keystead_lookup::Addresses;
use tokio::sync::Notify;

/// The pauses between two lookups of a name. Within these bounds, the pause is its TTL.
const MIN_PAUSE: Duration = Duration::from_secs(2);
const MAX_PAUSE: Duration = Duration::from_secs(300);
/// The pause after a lookup that failed or found nothing.
const RETRY_PAUSE: Duration = Duration::from_secs(5);

/// The names are without their final dot.
#[derive(Default)]
pub struct Hosts {
    entries: HashMap<Arc<str>, Entry>,
    /// The next lookup of each name, unless one is running.
    schedule: BTreeSet<(Instant, Arc<str>)>,
    /// Notified when a name is added.
    pub(crate) added: Arc<Notify>,
}

struct Entry {
    /// How many services have this name.
    services: usize,
    /// Sorted. A failed lookup leaves them as they are.
    addresses: Vec<IpAddr>,
    /// Why the last lookup gave no address.
    failure: Option<String>,
    due: Instant,
}

impl Hosts {
    /// The addresses of a host, which are empty until its first lookup has ended. `None` if it is
    /// not looked up.
    pub fn addresses(&self, name: &str) -> Option<&[IpAddr]> {
        Some(&self.entry(name)?.addresses)
    }

    /// Whether the first lookup of a host has yet to end.
    pub fn is_pending(&self, name: &str) -> bool {
        self.entry(name)
            .is_some_and(|it| it.addresses.is_empty() && it.failure.is_none())
    }

    /// Why a host has no addresses.
    pub fn problem(&self, name: &str) -> Option<&str> {
        let entry = self.entry(name).filter(|it| it.addresses.is_empty())?;
        entry.failure.as_deref()
    }

    fn entry(&self, name: &str) -> Option<&Entry> {
        self.entries.get(name.trim_end_matches('.'))
    }

    /// One more service has this name.
    pub fn add(&mut self, name: &Arc<str>) {
        let entry = self.entries.entry(name.clone()).or_insert_with(|| {
            let due = Instant::now();
            self.schedule.insert((due, name.clone()));
            self.added.notify_one();
            Entry {
                services: 0,
                addresses: Vec::new(),
                failure: None,
                due,
            }
        });
        entry.services += 1;
    }

    /// One service less has this name.
    pub fn remove(&mut self, name: &Arc<str>) {
        let Some(entry) = self.entries.get_mut(name) else {
            return;
        };
        entry.services -= 1;
        if entry.services == 0 {
            self.schedule.remove(&(entry.due, name.clone()));
            self.entries.remove(name);
        }
    }

    pub(crate) fn next_due(&self) -> Option<Instant> {
        self.schedule.first().map(|(due, _)| *due)
    }

    /// A name whose lookup is due. The caller must [record](Hosts::record) the result.
    pub(crate) fn take_due(&mut self, now: Instant) -> Option<Arc<str>> {
        self.next_due().filter(|&due| due <= now)?;
        self.schedule.pop_first().map(|(_, name)| name)
    }

    /// Stores the result of a lookup, and schedules the next one. Returns the failure if the last
    /// lookup had none.
    pub(crate) fn record(
        &mut self,
        name: &Arc<str>,
        found: Result<Addresses, String>,
        now: Instant,
    ) -> Option<String> {
        let entry = self.entries.get_mut(name)?;
        let mut pause = RETRY_PAUSE;
        let failure = match found {
            Ok(found) if found.all.is_empty() => {
                entry.addresses.clear();
                Some(format!("lookup {name}: no such host"))
            }
            Ok(found) => {
                pause = found.valid_until.saturating_duration_since(now);
                entry.addresses = Vec::from_iter(BTreeSet::from_iter(found.all));
                None
            }
            Err(failure) => Some(failure),
        };
        // A name that left and returned during its lookup is scheduled already.
        self.schedule.remove(&(entry.due, name.clone()));
        entry.due = now + pause.clamp(MIN_PAUSE, MAX_PAUSE);
        self.schedule.insert((entry.due, name.clone()));
        let is_new = entry.failure.is_none();
        entry.failure.clone_from(&failure);
        failure.filter(|_| is_new)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(all: &[IpAddr], valid_until: Instant) -> Result<Addresses, String> {
        let all = all.to_vec();
        Ok(Addresses { all, valid_until })
    }

    #[test]
    fn a_host_keeps_its_addresses_until_a_name_server_says_that_it_has_none() {
        let (mut hosts, name) = (Hosts::default(), Arc::from("db"));
        let address = [IpAddr::from([10, 0, 0, 1])];
        hosts.add(&name);
        let now = Instant::now();
        assert_eq!(hosts.record(&name, found(&address, now), now), None);
        for is_new in [true, false] {
            let failure = hosts.record(&name, Err("timeout".into()), now);
            assert_eq!(failure.is_some(), is_new);
            assert_eq!(hosts.addresses("db."), Some(&address[..]));
            assert_eq!(hosts.problem("db"), None);
        }
        hosts.record(&name, found(&[], now), now);
        assert_eq!(hosts.addresses("db"), Some(&[][..]));
        assert_eq!(hosts.problem("db"), Some("lookup db: no such host"));
    }

    #[test]
    fn a_name_is_looked_up_once_in_its_ttl_while_a_service_has_it() {
        let (mut hosts, name) = (Hosts::default(), Arc::from("db"));
        hosts.add(&name);
        hosts.add(&name);
        let mut now = Instant::now();
        for (ttl_secs, pause_secs) in [(30, 30), (0, 2), (86_400, 300)] {
            assert_eq!(hosts.take_due(now), Some(name.clone()));
            assert_eq!(hosts.next_due(), None);
            let valid_until = now + Duration::from_secs(ttl_secs);
            hosts.record(&name, found(&[[10, 0, 0, 1].into()], valid_until), now);
            assert_eq!(hosts.take_due(now), None);
            now += Duration::from_secs(pause_secs);
            assert_eq!(hosts.next_due(), Some(now));
        }
        hosts.remove(&name);
        assert!(hosts.addresses("db").is_some());
        hosts.remove(&name);
        assert_eq!((hosts.addresses("db"), hosts.next_due()), (None, None));
    }
}
