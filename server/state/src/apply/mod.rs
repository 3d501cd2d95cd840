//! The applier: all changes of the replicated state happen here.
//!
//! Log entries come in order, each with any number of records. A record is one request and has one
//! outcome; a refused record changes nothing. The changes of an entry become visible to readers
//! together, and durable together. The result must not depend on a clock, random numbers, the order
//! of a hash map or the free space of this member. Only a response may differ between members: one
//! that exceeds the member's memory is dropped after its record has run.

mod history_loss;
mod standby;

use std::sync::Arc;

use bytes::Bytes;
use keystead_mvcc::{Sealed, Store, Writer};
use keystead_proto::internal::Role;

use crate::alarm::{AlarmChange, Alarms, Effect};
use crate::costs::cost_estimate::CostEstimate;
use crate::costs::quota;
use crate::error::{ApplyError, Fatal, OpenError};
use crate::kv::{compaction, delete_range, put, txn};
use crate::reader::{Reader, Shared};
use crate::reply::{Outcome, Reply};
use crate::requests::request::{Command, Request};
use crate::standby::lineage::{self, Lineage};
use crate::table::SOURCE_ALARM;
use crate::{
    AuthChange, Format, LeaseChange, Limits, Refusal, Requests, ResponseBudget, RoleState, alarm,
    auth, lease,
};

/// What each response may take, even if earlier records of its entry have used up the memory.
const SMALL_RESPONSE_BYTES: usize = 16 << 10;

/// The replicated state, for its only writer.
pub struct State {
    store: Store,
    writer: Writer,
    shared: Arc<Shared>,
    /// The role including the current entry. Readers get it when the entry is sealed.
    role_state: RoleState,
    /// The lineage including the current entry. Readers share it until a record changes it.
    lineage: Arc<Lineage>,
    source_alarms: Alarms,
    /// The memory for the responses of one entry.
    response_bytes: usize,
}

/// Whose log a record comes from, which decides whose alarms apply to it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Log {
    Own,
    Source,
}

/// What a log entry has changed.
#[derive(Clone, Debug)]
pub struct Applied {
    /// One outcome per record, in order.
    pub outcomes: Vec<Outcome>,
    /// The changed keys.
    pub sealed: Sealed,
    /// Changes of leases, in order.
    pub lease_changes: Vec<LeaseChange>,
    /// Changes of alarms, in order.
    pub alarm_changes: Vec<AlarmChange>,
    /// Changes that affect authentication tokens, in order.
    pub auth_changes: Vec<AuthChange>,
    /// The newest revision that the entry compacted, if any.
    pub compacted: Option<i64>,
    /// Whether the entry changed the cluster's role, its hold, whether it is superseded, or the
    /// cluster id for clients.
    pub role_changed: bool,
}

/// What an entry has changed beside the keys.
#[derive(Default)]
struct Changes {
    leases: Vec<LeaseChange>,
    alarms: Vec<AlarmChange>,
    auth: Vec<AuthChange>,
    compacted: Option<i64>,
    /// The entry has a demotion. It takes effect when the entry ends, so that a standby can apply
    /// whole entries.
    demotes: bool,
}

impl State {
    /// Loads the state from a store. Returns it with the reader for services.
    ///
    /// # Errors
    /// [`OpenError`]; nothing was changed.
    pub fn open(store: Store, writer: Writer, limits: Limits) -> Result<(Self, Reader), OpenError> {
        let shared = Arc::new(Shared::load(&store)?);
        let state = Self {
            store: store.clone(),
            writer,
            role_state: shared.role_state(),
            lineage: shared.lineage(),
            source_alarms: Alarms::load(&store, SOURCE_ALARM)?,
            shared: shared.clone(),
            response_bytes: limits.response_bytes.unwrap_or(usize::MAX),
        };
        Ok((state, Reader::new(store, shared, limits)))
    }

    /// Loads the state again, after another store was installed in place of the old one. Existing
    /// readers see the new state.
    ///
    /// # Errors
    /// [`OpenError`]: the member must stop.
    pub fn reload(&mut self, store: &Store) -> Result<(), OpenError> {
        self.shared.replace(Shared::load(store)?);
        self.role_state = self.shared.role_state();
        self.lineage = self.shared.lineage();
        self.source_alarms = Alarms::load(store, SOURCE_ALARM)?;
        self.writer.reload();
        Ok(())
    }

    /// Estimates how many keys an entry visits, beyond one per operation. Its running time depends
    /// on it.
    pub fn estimate_keys(&self, requests: &Requests) -> u64 {
        let estimate = CostEstimate {
            writer: &self.writer,
            lease_table: &self.shared.lease_table,
            auth: &self.shared.auth,
        };
        estimate.keys(requests)
    }

    /// Applies the entry at `position` of the log.
    ///
    /// `applied` is stored with the entry. The store returns it when it is opened, if this was the
    /// last flushed entry. Readers and the flusher see the entry only when all of it is applied.
    /// Locks that readers need are held for a few hundred keys at a time.
    ///
    /// # Errors
    /// [`Fatal`]: the member must not apply any more entries.
    pub fn apply(
        &mut self,
        position: u64,
        applied: Bytes,
        mut requests: Requests,
    ) -> Result<Applied, Fatal> {
        let mut changes = Changes::default();
        let (role_before, lineage_before) = (self.role_state, self.lineage.clone());

        // The format is raised first, so that the entry that introduces authors keeps its own.
        if requests.format > Format::FIRST {
            let mut members = self.shared.members.write();
            members.use_format(&mut self.writer, requests.format);
        }
        if self.shared.members.read().format() < Format::AUTHORS {
            requests.commands.iter_mut().for_each(Command::drop_stamps);
        }

        let mut outcomes = Vec::with_capacity(requests.commands.len());
        let mut left_bytes = self.response_bytes;
        for command in requests.commands {
            let mut response_budget = ResponseBudget::new(left_bytes.max(SMALL_RESPONSE_BYTES));
            let outcome = self.outcome(
                command,
                Log::Own,
                position,
                &mut changes,
                &mut response_budget,
            )?;

            // The record has run regardless: members differ in memory, but must not differ in
            // state.
            if response_budget.is_exceeded() {
                let revision = self.writer.revision();
                outcomes.push(outcome.and(Err(Refusal::ResponseDropped { revision })));
            } else {
                left_bytes = left_bytes.saturating_sub(response_budget.needed_bytes());
                outcomes.push(outcome);
            }
        }

        // A demotion follows the entry's last record, so that a standby can apply whole entries.
        if changes.demotes && self.role_state.role == Role::Primary {
            self.role_state.role = Role::Demoted;
            self.role_state.cursor = None;
            self.role_state.demoted_at = Some(position);
        }

        // Role and lineage are stored before the seal, to become durable in the same flush as the
        // entry's rows.
        let role_state = (self.role_state != role_before).then_some(self.role_state);
        if let Some(role_state) = &role_state {
            role_state.store(&mut self.writer);
        }
        let lineage_changed =
            !Arc::ptr_eq(&self.lineage, &lineage_before) && self.lineage != lineage_before;
        if lineage_changed {
            lineage::store(&self.lineage, &mut self.writer);
        }

        // They are published after it, so that a reader who sees the new role or lineage also sees
        // the entry's revisions.
        let sealed = self.writer.seal(position, applied);
        if lineage_changed {
            self.shared.publish_lineage(self.lineage.clone());
        }
        if let Some(role_state) = role_state {
            self.shared.publish_role(role_state);
        }

        let role_changed = role_state.is_some_and(|after| {
            (after.role, after.cluster_id) != (role_before.role, role_before.cluster_id)
        }) || self.lineage.is_held() != lineage_before.is_held()
            || self.lineage.has_forced_successor() != lineage_before.has_forced_successor();
        let Changes {
            leases: lease_changes,
            alarms: alarm_changes,
            auth: auth_changes,
            compacted,
            ..
        } = changes;
        Ok(Applied {
            outcomes,
            sealed,
            lease_changes,
            alarm_changes,
            auth_changes,
            compacted,
            role_changed,
        })
    }

    fn outcome(
        &mut self,
        command: Command,
        log: Log,
        position: u64,
        changes: &mut Changes,
        response_budget: &mut ResponseBudget,
    ) -> Result<Outcome, Fatal> {
        let revision = self.writer.revision();
        match self.reply(command, log, position, changes, response_budget) {
            Ok(reply) => Ok(Ok(reply)),
            Err(ApplyError::Refused(refusal)) => {
                assert_eq!(
                    self.writer.revision(),
                    revision,
                    "a refused record has written"
                );
                Ok(Err(refusal))
            }
            Err(ApplyError::Fatal(fatal)) => Err(fatal),
        }
    }

    /// As in etcd, alarms are checked before permissions.
    fn reply(
        &mut self,
        command: Command,
        log: Log,
        position: u64,
        changes: &mut Changes,
        response_budget: &mut ResponseBudget,
    ) -> Result<Reply, ApplyError> {
        let Self {
            writer,
            shared,
            role_state,
            source_alarms,
            ..
        } = self;

        if role_state.role != Role::Primary && log == Log::Own && command.request.changes_data() {
            return Err(Refusal::NotPrimary(role_state.role).into());
        }
        let admit = |effect| match log {
            Log::Own => shared.alarms.read().admit(effect),
            Log::Source => source_alarms.admit(effect),
        };
        let lease_table = &shared.lease_table;
        let caller = command.requester.client();
        writer.set_stamp(command.stamp);

        Ok(match command.request {
            Request::Put(request) => {
                admit(Effect::Grows)?;
                shared.authorize(caller, |authorizer| authorizer.put(&request))?;
                Reply::Put(put::put(
                    &mut writer.begin(),
                    lease_table,
                    &request,
                    response_budget,
                )?)
            }
            Request::Txn(request) => {
                let effect = if quota::txn_cost(&request) > 0 {
                    Effect::Grows
                } else {
                    Effect::Changes
                };
                admit(effect)?;
                shared.authorize(caller, |authorizer| authorizer.txn(&request))?;
                Reply::Txn(txn::txn(
                    &mut writer.begin(),
                    lease_table,
                    &request,
                    response_budget,
                )?)
            }
            Request::DeleteRange(request) => {
                admit(Effect::Changes)?;
                shared.authorize(caller, |authorizer| authorizer.delete_range(&request))?;
                Reply::DeleteRange(delete_range::delete_range(
                    &mut writer.begin(),
                    lease_table,
                    &request,
                    response_budget,
                )?)
            }
            Request::Compaction(request) => {
                admit(Effect::Changes)?;
                let response = compaction::compact(writer, &request)?;
                changes.compacted = Some(request.revision);
                Reply::Compaction(response)
            }
            Request::LeaseGrant(request) => {
                admit(Effect::Grows)?;
                let response = lease::grant(writer, lease_table, &request)?;
                changes.leases.push(LeaseChange::Granted {
                    id: response.id,
                    ttl_secs: response.ttl,
                });
                Reply::LeaseGrant(response)
            }
            Request::LeaseRevoke(request) => {
                admit(Effect::Changes)?;
                shared.authorize(caller, |authorizer| authorizer.lease_write(request.id))?;
                let response = lease::revoke(writer, lease_table, &request)?;
                changes.leases.push(LeaseChange::Revoked { id: request.id });
                Reply::LeaseRevoke(response)
            }
            // No alarm blocks a checkpoint: it comes from the leader and is small.
            Request::LeaseCheckpoint(request) => {
                lease::checkpoint(writer, lease_table, &request, &mut changes.leases);
                Reply::Done {
                    revision: writer.revision(),
                }
            }
            Request::Alarm(request) if log == Log::Source => Reply::Alarm(alarm::alarm(
                writer,
                source_alarms,
                &request,
                &mut Vec::new(),
            )),
            Request::Alarm(request) => {
                let mut alarms = shared.alarms.write();
                Reply::Alarm(alarm::alarm(
                    writer,
                    &mut alarms,
                    &request,
                    &mut changes.alarms,
                ))
            }
            Request::Membership(members) => {
                shared.members.write().replace(writer, members);
                Reply::Done {
                    revision: writer.revision(),
                }
            }
            Request::MemberAttributes(published) => {
                shared.members.write().publish(writer, published);
                Reply::Done {
                    revision: writer.revision(),
                }
            }
            Request::ClusterVersion(version) => {
                shared.members.write().set_cluster_version(writer, version);
                Reply::Done {
                    revision: writer.revision(),
                }
            }
            Request::Downgrade(downgrade) => {
                shared.members.write().downgrade(writer, downgrade);
                Reply::Done {
                    revision: writer.revision(),
                }
            }
            Request::LogIn(login) => {
                auth::log_in(writer, &shared.auth, login, position, &mut changes.auth)?
            }
            Request::Auth(request) => {
                shared.authorize(caller, |authorizer| authorizer.admin())?;
                auth::manage(writer, &shared.auth, request, &mut changes.auth)?
            }
            // Services make these records only after their own checks, and never in a client's
            // name.
            Request::Follow(_)
            | Request::Copy(_)
            | Request::Promote { .. }
            | Request::Demote
            | Request::Timeline(_)
            | Request::RoleStep(_)
            | Request::Recovery(_)
            | Request::SourceFacts(_)
                if caller.is_some() && log == Log::Own =>
            {
                return Err(Refusal::PermissionDenied.into());
            }
            Request::Follow(follow) => self.follow(*follow, position, changes)?,
            Request::Copy(copied) => self.copy(*copied, changes)?,
            Request::Promote { bump_revision } => self.promote(bump_revision, position, changes)?,
            Request::Demote => self.demote(changes)?,
            Request::Timeline(timeline) => self.identify(timeline),
            Request::RoleStep(step) => self.step(step, position, changes)?,
            Request::Recovery(loss) => self.recover(loss, position, changes)?,
            Request::SourceFacts(facts) => self.remember(&facts)?,
            // The record exists only to raise the format, which `apply` has already done.
            Request::RecordAuthors => self.done(),
        })
    }

    fn lineage_mut(&mut self) -> &mut Lineage {
        Arc::make_mut(&mut self.lineage)
    }

    fn done(&self) -> Reply {
        let revision = self.writer.revision();
        Reply::Done { revision }
    }
}
