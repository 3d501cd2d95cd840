//! The role of a member's cluster, how the member changes it, and how open calls learn of that.
//!
//! The replicated state refuses writes by itself. These checks keep them out of the log, and guard
//! everything that does not go through it.

use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use keystead_proto::internal::role_step::Step;
use keystead_proto::internal::{Record, RecordKind, Role, RoleChange, RoleStep};
use keystead_state::{Reader, Refusal};
use prost::Message;
use tokio::sync::watch;

use super::local_member::LocalMember;
use super::serving::{Needs, State, Verdict};
use crate::auth::Caller;

impl LocalMember {
    /// The cluster's role. A member that waits for the first data of its source counts as loading.
    pub(crate) fn role(&self) -> Role {
        if self.awaits_source.load(Ordering::Acquire) {
            if self.reader.is_empty() {
                return Role::Loading;
            }
            self.awaits_source.store(false, Ordering::Release);
        }
        self.reader.role()
    }

    /// Refuses a call that the cluster does not serve in its role.
    ///
    /// # Errors
    /// [`Refusal::NotPrimary`], [`Refusal::Held`] and [`Refusal::Superseded`].
    pub(crate) fn require_role(&self, needs: Needs) -> Result<(), Refusal> {
        let refusing = self
            .role_state()
            .filter(|it| it.serves(needs) == Verdict::No);
        refusing.and_then(State::role_refusal).map_or(Ok(()), Err)
    }

    /// Lets only an operator read the keys of a held standby. Without authentication, an operator
    /// is a caller that `accepts_any_role`.
    ///
    /// # Errors
    /// [`Refusal::Held`].
    pub(crate) fn require_operator_if_held(
        &self,
        caller: &Caller,
        accepts_any_role: bool,
    ) -> Result<(), Refusal> {
        let is_operator = || match caller {
            Caller::AuthDisabled => accepts_any_role,
            _ => self.reader.auth().permit_admin(caller.view().user).is_ok(),
        };
        match self.is_held() && !is_operator() {
            true => Err(Refusal::Held),
            false => Ok(()),
        }
    }

    pub(crate) fn is_held(&self) -> bool {
        self.role_state() == Some(State::Held)
    }

    /// The read barrier for clients' data. A demotion that got a response before the call is
    /// applied after the barrier, so no member responds with data that another cluster has changed
    /// since.
    ///
    /// # Errors
    /// [`Refusal::NotPrimary`], and the errors of a read barrier.
    pub(crate) async fn primary_read_barrier(&self) -> Result<(), Refusal> {
        self.require_role(Needs::Primary)?;
        self.consensus.read_barrier().await?;
        self.require_role(Needs::Primary)
    }

    /// Demotes the cluster, or promotes it without a new timeline.
    pub(crate) async fn change_role(&self, role: Role, bump_revision: u64) -> Result<(), Refusal> {
        let role = role.into();
        let change = RoleChange {
            role,
            bump_revision,
        };
        let record = own_record(RecordKind::RoleChange, &change);
        self.consensus.propose_one(record).await.map(drop)
    }

    /// Proposes a step, and waits until this member has applied it.
    pub(crate) async fn step(&self, step: Step) -> Result<(), Refusal> {
        let record = own_record(RecordKind::RoleStep, &RoleStep { step: Some(step) });
        self.consensus.propose_one(record).await.map(drop)
    }

    /// An id for a timeline. It is never 0.
    pub(crate) fn random_id(&self) -> u64 {
        // Every `RandomState` has new random keys.
        RandomState::new().hash_one(self.headers.member_id()).max(1)
    }
}

/// The client URLs of all members, by which a source knows its successor.
pub(crate) fn client_urls(reader: &Reader) -> Vec<String> {
    let members = reader.members().into_iter();
    members.flat_map(|member| member.client_urls).collect()
}

/// A record that the member makes in its own name.
pub(crate) fn own_record(kind: impl Into<i32>, message: &impl Message) -> Record {
    Record {
        kind: kind.into(),
        payload: message.encode_to_vec().into(),
        own: true,
        ..Record::default()
    }
}

/// Tells a stream or a waiting call when it must end: the cluster has stopped serving it, or has
/// taken other permissions from its source.
#[derive(Clone)]
pub(crate) struct RoleMonitor {
    member: Arc<LocalMember>,
    needs: Needs,
    interruptions: watch::Receiver<()>,
}

impl RoleMonitor {
    /// Monitors a call from now on.
    pub(crate) fn new(member: &Arc<LocalMember>, needs: Needs) -> Self {
        let mut interruptions = member.interruptions.clone();
        interruptions.mark_unchanged();
        Self {
            member: member.clone(),
            needs,
            interruptions,
        }
    }

    /// Fails if the call must end. It does so before any later log entry is applied.
    ///
    /// # Errors
    /// [`Refusal::NotPrimary`], [`Refusal::Held`] and [`Refusal::Superseded`].
    pub(crate) fn check(&self) -> Result<(), Refusal> {
        match self.interruptions.has_changed() {
            Ok(true) => Err(self.refusal()),
            _ => self.member.require_role(self.needs),
        }
    }

    /// Waits until the call must end, and returns why.
    pub(crate) async fn ended(mut self) -> Refusal {
        let mut site_events = self.member.site_events.subscribe();
        loop {
            if let Err(refusal) = self.member.require_role(self.needs) {
                return refusal;
            }
            tokio::select! {
                changed = self.interruptions.changed() => {
                    return changed.map_or(Refusal::Stopped, |()| self.refusal());
                }
                Ok(()) = site_events.changed() => {}
            }
        }
    }

    fn refusal(&self) -> Refusal {
        let refusal = self.member.role_state().and_then(State::role_refusal);
        // Without one, it was promoted again since the interruption.
        refusal.unwrap_or(Refusal::NotPrimary(Role::Demoted))
    }
}
