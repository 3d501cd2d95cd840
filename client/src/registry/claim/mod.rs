//! The keys of one registration on one session: writes them, and tells what the registry holds.
//! `following` notices what others do to them.
//!
//! A claim takes the address's plain key if that is free, and otherwise a further key, until the
//! plain one is free. Every write requires that both keys and the maintenance marks are as the
//! claim last saw them, and reads them again. So a write may be repeated, never replaces or deletes
//! the key of another registration, and never offers an endpoint in maintenance. Only a user with
//! too few permissions for that writes blindly.

mod following;

use std::sync::Arc;

use bytes::Bytes;
use keystead_proto::mvccpb::KeyValue;
use tokio::time::{Instant, sleep};

use super::entry::{self, CheckFailure, Follows};
use super::lazy_watch::LazyWatch;
use super::maintenance::mark_watch::MarkWatch;
use super::reason::Reason;
use super::slot::{Slot, delete};
use super::subject::Subject;
use crate::client::Client;
use crate::engine::session::names::Name;
use crate::engine::session::task::SessionHandle;
use crate::kv::put::Put;
use crate::lock::queue_entry::LATE_APPLY_LIMIT;
use crate::txn::compare::{Compare, Relation};
use crate::txn::{Op, OpResult, Txn, TxnResult};
use crate::types::backoff::ATTEMPTS;
use crate::types::error::{Error, Kind, Outcome, Result, is_transient};
use crate::types::key_range::{KeyRange, join};

/// One registration on one session.
pub(super) struct Claim {
    client: Client,
    subject: Subject,
    session: Arc<SessionHandle>,
    /// Reserves the ID in the keys.
    name: Name,
    /// The leases of this registration's lost sessions. A plain key on one of them counts as free.
    former_leases: Vec<i64>,
    plain: Slot,
    further: Slot,
    reason: Reason,
    marks: MarkWatch,
    /// The revision at which the slots were seen; 0 while they are only assumed to be empty.
    revision: i64,
    /// The slots must be read again before the claim relies on them.
    stale: bool,
    /// When a write last had an unknown outcome. It may still be applied after later requests.
    unknown_write: Option<Instant>,
    hold: Hold,
    /// The user may not read the keys or write a further one, so the claim has overwritten the
    /// plain key.
    blind: bool,
    watch: LazyWatch,
}

/// What the registry should hold.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Goal<'a> {
    Healthy,
    Failing(&'a CheckFailure),
    Absent,
}

/// Whether the claim has a healthy key.
#[derive(PartialEq)]
pub(super) enum Hold {
    None,
    /// It has this key.
    Key(KeyValue),
    /// A read did not find the key that the claim had at a revision. It was deleted, or a restore
    /// has undone it.
    Missing {
        held: KeyValue,
        seen_at: i64,
    },
    /// The key was deleted, and the claim does not know yet whether its lease is gone too.
    Vanished,
    /// Another client has deleted the key. The claim writes no key any more.
    Removed,
}

impl<'a> Goal<'a> {
    fn failure(self) -> Option<&'a CheckFailure> {
        match self {
            Goal::Failing(failure) => Some(failure),
            Goal::Healthy | Goal::Absent => None,
        }
    }
}

impl Claim {
    /// Sends no request. A claim that `is_removed` continues the removal of an earlier one.
    pub(super) fn new(
        client: Client,
        subject: Subject,
        session: Arc<SessionHandle>,
        former_leases: Vec<i64>,
        is_removed: bool,
    ) -> Claim {
        let plain = subject.key();
        let name = session.names().take(join(&plain, b"#"));
        let further = name.key(session.validity().lease());
        Claim {
            reason: Reason::new(subject.failing_key(&further)),
            // `$` follows `#`, so the range has the plain key, all further ones and the mark of the
            // instance.
            watch: LazyWatch::new(KeyRange::between(plain.clone(), join(&plain, b"$"))),
            plain: Slot::new(plain),
            further: Slot::new(further),
            marks: MarkWatch::new(subject.service(), &subject.maintenance_targets()),
            revision: 0,
            stale: !former_leases.is_empty(),
            unknown_write: None,
            hold: if is_removed {
                Hold::Removed
            } else {
                Hold::None
            },
            blind: false,
            client,
            subject,
            session,
            name,
            former_leases,
        }
    }

    /// Asks whether the server would accept the healthy key, without writing it. A server checks
    /// the permissions for both branches of a transaction.
    ///
    /// # Errors
    /// The server refuses the key for good, or did not respond.
    pub(super) async fn check_permission(&self) -> Result<()> {
        let never = Txn::default().otherwise([Op::Put(self.healthy_put(&self.plain, None))]);
        match self.client.txn(never).await {
            Err(error) if error.kind != Kind::NoSpace => Err(error),
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// Why an operator keeps the endpoint out of rotation, as of the last [`Claim::settle`].
    pub(super) fn maintenance(&self) -> Option<CheckFailure> {
        self.marks.failure()
    }

    pub(super) fn is_removed(&self) -> bool {
        self.hold == Hold::Removed
    }

    /// Brings the registry to `goal`, or in maintenance to that reason, and returns what the claim
    /// holds then. Sends nothing if it is there already. The future may be dropped.
    ///
    /// # Errors
    /// A request failed. The call may be repeated, also with another goal.
    pub(super) async fn settle(&mut self, goal: Goal<'_>) -> Result<&Hold> {
        let settled = if self.blind {
            self.settle_blindly(goal).await
        } else {
            self.settle_guarded(goal).await
        };
        let Err(error) = settled else {
            return Ok(&self.hold);
        };
        match error.kind {
            Kind::PermissionDenied
                if !self.blind && goal == Goal::Healthy && self.hold == Hold::None =>
            {
                self.settle_blindly(goal).await?;
                tracing::warn!(
                    key = ?self.plain.key,
                    "the user may not read and write all keys that begin with this one, so the registration cannot \
                     share its address or notice its removal"
                );
                Ok(&self.hold)
            }
            Kind::LeaseNotFound => self.check_lease().await.and(Err(error)),
            _ => Err(error),
        }
    }

    /// Removes the keys. Retries transient failures until the session ends, which deletes them.
    ///
    /// # Errors
    /// The server refused the removal.
    pub(super) async fn leave(&mut self) -> Result<()> {
        self.watch.stop();
        let mut failures = 0;
        while self.session.usable().is_ok() {
            match self.settle(Goal::Absent).await {
                Ok(_) => break,
                Err(error) if is_transient(&error) => {
                    failures += 1;
                    sleep(ATTEMPTS.after(failures)).await;
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// After [`Claim::leave`], removes what a late write has created, and frees the ID for another
    /// registration.
    pub(super) async fn finish(mut self) {
        if self.unknown_write.is_some() {
            sleep(LATE_APPLY_LIMIT).await;
            self.stale = true;
        }
        if self.leave().await.is_ok() {
            self.session.names().free(&self.name);
        }
    }

    async fn settle_guarded(&mut self, goal: Goal<'_>) -> Result<()> {
        let mut refusal = None;
        loop {
            let maintenance = self.marks.failure();
            if maintenance.is_some() && !matches!(self.hold, Hold::Key(_)) {
                self.hold = Hold::None;
            }
            if goal != Goal::Absent {
                self.explain_absence().await?;
            }
            let goal = if goal == Goal::Absent || self.hold == Hold::Removed {
                Goal::Absent
            } else {
                maintenance.as_ref().map_or(goal, Goal::Failing)
            };
            let mut writes = self.endpoint_writes(goal);
            let reason_write = self.reason_write(goal);
            let has_reason = reason_write.is_some();
            writes.extend(reason_write.filter(|_| refusal.is_none()));
            if writes.is_empty() && goal == Goal::Absent {
                writes.extend(self.barrier());
            }
            let only_reads = writes.is_empty();
            if !only_reads || self.stale {
                if has_reason {
                    self.reason.forget();
                }
                let committed = self.commit(writes).await;
                let is_denied = |error: &Error| error.kind == Kind::PermissionDenied;
                if committed.as_ref().is_err_and(is_denied)
                    && self.marks.skip_denied_hosts(&self.client).await?
                {
                    continue;
                }
                match committed {
                    Ok(true) if !only_reads => {}
                    Ok(_) => continue,
                    // The endpoint must leave and return even if its reason cannot be stored.
                    Err(error) if has_reason && refusal.is_none() && is_refusal(&error) => {
                        refusal = Some(error);
                        continue;
                    }
                    Err(error) => return Err(error),
                }
            }
            if has_reason {
                let stored_at = refusal.map_or(Ok(self.revision), Err);
                self.reason
                    .record(goal.failure(), stored_at, Instant::now());
            }
            return Ok(());
        }
    }

    /// The writes that bring the two slots to `goal`.
    fn endpoint_writes(&self, goal: Goal<'_>) -> Vec<Op> {
        let (plain, further) = (self.plain.seen.as_ref(), self.further.seen.as_ref());
        let left_behind = plain.is_some_and(|kv| self.former_leases.contains(&kv.lease));
        let put = |slot: &Slot| Op::Put(self.healthy_put(slot, Some(self.marks.follows())));
        let delete_own =
            |kv: Option<&KeyValue>| kv.filter(|kv| self.owns(kv)).map(|kv| delete(&kv.key));
        let writes = match goal {
            Goal::Healthy if plain.is_none() || left_behind => {
                [Some(put(&self.plain)), delete_own(further)]
            }
            Goal::Healthy if self.own_healthy_key().is_none() => [None, Some(put(&self.further))],
            Goal::Healthy => [None, None],
            _ if left_behind => [Some(delete(&self.plain.key)), delete_own(further)],
            _ => [delete_own(plain), delete_own(further)],
        };
        writes.into_iter().flatten().collect()
    }

    /// Deletes an absent key while an earlier write is unanswered. A member applies this deletion
    /// after that write, while a read could miss it. If that write arrives later through another
    /// member, [`Claim::finish`] removes its key.
    fn barrier(&self) -> Option<Op> {
        let mut slots = [&self.plain, &self.further].into_iter();
        let empty = slots.find(|slot| slot.seen.is_none())?;
        (self.stale && self.may_write_late()).then(|| delete(&empty.key))
    }

    /// Whether a write with an unknown outcome may still be applied.
    fn may_write_late(&self) -> bool {
        self.unknown_write
            .is_some_and(|at| at.elapsed() < LATE_APPLY_LIMIT)
    }

    fn reason_write(&self, goal: Goal<'_>) -> Option<Op> {
        let (key, failure) = (&self.reason.key, goal.failure());
        self.reason
            .is_due(failure, Instant::now())
            .then(|| match failure {
                Some(failure) => Op::Put(self.put(
                    key,
                    self.subject.failing_value(self.marks.follows(), failure),
                )),
                None => delete(key),
            })
    }

    /// Applies `writes` if the slots have not changed, and reads them. Returns whether they had not
    /// changed.
    async fn commit(&mut self, writes: Vec<Op>) -> Result<bool> {
        let slots = || {
            [&self.plain, &self.further]
                .into_iter()
                .chain(&self.marks.slots)
        };
        let txn = Txn::when(slots().map(Slot::unchanged))
            .then(writes.into_iter().chain(slots().map(Slot::read)))
            .otherwise(slots().map(Slot::read));
        let mut response = self.send(txn).await?;
        let slots = [&mut self.plain, &mut self.further].into_iter();
        for slot in slots.chain(&mut self.marks.slots).rev() {
            let Some(OpResult::Range(mut read)) = response.results.pop() else {
                return Err(Error::invalid_response(
                    "a transaction did not return its reads",
                ));
            };
            slot.seen = read.kvs.pop();
        }
        let read_before = std::mem::replace(&mut self.revision, response.header.revision);
        self.stale = false;
        if response.succeeded && self.hold != Hold::Removed {
            // No other client has changed the slots, so a missing key is one that this claim has
            // deleted.
            self.hold = Hold::None;
        }
        self.update_hold(|held| Hold::Missing {
            held: held.clone(),
            seen_at: read_before.max(held.mod_revision),
        });
        Ok(response.succeeded)
    }

    /// Sends a transaction. A write counts as unknown until it gets a response, because the future
    /// may be dropped.
    async fn send(&mut self, txn: Txn) -> Result<TxnResult> {
        let before = (self.unknown_write, self.stale);
        let writes = !txn.only_reads();
        if writes {
            (self.unknown_write, self.stale) = (Some(Instant::now()), true);
        }
        let response = self.client.txn(txn).await;
        match &response {
            Err(error) if writes && error.outcome != Outcome::NotApplied => {
                self.unknown_write = Some(Instant::now())
            }
            _ => (self.unknown_write, self.stale) = before,
        }
        let response = response?;
        self.session
            .validity()
            .observe_revision(response.header.revision);
        Ok(response)
    }

    /// Overwrites or deletes the plain key. The deletion spares the key of another lease if the
    /// user may read it.
    async fn settle_blindly(&mut self, goal: Goal<'_>) -> Result<()> {
        let healthy = goal == Goal::Healthy;
        if !self.stale && healthy == (self.hold != Hold::None) {
            return Ok(());
        }
        let key = self.plain.key.clone();
        self.hold = if healthy {
            let write = Txn::default().then([Op::Put(self.healthy_put(&self.plain, None))]);
            let was_blind = std::mem::replace(&mut self.blind, true);
            let written = self.send(write).await;
            self.blind = was_blind
                || !written
                    .as_ref()
                    .is_err_and(|error| error.outcome == Outcome::NotApplied);
            Hold::Key(KeyValue {
                key,
                mod_revision: written?.header.revision,
                ..KeyValue::default()
            })
        } else {
            let own = Compare::lease(key.clone(), Relation::Equal, self.lease());
            match self.send(Txn::when([own]).then([delete(&key)])).await {
                Err(error) if error.kind == Kind::PermissionDenied => {
                    self.send(Txn::default().then([delete(&key)])).await?
                }
                deleted => deleted?,
            };
            Hold::None
        };
        self.stale = false;
        Ok(())
    }

    fn own_healthy_key(&self) -> Option<&KeyValue> {
        let mut seen = self.plain.seen.iter().chain(&self.further.seen);
        seen.find(|kv| self.owns(kv) && self.subject.is_offered_by(&kv.value))
    }

    fn owns(&self, kv: &KeyValue) -> bool {
        kv.lease == self.lease()
            && (kv.key == self.further.key || entry::sibling(&kv.value) == self.sibling())
    }

    fn healthy_put(&self, slot: &Slot, follows: Option<Follows>) -> Put {
        self.put(
            &slot.key,
            self.subject.healthy_value(follows, self.sibling()),
        )
    }

    fn put(&self, key: &Bytes, value: Bytes) -> Put {
        Put {
            lease: self.lease(),
            ..Put::new(key.clone(), value)
        }
    }

    fn lease(&self) -> i64 {
        self.session.validity().lease()
    }

    fn sibling(&self) -> u64 {
        self.name.number().into()
    }
}

/// Whether the server may accept the same transaction with one write less.
fn is_refusal(error: &Error) -> bool {
    matches!(
        error.kind,
        Kind::PermissionDenied | Kind::NoSpace | Kind::TooLarge
    )
}
