//! The read interface of the replicated state, for services: the store, leases, alarms, members,
//! users and roles.
//!
//! Any thread may read. Reads return what this member has applied, which may be behind the leader.

use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI32, Ordering};

use bytes::Bytes;
use keystead_mvcc::{Read, Store};
use keystead_proto::etcdserverpb::{AlarmMember, AlarmType, Member, TxnRequest};
use keystead_proto::internal::{Role, Timeline};
use parking_lot::RwLock;

use crate::alarm::{Alarms, Effect};
use crate::auth::{Authorizer, CurrentAuth, FIRST_REVISION};
use crate::lease::LeaseTable;
use crate::member::Members;
use crate::response_budget::ROW_BYTES;
use crate::standby::lineage::{self, Lineage};
use crate::table::ALARM;
use crate::{Auth, Caller, LeaseInfo, Limits, OpenError, Refusal, ResponseBudget, RoleState};

/// Reads the replicated state. Cheap to clone.
#[derive(Clone)]
pub struct Reader {
    store: Store,
    shared: Arc<Shared>,
    quota: Option<u64>,
}

/// The state beside the store. The applier changes it, readers read it.
pub(crate) struct Shared {
    pub lease_table: LeaseTable,
    pub alarms: RwLock<Alarms>,
    pub members: RwLock<Members>,
    pub auth: CurrentAuth,
    lineage: RwLock<Arc<Lineage>>,
    role_state: RwLock<RoleState>,
    /// A copy of the role in `role_state`, because every call reads it.
    role: AtomicI32,
    /// A copy of that fact in `lineage`, for the same reason.
    has_forced_successor: AtomicBool,
}

impl Shared {
    pub(crate) fn load(store: &Store) -> Result<Self, OpenError> {
        let role_state = RoleState::load(store)?;
        let lineage = lineage::load(store)?;
        Ok(Self {
            has_forced_successor: AtomicBool::new(lineage.has_forced_successor()),
            lineage: RwLock::new(Arc::new(lineage)),
            role_state: RwLock::new(role_state),
            role: AtomicI32::new(role_state.role.into()),
            lease_table: LeaseTable::load(store)?,
            alarms: RwLock::new(Alarms::load(store, ALARM)?),
            members: RwLock::new(Members::load(store)?),
            auth: CurrentAuth::load(store)?,
        })
    }

    /// Replaces the whole state.
    pub(crate) fn replace(&self, other: Self) {
        self.lease_table.replace(other.lease_table);
        *self.alarms.write() = other.alarms.into_inner();
        *self.members.write() = other.members.into_inner();
        self.auth.replace(other.auth);
        self.publish_lineage(other.lineage.into_inner());
        self.publish_role(other.role_state.into_inner());
    }

    pub(crate) fn lineage(&self) -> Arc<Lineage> {
        self.lineage.read().clone()
    }

    pub(crate) fn publish_lineage(&self, lineage: Arc<Lineage>) {
        let is_forced = lineage.has_forced_successor();
        *self.lineage.write() = lineage;
        self.has_forced_successor
            .store(is_forced, Ordering::Release);
    }

    pub(crate) fn role_state(&self) -> RoleState {
        *self.role_state.read()
    }

    pub(crate) fn publish_role(&self, state: RoleState) {
        *self.role_state.write() = state;
        self.role.store(state.role.into(), Ordering::Release);
    }

    /// Whether a store at `revision` has no keys, leases, users or roles, and has always been a
    /// primary's.
    pub(crate) fn is_empty(&self, revision: i64, role_state: &RoleState) -> bool {
        revision == 1
            && *role_state == RoleState::default()
            && self.lease_table.count() == 0
            && self.auth.load_auth().revision() == FIRST_REVISION
    }

    /// Runs `check` on the permissions of `caller`. Always passes while authentication is disabled,
    /// and for a member's own requests, which have no caller.
    pub(crate) fn authorize(
        &self,
        caller: Option<Caller<'_>>,
        check: impl FnOnce(&Authorizer<'_>) -> Result<(), Refusal>,
    ) -> Result<(), Refusal> {
        if !self.auth.enabled() {
            return Ok(());
        }
        let Some(caller) = caller else {
            return Ok(());
        };
        check(&Authorizer {
            auth: &self.auth.load_auth(),
            lease_table: &self.lease_table,
            caller,
            writable: Cell::new(0),
        })
    }
}

impl Reader {
    pub(crate) fn new(store: Store, shared: Arc<Shared>, limits: Limits) -> Self {
        Self {
            store,
            shared,
            quota: limits.quota(),
        }
    }

    /// The store, which contains the keys.
    pub fn store(&self) -> &Store {
        &self.store
    }

    /// A lease. `None` if it does not exist.
    pub fn lease(&self, id: i64) -> Option<LeaseInfo> {
        self.shared.lease_table.get(id)
    }

    /// The keys attached to a lease, in order. Empty if the lease does not exist.
    pub fn lease_keys(&self, id: i64) -> Vec<Bytes> {
        self.shared.lease_table.keys(id)
    }

    /// Counts the [keys of a lease](Self::lease_keys) in `response_budget`, without collecting them.
    ///
    /// # Errors
    /// [`Refusal::ResponseTooLarge`].
    pub fn measure_lease_keys(
        &self,
        id: i64,
        response_budget: &mut ResponseBudget,
    ) -> Result<(), Refusal> {
        let mut keys = self.shared.lease_table.keys_after(id, None);
        while !keys.is_empty() && response_budget.wants_more() {
            response_budget.spend(keys.iter().map(|key| key.len() + ROW_BYTES).sum());
            keys = self.shared.lease_table.keys_after(id, keys.last());
        }
        response_budget.check()
    }

    /// Whether a lease dates from before writes were lost, so that it must not be renewed.
    pub fn lease_is_ending(&self, id: i64) -> bool {
        self.shared.lease_table.is_ending(id)
    }

    /// All leases, by id.
    pub fn leases(&self) -> Vec<(i64, LeaseInfo)> {
        self.shared.lease_table.all()
    }

    /// The raised alarms, by member.
    pub fn alarms(&self) -> Vec<AlarmMember> {
        self.shared.alarms.read().list(AlarmType::None as i32)
    }

    /// Whether writes that need space are refused: a member has raised NOSPACE, and no member has
    /// raised CORRUPT, which refuses more.
    pub fn no_space(&self) -> bool {
        self.shared.alarms.read().admit(Effect::Grows) == Err(Refusal::NoSpace)
    }

    /// The members, by id.
    pub fn members(&self) -> Vec<Member> {
        self.shared.members.read().list()
    }

    /// Whether a member with this id was removed. It must not join again, because its earlier votes
    /// are forgotten.
    pub fn was_removed(&self, member_id: u64) -> bool {
        self.shared.members.read().was_removed(member_id)
    }

    /// The cluster version. `None` before the members have agreed on one.
    pub fn cluster_version(&self) -> Option<Arc<str>> {
        self.shared.members.read().cluster_version()
    }

    /// The format that the cluster uses.
    pub fn format(&self) -> crate::Format {
        self.shared.members.read().format()
    }

    /// The cluster's role. Costs one atomic load.
    pub fn role(&self) -> Role {
        let role = Role::try_from(self.shared.role.load(Ordering::Acquire));
        role.expect("only roles are stored")
    }

    /// The role, and how the cluster came to have it. It changes after the revisions of the same
    /// entry are readable.
    pub fn role_state(&self) -> RoleState {
        self.shared.role_state()
    }

    /// The timeline, the switchover and a standby's hold. It changes just before the role of the
    /// same entry.
    pub fn lineage(&self) -> Arc<Lineage> {
        self.shared.lineage()
    }

    /// Like [`Lineage::has_forced_successor`], at the cost of one atomic load.
    pub fn has_forced_successor(&self) -> bool {
        self.shared.has_forced_successor.load(Ordering::Acquire)
    }

    /// The cluster's timeline, or on a standby that of its source.
    pub fn timeline(&self) -> Option<Timeline> {
        self.lineage().timeline.clone().filter(|it| it.id != 0)
    }

    /// While a standby loads a snapshot, the last revision at which its store is whole, if it has
    /// one.
    pub fn whole_revision(&self) -> Option<i64> {
        let revision = (self.role() == Role::Loading).then(|| self.lineage().whole_revision);
        revision.filter(|revision| *revision > 0)
    }

    /// Whether the cluster is a primary without any data. It may still become a standby.
    pub fn is_empty(&self) -> bool {
        self.shared
            .is_empty(self.store.current(), &self.role_state())
    }

    /// The target version of the downgrade in progress.
    pub fn downgrade_target(&self) -> Option<Arc<str>> {
        self.shared.members.read().downgrade_target()
    }

    /// Whether authentication is enabled. Costs one atomic load.
    pub fn auth_enabled(&self) -> bool {
        self.shared.auth.enabled()
    }

    /// The current users and roles. Take them once per call, so that all its checks agree. Cheap,
    /// and never blocks.
    pub fn auth(&self) -> Arc<Auth> {
        self.shared.auth.load_auth()
    }

    /// Checks whether a caller may run a transaction. The caller must be allowed to read all keys
    /// that it compares and reads, and to write all keys that it puts and deletes, in both branches
    /// and in nested transactions.
    ///
    /// # Errors
    /// As [`Auth::permit_read`].
    pub fn permit_txn(&self, caller: Caller<'_>, txn: &TxnRequest) -> Result<(), Refusal> {
        self.shared
            .authorize(Some(caller), |authorizer| authorizer.txn(txn))
    }

    /// Checks whether a caller may renew or revoke a lease. It must be allowed to write all keys of
    /// the lease, or have the role root. Any caller may do it if the lease has no keys or does not
    /// exist; [`Auth::permit_user`] refuses callers without a user.
    ///
    /// # Errors
    /// As [`Auth::permit_write`].
    pub fn permit_lease_write(&self, caller: Caller<'_>, id: i64) -> Result<(), Refusal> {
        self.shared
            .authorize(Some(caller), |authorizer| authorizer.lease_write(id))
    }

    /// Checks whether a caller may list the keys of a lease. It must be allowed to read all of
    /// them, or have the role root.
    ///
    /// # Errors
    /// As [`Auth::permit_read`].
    pub fn permit_lease_read(&self, caller: Caller<'_>, id: i64) -> Result<(), Refusal> {
        self.shared
            .authorize(Some(caller), |authorizer| authorizer.lease_read(id))
    }

    /// This member's quota in bytes. `None` when there is no limit.
    pub fn quota(&self) -> Option<u64> {
        self.quota
    }

    /// Whether a request of this cost (see [`crate::costs::quota`]) exceeds the quota. The service
    /// must then refuse it and propose the alarm NOSPACE. A request that costs nothing never
    /// exceeds it.
    pub fn over_quota(&self, cost: u64) -> bool {
        let fits = |quota: u64| self.store.sizes().logical_bytes.saturating_add(cost) < quota;
        cost > 0 && !self.quota.is_none_or(fits)
    }
}
