//! Finds out who makes a call. While authentication is off, this costs one atomic load.

use std::sync::Arc;

use keystead_proto::internal::Role;
use keystead_state::{Auth, Refusal};
use tokio::time::timeout;

use super::ROOT;
use crate::auth::Caller;
use crate::member::local_member::LocalMember;
use crate::net::grpc::Metadata;

impl LocalMember {
    /// Identifies the caller. Returns None if the token may come from a log entry that is not
    /// applied here yet, or from the leader's list. Then [`LocalMember::caller`] must wait for it.
    pub(crate) fn caller_now(&self, metadata: &Metadata) -> Option<Result<Caller, Refusal>> {
        if !self.reader.auth_enabled() {
            return Some(self.without_auth(metadata));
        }
        let Some(token) = metadata.token.as_deref() else {
            return Some(Ok(self.certified(metadata)));
        };
        let applied = self.consensus.applied();
        // A gap may close during the lookup, and a snapshot may open one.
        let is_gap_open = || self.tokens.simple().is_some_and(|it| it.gaps.is_open());
        let had_gap = is_gap_open();
        let found = self.tokens.read(token, &self.reader.auth());
        if let (Some(Caller::User { name, .. }), Some(credential)) = (&found, &metadata.credential)
        {
            credential.belongs_to(name);
        }
        match (found, self.tokens.known_from(token)) {
            (Some(caller), _) => Some(Ok(caller)),
            (None, Some(position)) if position > applied || had_gap || is_gap_open() => None,
            (None, _) => Some(Err(Refusal::InvalidAuthToken)),
        }
    }

    /// With `--require-auth`, authentication is off only at a standby whose source has none. It
    /// then serves only the certificate of root, the one user that its promotion creates.
    fn without_auth(&self, metadata: &Metadata) -> Result<Caller, Refusal> {
        match self.config.requires_auth && metadata.common_name.as_deref() != Some(ROOT) {
            true => Err(Refusal::PermissionDenied),
            false => Ok(Caller::AuthDisabled),
        }
    }

    /// Sends a login elsewhere while a new standby has no users yet. A client that is told that
    /// authentication is off would call the primary without a token too.
    ///
    /// # Errors
    /// [`Refusal::NotPrimary`].
    pub(crate) fn require_users_of_source(&self, metadata: &Metadata) -> Result<(), Refusal> {
        let lacks_users = self.role() == Role::Loading && !self.reader.auth_enabled();
        match lacks_users && self.without_auth(metadata).is_err() {
            true => Err(Refusal::NotPrimary(Role::Loading)),
            false => Ok(()),
        }
    }

    /// Returns the user that the client's certificate names, if certificates name users.
    fn certified(&self, metadata: &Metadata) -> Caller {
        // As in etcd, a certificate without a common name identifies a user without a name, who may
        // do what every user may.
        match self.certified_name(metadata) {
            Some(name) => Caller::User {
                name: name.clone(),
                auth_revision: self.reader.auth().revision(),
            },
            None => Caller::Anonymous,
        }
    }

    pub(super) fn certified_name<'a>(&self, metadata: &'a Metadata) -> Option<&'a Arc<str>> {
        let name = metadata.common_name.as_ref();
        name.filter(|_| self.config.users_from_certificates)
    }

    /// Identifies the caller. If the token is unknown, it first waits until all pending entries are
    /// applied. etcd waits for an unknown token until the client gives up.
    ///
    /// # Errors
    /// [`Refusal::InvalidAuthToken`], and the errors of a read barrier.
    pub(crate) async fn caller(&self, metadata: &Metadata) -> Result<Caller, Refusal> {
        if let Some(caller) = self.caller_now(metadata) {
            return caller;
        }
        self.consensus.read_barrier().await?;
        if let Some(tokens) = self.tokens.simple() {
            let limit = self.config.request_timeout();
            timeout(limit, tokens.gaps.closed()).await.ok();
        }
        self.caller_now(metadata)
            .unwrap_or(Err(Refusal::InvalidAuthToken))
    }

    /// Finds the user of a token that is new on its connection. A call may be refused before its
    /// caller matters, and the log must name the user even so.
    pub(crate) fn name_user(&self, metadata: &Metadata) {
        if metadata.token.is_some() && metadata.user().is_none() {
            self.caller_now(metadata);
        }
    }

    /// Identifies the caller of a method that every logged-in user may call.
    ///
    /// # Errors
    /// [`Refusal::InvalidAuthToken`], [`Refusal::UserNameEmpty`].
    pub(crate) async fn require_user(&self, metadata: &Metadata) -> Result<Caller, Refusal> {
        let caller = self.caller(metadata).await?;
        caller.permit(&self.reader, Auth::permit_user)?;
        Ok(caller)
    }

    /// Identifies the caller of a method that only root may call.
    ///
    /// # Errors
    /// Those of [`LocalMember::require_user`], [`Refusal::UserNotFound`],
    /// [`Refusal::PermissionDenied`].
    pub(crate) async fn require_root(&self, metadata: &Metadata) -> Result<Caller, Refusal> {
        let caller = self.caller(metadata).await?;
        caller.permit(&self.reader, |auth, caller| auth.permit_admin(caller.user))?;
        Ok(caller)
    }

    /// Like [`LocalMember::require_root`], by the cluster's current users and revocations. It is
    /// for changes whose log entry has no user that could be checked when it is applied.
    ///
    /// # Errors
    /// Also those of a read barrier.
    pub(crate) async fn require_current_root(
        &self,
        metadata: &Metadata,
    ) -> Result<Caller, Refusal> {
        let consensus = &self.consensus;
        let may_have_users =
            self.reader.auth_enabled() || consensus.applied() < consensus.leader_committed();
        // Without a leader, the change itself fails at once.
        if may_have_users && consensus.status().leader != 0 {
            consensus.read_barrier().await?;
            self.refuse_revoked(metadata)?;
        }
        self.require_root(metadata).await
    }

    /// For a call that has waited for the log. The member may have learned of a revocation just
    /// now, and not have closed the connection yet.
    ///
    /// # Errors
    /// [`Refusal::PermissionDenied`].
    pub(crate) fn refuse_revoked(&self, metadata: &Metadata) -> Result<(), Refusal> {
        match metadata.holder.as_deref() {
            Some(holder) if self.revocations.is_revoked(holder) => Err(Refusal::PermissionDenied),
            _ => Ok(()),
        }
    }
}
