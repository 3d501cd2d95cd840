//! The applier: all changes of the replicated state happen here.
//!
//! Log entries come in order, each with any number of records. A record is one request and has one outcome; a refused
//! record changes nothing. The changes of an entry become visible to readers together, and durable together. The result
//! must not depend on a clock, random numbers, the order of a hash map or the free space of this member.

use std::sync::Arc;

use bytes::Bytes;
use keystead_mvcc::{Sealed, Store, Writer};
use keystead_proto::etcdserverpb::{
    AlarmResponse, AuthenticateResponse, CompactionResponse, DeleteRangeResponse,
    LeaseGrantResponse, LeaseRevokeResponse, PutResponse, TxnResponse,
};

use crate::alarm::{AlarmChange, Effect};
use crate::cost_estimate::CostEstimate;
use crate::error::{ApplyError, Fatal, OpenError};
use crate::reader::{Reader, Shared};
use crate::request::{Command, Request};
use crate::{
    AuthChange, Format, LeaseChange, Limits, Refusal, Requests, alarm, auth, compaction,
    delete_range, lease, put, quota, txn,
};

/// The replicated state, for its only writer.
pub struct State {
    writer: Writer,
    shared: Arc<Shared>,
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
}

/// The outcome of one record.
pub type Outcome = Result<Reply, Refusal>;

/// The answer to one record. Its header contains only the revision; the server adds the ids and the term.
#[derive(Clone, Debug, PartialEq)]
pub enum Reply {
    /// A key was written.
    Put(PutResponse),
    /// A range was deleted.
    DeleteRange(DeleteRangeResponse),
    /// A transaction ran.
    Txn(TxnResponse),
    /// The history was compacted.
    Compaction(CompactionResponse),
    /// A lease was granted.
    LeaseGrant(LeaseGrantResponse),
    /// A lease was revoked.
    LeaseRevoke(LeaseRevokeResponse),
    /// Alarms were listed, raised or disarmed.
    Alarm(AlarmResponse),
    /// A user logged in. Unless simple tokens are used, the token is empty and the server creates one.
    Authenticate(AuthenticateResponse),
    /// A record without an answer of its own: changes of members, users, roles, checkpoints and the cluster version.
    Done {
        /// The store's revision after the record.
        revision: i64,
    },
}

/// What an entry has changed beside the keys.
#[derive(Default)]
struct Changes {
    leases: Vec<LeaseChange>,
    alarms: Vec<AlarmChange>,
    auth: Vec<AuthChange>,
    compacted: Option<i64>,
}

impl State {
    /// Loads the state from a store. Returns it with the reader for services.
    ///
    /// # Errors
    /// [`OpenError`]; nothing was changed.
    pub fn open(store: Store, writer: Writer, limits: Limits) -> Result<(Self, Reader), OpenError> {
        let shared = Arc::new(Shared::load(&store)?);
        let reader = Reader::new(store, shared.clone(), limits);
        Ok((Self { writer, shared }, reader))
    }

    /// Loads the state again, after another store was installed in place of the old one. Existing readers see the new
    /// state.
    ///
    /// # Errors
    /// [`OpenError`]: the member must stop.
    pub fn reload(&mut self, store: &Store) -> Result<(), OpenError> {
        self.shared.replace(Shared::load(store)?);
        self.writer.reload();
        Ok(())
    }

    /// Estimates how many keys an entry visits, beyond one per operation. Its running time depends on it.
    pub fn estimate_keys(&self, requests: &Requests) -> u64 {
        let estimate = CostEstimate {
            writer: &self.writer,
            lessor: &self.shared.lessor,
            auth_enabled: self.shared.auth.enabled(),
        };
        estimate.keys(requests)
    }

    /// Applies the entry at `position` of the log.
    ///
    /// `applied` is stored with the entry. The store returns it when it is opened, if this was the last flushed entry.
    /// Readers and the flusher see the entry only when all of it is applied. Locks that readers need are held for a few
    /// hundred keys at a time.
    ///
    /// # Errors
    /// [`Fatal`]: the member must stop and must not apply any more entries.
    pub fn apply(
        &mut self,
        position: u64,
        applied: Bytes,
        requests: Requests,
    ) -> Result<Applied, Fatal> {
        let mut changes = Changes::default();
        if requests.format > Format::FIRST {
            let mut members = self.shared.members.write();
            members.use_format(&mut self.writer, requests.format);
        }
        let mut outcomes = Vec::with_capacity(requests.commands.len());
        for command in requests.commands {
            outcomes.push(self.outcome(command, position, &mut changes)?);
        }
        let sealed = self.writer.seal(position, applied);
        let Changes {
            leases: lease_changes,
            alarms: alarm_changes,
            auth: auth_changes,
            compacted,
        } = changes;
        Ok(Applied {
            outcomes,
            sealed,
            lease_changes,
            alarm_changes,
            auth_changes,
            compacted,
        })
    }

    fn outcome(
        &mut self,
        command: Command,
        position: u64,
        changes: &mut Changes,
    ) -> Result<Outcome, Fatal> {
        match self.reply(command, position, changes) {
            Ok(reply) => Ok(Ok(reply)),
            Err(ApplyError::Refused(refusal)) => Ok(Err(refusal)),
            Err(ApplyError::Fatal(fatal)) => Err(fatal),
        }
    }

    /// As in etcd, alarms are checked before permissions.
    fn reply(
        &mut self,
        command: Command,
        position: u64,
        changes: &mut Changes,
    ) -> Result<Reply, ApplyError> {
        let Self { writer, shared } = self;
        let lessor = &shared.lessor;
        let caller = command.requester.client();
        Ok(match command.request {
            Request::Put(request) => {
                shared.alarms.read().admit(Effect::Grows)?;
                shared.authorize(caller, |authorizer| authorizer.put(&request))?;
                Reply::Put(put::put(&mut writer.begin(), lessor, &request)?)
            }
            Request::Txn(request) => {
                let effect = if quota::txn_cost(&request) > 0 {
                    Effect::Grows
                } else {
                    Effect::Changes
                };
                shared.alarms.read().admit(effect)?;
                shared.authorize(caller, |authorizer| authorizer.txn(&request))?;
                Reply::Txn(txn::txn(&mut writer.begin(), lessor, &request)?)
            }
            Request::DeleteRange(request) => {
                shared.alarms.read().admit(Effect::Changes)?;
                shared.authorize(caller, |authorizer| authorizer.delete_range(&request))?;
                Reply::DeleteRange(delete_range::delete_range(
                    &mut writer.begin(),
                    lessor,
                    &request,
                )?)
            }
            Request::Compaction(request) => {
                shared.alarms.read().admit(Effect::Changes)?;
                let response = compaction::compact(writer, &request)?;
                changes.compacted = Some(request.revision);
                Reply::Compaction(response)
            }
            Request::LeaseGrant(request) => {
                shared.alarms.read().admit(Effect::Grows)?;
                let response = lease::grant(writer, lessor, &request)?;
                changes.leases.push(LeaseChange::Granted {
                    id: response.id,
                    ttl_secs: response.ttl,
                });
                Reply::LeaseGrant(response)
            }
            Request::LeaseRevoke(request) => {
                shared.alarms.read().admit(Effect::Changes)?;
                shared.authorize(caller, |authorizer| authorizer.lease_write(request.id))?;
                let response = lease::revoke(writer, lessor, &request)?;
                changes.leases.push(LeaseChange::Revoked { id: request.id });
                Reply::LeaseRevoke(response)
            }
            // No alarm blocks a checkpoint: it comes from the leader and is small.
            Request::LeaseCheckpoint(request) => {
                lease::checkpoint(writer, lessor, &request, &mut changes.leases);
                Reply::Done {
                    revision: writer.begin().commit(),
                }
            }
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
                    revision: writer.begin().commit(),
                }
            }
            Request::MemberAttributes(published) => {
                shared.members.write().publish(writer, published);
                Reply::Done {
                    revision: writer.begin().commit(),
                }
            }
            Request::ClusterVersion(version) => {
                shared.members.write().set_cluster_version(writer, version);
                Reply::Done {
                    revision: writer.begin().commit(),
                }
            }
            Request::Downgrade(downgrade) => {
                shared.members.write().downgrade(writer, downgrade);
                Reply::Done {
                    revision: writer.begin().commit(),
                }
            }
            Request::LogIn(login) => {
                auth::log_in(writer, &shared.auth, login, position, &mut changes.auth)?
            }
            Request::Auth(request) => {
                shared.authorize(caller, |authorizer| authorizer.admin())?;
                auth::manage(writer, &shared.auth, request, &mut changes.auth)?
            }
        })
    }
}
