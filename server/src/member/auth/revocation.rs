//! Certificate revocation: enforces the revocations in the applied state, and stores those that the
//! deletion of a user or the removal of a member implies. `keystead_tls::Revocation` defines their
//! stored form.

use std::sync::Arc;

use keystead_proto::authpb::Permission;
use keystead_proto::etcdserverpb::{
    AuthRoleAddRequest, AuthRoleGrantPermissionRequest, AuthRoleRevokePermissionRequest,
};
use keystead_proto::internal::RecordKind;
use keystead_state::{Auth, Reader, Refusal};
use keystead_tls::{CaKind, CaName, Revocation, Revocations, replication_user};
use prost::Message;

use super::ROOT;
use crate::auth::Caller;
use crate::member::local_member::LocalMember;
use crate::member::serving::Needs;

/// Keeps a member's [`Revocations`] equal to those in its applied state.
pub(crate) struct RevocationTracker {
    reader: Reader,
    revocations: Revocations,
    /// The users and roles from which they were last read.
    auth: Arc<Auth>,
    /// The members whose removal would put a revocation into effect.
    awaited: Vec<u64>,
}

impl RevocationTracker {
    pub(crate) fn new(reader: Reader, revocations: Revocations) -> Self {
        let mut tracker = Self {
            auth: reader.auth(),
            reader,
            revocations,
            awaited: Vec::new(),
        };
        tracker.read();
        tracker
    }

    /// Called after each log entry, so it is cheap if nothing has changed.
    pub(crate) fn update(&mut self) {
        let auth = self.reader.auth();
        if !Arc::ptr_eq(&auth, &self.auth) || !self.awaited.iter().all(|id| self.is_member(*id)) {
            self.auth = auth;
            self.read();
        }
    }

    fn read(&mut self) {
        let is_waiting = |it: &Revocation| it.unless_member.is_some_and(|id| self.is_member(id));
        let (waiting, in_effect): (Vec<_>, Vec<_>) = stored(&self.auth).partition(is_waiting);
        self.awaited = Vec::from_iter(waiting.iter().filter_map(|it| it.unless_member));
        self.revocations.replace(in_effect);
    }

    fn is_member(&self, id: u64) -> bool {
        self.reader.members().iter().any(|member| member.id == id)
    }
}

impl LocalMember {
    /// Revokes the certificates of a user who is about to be deleted, if this member trusts a CA of
    /// `keystead init`.
    ///
    /// # Errors
    /// Those of a proposal. The user must not be deleted then.
    pub(crate) async fn revoke_user(&self, caller: &Caller, name: &str) -> Result<(), Refusal> {
        if self.own_ca(CaKind::Clients).is_none() {
            return Ok(());
        }
        self.primary_read_barrier().await?;
        let auth = self.reader.auth();
        // The deletion will be refused, or `keystead cert` issues no certificate for such a name.
        if name == ROOT || !auth.has_user(name) || name.contains('/') {
            return Ok(());
        }
        let revocation = of_all_certificates(&auth, CaKind::Clients, name);
        self.store(caller, &revocation).await
    }

    /// Stores revocations that take effect when the member `id` is removed, if the peer port trusts
    /// a CA of `keystead init`: of its own certificate, and of that with which it is root at the
    /// other sites. Returns them.
    ///
    /// # Errors
    /// Those of a proposal. The member must not be removed then.
    pub(crate) async fn revoke_on_removal(
        &self,
        caller: &Caller,
        id: u64,
    ) -> Result<Vec<Revocation>, Refusal> {
        let mut members = self.consensus.members().into_iter();
        // A member that has never started has no name.
        let member = members.find(|it| it.id == id && !it.name.is_empty());
        let Some((member, ca)) = member.zip(self.own_ca(CaKind::Members)) else {
            return Ok(Vec::new());
        };
        if self.require_role(Needs::Primary).is_err() {
            tracing::warn!(
                member = member.name,
                "the certificate of the member stays valid after its removal, because only a primary stores revocations"
            );
            return Ok(Vec::new());
        }
        let (auth, user) = (self.reader.auth(), replication_user(&member.name));
        let mut revocations = vec![Revocation {
            cluster: Some(ca.cluster),
            ..of_all_certificates(&auth, CaKind::Members, &member.name)
        }];
        if auth.has_user(&user) {
            revocations.push(of_all_certificates(&auth, CaKind::Clients, &user));
        }
        for revocation in &mut revocations {
            revocation.unless_member = Some(id);
            self.store(caller, revocation).await?;
        }
        Ok(revocations)
    }

    /// Deletes a revocation whose removal was refused. If this fails, the revocation stays without
    /// effect.
    pub(crate) async fn withdraw(&self, caller: &Caller, revocation: &Revocation) {
        let request = AuthRoleRevokePermissionRequest {
            role: Revocation::ROLE.to_owned(),
            key: revocation.to_string().into(),
            ..AuthRoleRevokePermissionRequest::default()
        };
        let (kind, payload) = (RecordKind::RoleRevokePermission, request.encode_to_vec());
        self.propose_for(caller, kind, payload.into()).await.ok();
    }

    async fn store(&self, caller: &Caller, revocation: &Revocation) -> Result<(), Refusal> {
        let name = Revocation::ROLE.to_owned();
        let role = AuthRoleAddRequest { name: name.clone() }.encode_to_vec();
        match self
            .propose_for(caller, RecordKind::RoleAdd, role.into())
            .await
        {
            Ok(_) | Err(Refusal::RoleExists) => {}
            Err(refusal) => return Err(refusal),
        }
        let perm = Some(Permission {
            key: revocation.to_string().into(),
            ..Permission::default()
        });
        let grant = AuthRoleGrantPermissionRequest { name, perm }.encode_to_vec();
        let granted = self.propose_for(caller, RecordKind::RoleGrantPermission, grant.into());
        granted.await.map(drop)
    }

    fn own_ca(&self, kind: CaKind) -> Option<CaName> {
        let certificates = self.certificates.in_use();
        let mut names = certificates
            .iter()
            .filter_map(|it| CaName::parse(&it.subject));
        names.find(|name| name.kind == kind)
    }
}

fn stored(auth: &Auth) -> impl Iterator<Item = Revocation> + use<> {
    let permissions = auth.permissions_of(ROOT, Revocation::ROLE);
    let permissions = permissions.unwrap_or_default().into_iter();
    permissions.filter_map(|permission| Revocation::parse(&permission.key))
}

/// `keystead cert` stores the generation of a new holder as a revocation of its predecessors. So
/// that certificate is covered even if this member's clock is behind.
fn of_all_certificates(auth: &Auth, kind: CaKind, name: &str) -> Revocation {
    let earlier = stored(auth).filter(|it| it.kind == kind && it.name == name);
    Revocation {
        kind,
        name: name.to_owned(),
        cluster: None,
        valid_from: Revocation::next_generation(earlier.map(|it| it.valid_from)),
        unless_member: None,
    }
}
