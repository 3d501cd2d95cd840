//! What a member serves in each role of its cluster, and how calls that are already open learn of a change.
//!
//! The replicated state refuses writes by itself. These checks keep them out of the log, and guard everything that does
//! not go through it.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use keystead_proto::internal::Role;
use keystead_state::Refusal;
use tokio::sync::watch;

use crate::local_member::LocalMember;

/// What a call needs from the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Needs {
    /// It writes, or must see all writes.
    Primary,
    /// It reads data that may be behind, which a standby has too.
    Data,
    /// It concerns the members, not the data.
    Nothing,
}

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
    /// [`Refusal::NotPrimary`].
    pub(crate) fn require_role(&self, needs: Needs) -> Result<(), Refusal> {
        match (self.role(), needs) {
            (Role::Primary, _) | (Role::Standby, Needs::Data) | (_, Needs::Nothing) => Ok(()),
            (role, _) => Err(Refusal::NotPrimary(role)),
        }
    }

    /// The read barrier for clients' data. A demotion that was answered before the call is applied after the barrier, so no
    /// member answers with data that another cluster has changed since.
    ///
    /// # Errors
    /// [`Refusal::NotPrimary`], and the errors of a read barrier.
    pub(crate) async fn primary_read_barrier(&self) -> Result<(), Refusal> {
        self.require_role(Needs::Primary)?;
        self.consensus.read_barrier().await?;
        self.require_role(Needs::Primary)
    }
}

/// Tells a stream or a waiting call when it must end: the cluster has stopped serving it, or has taken other permissions
/// from its source.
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
    /// [`Refusal::NotPrimary`].
    pub(crate) fn check(&self) -> Result<(), Refusal> {
        match self.interruptions.has_changed() {
            Ok(true) => Err(self.refusal()),
            _ => self.member.require_role(self.needs),
        }
    }

    /// Waits until the call must end, and returns why.
    pub(crate) async fn ended(mut self) -> Refusal {
        if let Err(refusal) = self.member.require_role(self.needs) {
            return refusal;
        }
        match self.interruptions.changed().await {
            Ok(()) => self.refusal(),
            Err(_) => Refusal::Stopped,
        }
    }

    fn refusal(&self) -> Refusal {
        Refusal::NotPrimary(match self.member.role() {
            // It was promoted again since the interruption.
            Role::Primary => Role::Demoted,
            role => role,
        })
    }
}
