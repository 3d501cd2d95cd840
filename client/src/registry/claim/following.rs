//! Follows what others do to the keys of a claim, and decides why one is gone: maintenance, a
//! restore, a lost lease or a removal. It writes nothing.

use std::time::Duration;

use keystead_proto::mvccpb::KeyValue;
use tokio::time::sleep;

use super::{Claim, Hold};
use crate::engine::session::clock::BootInstant;
use crate::engine::watch::notice::{Event, EventKind, Notice};
use crate::kv::range::Range;
use crate::types::error::{Result, is_transient};
use crate::types::key_range::KeyRange;

/// How long a claim whose key is gone waits before it asks for its lease again. A member can report
/// the deletions of a revoked lease a moment before the leader has forgotten that lease.
const REVOKE_LAG: Duration = Duration::from_millis(200);

impl Claim {
    /// Waits until the keys may have changed. The future may be dropped.
    ///
    /// # Errors
    /// The watch could not be created, or has ended. The next call creates it again.
    pub(in crate::registry) async fn changed(&mut self) -> Result<()> {
        if self.blind || self.revision == 0 {
            return std::future::pending().await;
        }
        let notice = tokio::select! {
            notice = self.watch.next(&self.client, self.revision) => notice?,
            changed = self.reason.changed(&self.client) => return changed,
            notice = self.marks.host_notice(&self.client, self.revision) => {
                match notice? {
                    Some(Notice::Events { events, .. }) if self.marks.is_changed_by(&events) => self.expect_maintenance(),
                    Some(Notice::Reset { .. }) => self.stale = true,
                    // Both watches share a stream, so the other one reports an interruption too.
                    _ => {}
                }
                return Ok(());
            }
        };
        match notice {
            Some(Notice::Events { events, .. }) => self.apply(events),
            Some(Notice::Reset { .. }) => self.suspect_restore(),
            Some(Notice::Resumed { revision }) => {
                self.revision = self.revision.max(revision);
                self.suspect_restore();
            }
            _ => {}
        }
        Ok(())
    }

    /// Applies the events of one revision to the slots.
    fn apply(&mut self, events: Vec<Event>) {
        let is_mark_changed = self.marks.is_changed_by(&events);
        for Event { kind, kv, .. } in events {
            let mut slots = [&mut self.plain, &mut self.further].into_iter();
            if let Some(slot) = slots.find(|slot| slot.key == kv.key)
                && kv.mod_revision > self.revision
            {
                slot.seen = (kind == EventKind::Put).then_some(kv);
            }
        }
        self.update_hold(|_| Hold::Vanished);
        if is_mark_changed {
            self.expect_maintenance();
        }
    }

    /// Maintenance has started or ended. Its operator deletes healthy keys, so a missing one is no
    /// removal.
    fn expect_maintenance(&mut self) {
        self.stale = true;
        self.hold = Hold::None;
    }

    /// Records whether this registration still has its key, according to the keys last seen. If the
    /// key has disappeared without an explanation, `gone` decides what that means.
    pub(super) fn update_hold(&mut self, gone: impl FnOnce(&KeyValue) -> Hold) {
        if self.hold == Hold::Removed {
            return;
        }
        if let Some(kv) = self.own_healthy_key() {
            self.hold = Hold::Key(kv.clone());
        } else if let Hold::Key(held) = &self.hold {
            // Go and other clients register an address by overwriting its key. That is no request
            // to remove this one.
            let overwritten = self.plain.seen.as_ref().is_some_and(|kv| {
                kv.key == held.key
                    && kv.create_revision == held.create_revision
                    && kv.lease != held.lease
            });
            let maybe_own_deletion = self.may_write_late();
            self.hold = if overwritten || maybe_own_deletion {
                Hold::None
            } else {
                gone(held)
            };
        }
    }

    /// Any interruption may hide a restore. With a raised revision it looks like a compaction, and
    /// a watch does not notice it at all once the cluster has passed its old revision.
    pub(in crate::registry) fn suspect_restore(&mut self) {
        self.stale = true;
        self.reason.doubt();
    }

    /// Decides why a key is gone. It counts as removed only if the cluster has its deletion and
    /// still has the lease. A deletion that was compacted is undone, which does less harm than a
    /// healthy endpoint that never returns.
    pub(super) async fn explain_absence(&mut self) -> Result<()> {
        if let Hold::Missing { held, seen_at } = &self.hold {
            let history = Range {
                revision: *seen_at,
                ..Range::new(KeyRange::key(held.key.clone()))
            };
            self.hold = match self.client.range(history).await {
                Ok(read) if read.kvs.contains(held) => Hold::Vanished,
                Err(error) if is_transient(&error) => return Err(error),
                Ok(_) | Err(_) => Hold::None,
            };
        }
        if self.hold == Hold::Vanished {
            self.check_lease().await?;
            sleep(REVOKE_LAG).await;
            self.check_lease().await?;
            // The watch of the hosts may lag, so only a read rules out maintenance.
            (self.hold, self.stale) = (Hold::Removed, true);
        }
        Ok(())
    }

    /// Closes the session if the server does not have its lease, without waiting for the next
    /// renewal.
    ///
    /// # Errors
    /// The session is lost, or the server did not respond.
    pub(super) async fn check_lease(&mut self) -> Result<()> {
        let validity = self.session.validity();
        let revision = validity.revision();
        match self.client.time_to_live(validity.lease()).await {
            Ok(response) if response.remaining.is_none() => {
                validity.unknown(response.header, revision, BootInstant::now())
            }
            Err(error) if is_transient(&error) => return Err(error),
            Ok(_) | Err(_) => {}
        }
        self.session.usable()
    }
}
