//! The marks that can cover one registration. The claim compares and reads them in each of its
//! transactions, so it never writes a healthy key while one of them exists. A watch only tells it
//! when to read again.

use super::mark::{MaintenanceMark, MaintenanceTarget, hosts_prefix};
use crate::client::Client;
use crate::engine::watch::notice::{Event, Notice};
use crate::kv::range::Range;
use crate::registry::entry::{CheckFailure, Follows};
use crate::registry::lazy_watch::LazyWatch;
use crate::registry::slot::Slot;
use crate::types::error::{Kind, Result};
use crate::types::key_range::KeyRange;

/// What one claim knows of its marks.
pub(in crate::registry) struct MarkWatch {
    /// The mark of the instance, and then those of its hosts.
    pub(in crate::registry) slots: Vec<Slot>,
    hosts: KeyRange,
    /// The claim's own watch has the mark of the instance. `None` if the user may not read the
    /// marks of hosts.
    host_watch: Option<LazyWatch>,
}

impl MarkWatch {
    /// Sends no request, and assumes that there is no mark.
    pub(in crate::registry) fn new(service: &[u8], targets: &[MaintenanceTarget]) -> MarkWatch {
        let hosts = KeyRange::prefix(hosts_prefix(service));
        MarkWatch {
            slots: targets.iter().map(|it| Slot::new(it.key())).collect(),
            host_watch: Some(LazyWatch::new(hosts.clone())),
            hosts,
        }
    }

    /// Why the endpoint must stay out of rotation, if it must.
    pub(in crate::registry) fn failure(&self) -> Option<CheckFailure> {
        let mut seen = self.slots.iter().filter_map(|slot| slot.seen.as_ref());
        let mark = seen.find_map(|kv| MaintenanceMark::decode(&kv.key, &kv.value))?;
        Some(mark.failure())
    }

    pub(in crate::registry) fn follows(&self) -> Follows {
        match self.host_watch {
            Some(_) => Follows::Host,
            None => Follows::Instance,
        }
    }

    /// Whether one of the events starts or ends maintenance of this registration.
    pub(in crate::registry) fn is_changed_by(&self, events: &[Event]) -> bool {
        let is_own = |event: &Event| self.slots.iter().any(|slot| slot.key == event.kv.key);
        events.iter().any(is_own)
    }

    /// Waits for the next notice about the marks of hosts. The future may be dropped.
    ///
    /// # Errors
    /// The watch could not be created, or has ended. The next call creates it again.
    pub(in crate::registry) async fn host_notice(
        &mut self,
        client: &Client,
        revision: i64,
    ) -> Result<Option<Notice>> {
        let Some(watch) = &mut self.host_watch else {
            return std::future::pending().await;
        };
        match watch.next(client, revision).await {
            Err(error) if error.kind == Kind::PermissionDenied => {
                self.forget_hosts();
                Ok(None)
            }
            notice => notice,
        }
    }

    /// After a transaction was denied, stops following the marks of hosts if the user may not read
    /// them. Returns whether it has stopped now.
    ///
    /// # Errors
    /// The read has failed for another reason.
    pub(in crate::registry) async fn skip_denied_hosts(&mut self, client: &Client) -> Result<bool> {
        if self.host_watch.is_none() {
            return Ok(false);
        }
        let count = Range {
            count_only: true,
            ..Range::new(self.hosts.clone())
        };
        match client.range(count).await {
            Err(error) if error.kind == Kind::PermissionDenied => {
                self.forget_hosts();
                Ok(true)
            }
            read => read.map(|_| false),
        }
    }

    fn forget_hosts(&mut self) {
        tracing::info!(prefix = ?self.hosts.key, "the user may not read which hosts are in maintenance");
        self.host_watch = None;
        self.slots.truncate(1);
    }
}
