//! The Auth service: users, roles, permissions and login. Changes go through the log, and
//! permissions for them are checked when they are applied. Queries read the applied state.
//! Passwords are hashed here and never enter the log.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use keystead_proto::etcdserverpb::{
    AuthDisableRequest, AuthDisableResponse, AuthEnableRequest, AuthEnableResponse,
    AuthRoleAddRequest, AuthRoleAddResponse, AuthRoleDeleteRequest, AuthRoleDeleteResponse,
    AuthRoleGetRequest, AuthRoleGetResponse, AuthRoleGrantPermissionRequest,
    AuthRoleGrantPermissionResponse, AuthRoleListRequest, AuthRoleListResponse,
    AuthRoleRevokePermissionRequest, AuthRoleRevokePermissionResponse, AuthStatusRequest,
    AuthStatusResponse, AuthUserAddRequest, AuthUserAddResponse, AuthUserChangePasswordRequest,
    AuthUserChangePasswordResponse, AuthUserDeleteRequest, AuthUserDeleteResponse,
    AuthUserGetRequest, AuthUserGetResponse, AuthUserGrantRoleRequest, AuthUserGrantRoleResponse,
    AuthUserListRequest, AuthUserListResponse, AuthUserRevokeRoleRequest,
    AuthUserRevokeRoleResponse, AuthenticateRequest, AuthenticateResponse, ResponseHeader,
};
use keystead_proto::internal::{Authenticate, RecordKind};
use keystead_state::{self as state, Refusal, Reply};
use prost::Message;

use super::audit;
use super::unary::to_the_end;
use crate::auth::{Caller, NoToken, PasswordError};
use crate::error::GrpcStatus;
use crate::member::local_member::LocalMember;
use crate::net::grpc::Metadata;

/// The Auth service.
#[derive(Clone)]
pub(super) struct Auth {
    member: Arc<LocalMember>,
}

impl Auth {
    pub(super) fn new(member: Arc<LocalMember>) -> Self {
        Self { member }
    }

    pub(super) async fn auth_enable(
        &self,
        metadata: &Metadata,
        request: AuthEnableRequest,
    ) -> Result<AuthEnableResponse, GrpcStatus> {
        let header = self
            .change(metadata, RecordKind::AuthEnable, &request)
            .await?;
        Ok(AuthEnableResponse { header })
    }

    pub(super) async fn auth_disable(
        &self,
        metadata: &Metadata,
        request: AuthDisableRequest,
    ) -> Result<AuthDisableResponse, GrpcStatus> {
        if self.member.config.requires_auth {
            return Err(GrpcStatus::AUTH_REQUIRED);
        }
        let header = self
            .change(metadata, RecordKind::AuthDisable, &request)
            .await?;
        Ok(AuthDisableResponse { header })
    }

    pub(super) async fn auth_status(
        &self,
        metadata: &Metadata,
        _: AuthStatusRequest,
    ) -> Result<AuthStatusResponse, GrpcStatus> {
        // Unlike the other queries, a cluster responds to this one in every role.
        let caller = self.member.caller(metadata).await?;
        self.member.consensus.read_barrier().await?;
        let auth = self.member.reader.auth();
        auth.permit_admin(caller.view().user)?;
        Ok(AuthStatusResponse {
            header: Some(self.member.header()),
            enabled: auth.enabled(),
            auth_revision: auth.revision(),
        })
    }

    /// Gives a token to a client that knows the user's password. The password is compared before
    /// the login goes through the log. If users have changed by the time the login is applied, this
    /// compares again.
    pub(super) async fn authenticate(
        &self,
        metadata: &Metadata,
        request: AuthenticateRequest,
    ) -> Result<AuthenticateResponse, GrpcStatus> {
        let LocalMember {
            reader,
            consensus,
            passwords,
            tokens,
            ..
        } = &*self.member;
        consensus.read_barrier().await?;
        self.member.require_users_of_source(metadata)?;
        loop {
            let users = reader.auth();
            let failed = |cause| audit::failed_login(metadata, &request.name, cause);
            let hash = users.password_hash(&request.name);
            let hash = hash.inspect_err(|refusal| match refusal {
                Refusal::AuthFailed => failed("there is no such user"),
                Refusal::NoPasswordUser => failed("the user has no password"),
                _ => {}
            })?;
            let compared = passwords.verify(request.password.clone(), hash.to_vec());
            if !compared.await.map_err(password_status)? {
                failed("the password is wrong");
                return Err(Refusal::AuthFailed.into());
            }
            let login = Authenticate {
                name: request.name.clone(),
                simple_token: tokens.draw(),
            };
            let payload = login.encode_to_vec().into();
            // A login has no caller yet.
            let applied =
                self.member
                    .propose_for(&Caller::Anonymous, RecordKind::Authenticate, payload);
            let mut response = match applied.await? {
                Reply::Authenticate(response) => response,
                other => return Err(GrpcStatus::mismatched(&other)),
            };
            if users.revision() == reader.auth().revision() {
                let token = tokens.issue(&request.name, &users, response.token);
                response.token = token.map_err(token_status)?;
                self.member.headers.complete(&mut response.header);
                return Ok(response);
            }
            tracing::info!("users changed during a login; comparing the password again");
        }
    }

    pub(super) async fn user_add(
        &self,
        metadata: &Metadata,
        mut request: AuthUserAddRequest,
    ) -> Result<AuthUserAddResponse, GrpcStatus> {
        let caller = self.member.require_root(metadata).await?;
        let password = std::mem::take(&mut request.password);
        if !request.options.is_some_and(|options| options.no_password) {
            request.hashed_password = self.hash(password).await?;
        }
        let header = self
            .propose(metadata, &caller, RecordKind::UserAdd, &request)
            .await?;
        Ok(AuthUserAddResponse { header })
    }

    pub(super) async fn user_get(
        &self,
        metadata: &Metadata,
        request: AuthUserGetRequest,
    ) -> Result<AuthUserGetResponse, GrpcStatus> {
        let name = &request.name;
        let roles =
            |auth: &state::Auth, caller: state::Caller<'_>| auth.roles_of(caller.user, name);
        let (header, roles) = self.query(metadata, roles).await?;
        Ok(AuthUserGetResponse { header, roles })
    }

    pub(super) async fn user_list(
        &self,
        metadata: &Metadata,
        _: AuthUserListRequest,
    ) -> Result<AuthUserListResponse, GrpcStatus> {
        let list = |auth: &state::Auth, caller: state::Caller<'_>| auth.list_users(caller.user);
        let (header, users) = self.query(metadata, list).await?;
        Ok(AuthUserListResponse { header, users })
    }

    pub(super) async fn user_delete(
        &self,
        metadata: &Metadata,
        request: AuthUserDeleteRequest,
    ) -> Result<AuthUserDeleteResponse, GrpcStatus> {
        let caller = self.member.caller(metadata).await?;
        // The call can be cancelled for as long as it waits for a leader.
        self.member.consensus.read_barrier().await?;
        let (service, metadata) = (self.clone(), metadata.clone());
        to_the_end(async move {
            service.member.revoke_user(&caller, &request.name).await?;
            let header = service
                .propose(&metadata, &caller, RecordKind::UserDelete, &request)
                .await?;
            Ok(AuthUserDeleteResponse { header })
        })
        .await
    }

    pub(super) async fn user_change_password(
        &self,
        metadata: &Metadata,
        mut request: AuthUserChangePasswordRequest,
    ) -> Result<AuthUserChangePasswordResponse, GrpcStatus> {
        let caller = self.member.require_root(metadata).await?;
        // etcd reports success for a user without a password, and drops the new one.
        self.member.primary_read_barrier().await?;
        if self.member.reader.auth().is_without_password(&request.name) {
            return Err(GrpcStatus::PASSWORDLESS_USER);
        }
        let password = std::mem::take(&mut request.password);
        if !password.is_empty() {
            request.hashed_password = self.hash(password).await?;
        }
        let kind = RecordKind::UserChangePassword;
        let header = self.propose(metadata, &caller, kind, &request).await?;
        Ok(AuthUserChangePasswordResponse { header })
    }

    pub(super) async fn user_grant_role(
        &self,
        metadata: &Metadata,
        request: AuthUserGrantRoleRequest,
    ) -> Result<AuthUserGrantRoleResponse, GrpcStatus> {
        let header = self
            .change(metadata, RecordKind::UserGrantRole, &request)
            .await?;
        Ok(AuthUserGrantRoleResponse { header })
    }

    pub(super) async fn user_revoke_role(
        &self,
        metadata: &Metadata,
        request: AuthUserRevokeRoleRequest,
    ) -> Result<AuthUserRevokeRoleResponse, GrpcStatus> {
        let header = self
            .change(metadata, RecordKind::UserRevokeRole, &request)
            .await?;
        Ok(AuthUserRevokeRoleResponse { header })
    }

    pub(super) async fn role_add(
        &self,
        metadata: &Metadata,
        request: AuthRoleAddRequest,
    ) -> Result<AuthRoleAddResponse, GrpcStatus> {
        let header = self.change(metadata, RecordKind::RoleAdd, &request).await?;
        Ok(AuthRoleAddResponse { header })
    }

    pub(super) async fn role_get(
        &self,
        metadata: &Metadata,
        request: AuthRoleGetRequest,
    ) -> Result<AuthRoleGetResponse, GrpcStatus> {
        let role = &request.role;
        let permissions =
            |auth: &state::Auth, caller: state::Caller<'_>| auth.permissions_of(caller.user, role);
        let (header, perm) = self.query(metadata, permissions).await?;
        Ok(AuthRoleGetResponse { header, perm })
    }

    pub(super) async fn role_list(
        &self,
        metadata: &Metadata,
        _: AuthRoleListRequest,
    ) -> Result<AuthRoleListResponse, GrpcStatus> {
        let list = |auth: &state::Auth, caller: state::Caller<'_>| auth.list_roles(caller.user);
        let (header, roles) = self.query(metadata, list).await?;
        Ok(AuthRoleListResponse { header, roles })
    }

    pub(super) async fn role_delete(
        &self,
        metadata: &Metadata,
        request: AuthRoleDeleteRequest,
    ) -> Result<AuthRoleDeleteResponse, GrpcStatus> {
        let header = self
            .change(metadata, RecordKind::RoleDelete, &request)
            .await?;
        Ok(AuthRoleDeleteResponse { header })
    }

    pub(super) async fn role_grant_permission(
        &self,
        metadata: &Metadata,
        request: AuthRoleGrantPermissionRequest,
    ) -> Result<AuthRoleGrantPermissionResponse, GrpcStatus> {
        let header = self
            .change(metadata, RecordKind::RoleGrantPermission, &request)
            .await?;
        Ok(AuthRoleGrantPermissionResponse { header })
    }

    pub(super) async fn role_revoke_permission(
        &self,
        metadata: &Metadata,
        request: AuthRoleRevokePermissionRequest,
    ) -> Result<AuthRoleRevokePermissionResponse, GrpcStatus> {
        let header = self
            .change(metadata, RecordKind::RoleRevokePermission, &request)
            .await?;
        Ok(AuthRoleRevokePermissionResponse { header })
    }

    /// Proposes a change for the caller. Returns the header of the response.
    async fn change(
        &self,
        metadata: &Metadata,
        kind: RecordKind,
        request: &impl Message,
    ) -> Result<Option<ResponseHeader>, GrpcStatus> {
        let caller = self.member.caller(metadata).await?;
        self.propose(metadata, &caller, kind, request).await
    }

    async fn propose(
        &self,
        metadata: &Metadata,
        caller: &Caller,
        kind: RecordKind,
        request: &impl Message,
    ) -> Result<Option<ResponseHeader>, GrpcStatus> {
        let payload = Bytes::from(request.encode_to_vec());
        let audited = audit::Change::of_auth(metadata, kind, payload.clone());
        let outcome = self.member.propose_for(caller, kind, payload).await;
        let outcome = outcome.map_err(GrpcStatus::from);
        audited.end(&outcome);
        match outcome? {
            Reply::Done { revision } => Ok(Some(self.member.headers.at(revision))),
            other => Err(GrpcStatus::mismatched(&other)),
        }
    }

    /// Reads the current users and roles for the caller. Returns the header of the response and the
    /// result.
    async fn query<A>(
        &self,
        metadata: &Metadata,
        read: impl FnOnce(&state::Auth, state::Caller<'_>) -> Result<A, Refusal>,
    ) -> Result<(Option<ResponseHeader>, A), GrpcStatus> {
        let caller = self.member.caller(metadata).await?;
        self.member.primary_read_barrier().await?;
        let response = read(&self.member.reader.auth(), caller.view())?;
        Ok((Some(self.member.header()), response))
    }

    /// Hashes a password and encodes the hash for a log record. Hashing is expensive, so callers
    /// check permissions first.
    async fn hash(&self, password: String) -> Result<String, GrpcStatus> {
        let hash = self.member.passwords.hash(password).await;
        Ok(STANDARD.encode(hash.map_err(password_status)?))
    }
}

fn password_status(error: PasswordError) -> GrpcStatus {
    match error {
        PasswordError::TooLong => GrpcStatus::PASSWORD_TOO_LONG,
        PasswordError::Busy => Refusal::TooManyRequests.into(),
    }
}

fn token_status(error: NoToken) -> GrpcStatus {
    match error {
        NoToken::VerifyOnly => GrpcStatus::VERIFY_ONLY,
        NoToken::NoTokens => Refusal::AuthFailed.into(),
    }
}
