//! Applies log records that change users and roles, and logins.

use std::sync::Arc;

use keystead_mvcc::Writer;
use keystead_proto::etcdserverpb::AuthenticateResponse;
use keystead_proto::internal::Authenticate;

use super::ROOT;
use super::current::CurrentAuth;
use super::policy::Auth;
use super::request::AuthRequest;
use super::{roles, users};
use crate::Refusal;
use crate::header::header;
use crate::reply::Reply;

/// A change that affects authentication tokens, for the component that stores them. It is the same
/// on every member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AuthChange {
    /// Authentication was enabled.
    Enabled,
    /// Authentication was disabled, so all tokens are invalid.
    Disabled,
    /// A user logged in and received a simple token.
    TokenAssigned {
        /// The user's name.
        user: String,
        /// The complete token: its random part, a dot, and the log position of the login in
        /// decimal.
        token: String,
    },
    /// The user was deleted or has a new password, so its simple tokens are invalid.
    TokensRevoked {
        /// The user's name.
        user: String,
    },
    /// A standby has taken other users or roles from a snapshot of its source, so any permission
    /// may have changed.
    Replaced,
}

/// Applies one request. The caller must have checked the permissions.
pub(crate) fn manage(
    writer: &mut Writer,
    current: &CurrentAuth,
    request: AuthRequest,
    changes: &mut Vec<AuthChange>,
) -> Result<Reply, Refusal> {
    let mut auth = Auth::clone(&current.load_auth());
    let token_change = change(&mut auth, writer, request)?;
    current.publish(Arc::new(auth));
    changes.extend(token_change);
    Ok(Reply::Done {
        revision: writer.revision(),
    })
}

/// Each request is checked in etcd's order before anything is written.
fn change(
    auth: &mut Auth,
    writer: &mut Writer,
    request: AuthRequest,
) -> Result<Option<AuthChange>, Refusal> {
    let mut token_change = None;
    match request {
        AuthRequest::Enable => token_change = enable(auth, writer)?,
        AuthRequest::Disable => token_change = disable(auth, writer),
        AuthRequest::UserAdd(request) => users::add(auth, writer, request)?,
        AuthRequest::UserDelete(request) => {
            users::delete(auth, writer, &request)?;
            token_change = Some(AuthChange::TokensRevoked { user: request.name });
        }
        AuthRequest::UserChangePassword(request) => {
            users::change_password(auth, writer, &request)?;
            token_change = Some(AuthChange::TokensRevoked { user: request.name });
        }
        AuthRequest::UserGrantRole(request) => users::grant_role(auth, writer, request)?,
        AuthRequest::UserRevokeRole(request) => users::revoke_role(auth, writer, &request)?,
        AuthRequest::RoleAdd(request) => roles::add(auth, writer, &request)?,
        AuthRequest::RoleDelete(request) => roles::delete(auth, writer, &request)?,
        AuthRequest::RoleGrantPermission(request) => {
            roles::grant_permission(auth, writer, request)?;
        }
        AuthRequest::RoleRevokePermission(request) => {
            roles::revoke_permission(auth, writer, &request)?;
        }
    }
    Ok(token_change)
}

/// As in etcd, enabling does not increase the revision of users and roles: no tokens exist yet.
fn enable(auth: &mut Auth, writer: &mut Writer) -> Result<Option<AuthChange>, Refusal> {
    if auth.enabled {
        return Ok(None);
    }
    let root = auth.users.get(ROOT).ok_or(Refusal::RootUserMissing)?;
    if !root.grants.root() {
        return Err(Refusal::RootRoleMissing);
    }
    auth.set_enabled(writer, true);
    Ok(Some(AuthChange::Enabled))
}

fn disable(auth: &mut Auth, writer: &mut Writer) -> Option<AuthChange> {
    if !auth.enabled {
        return None;
    }
    auth.set_enabled(writer, false);
    auth.count_change(writer);
    Some(AuthChange::Disabled)
}

/// Logs a user in, in the log entry at `position`. The server has compared the password before the
/// proposal; here only the user's existence is checked again.
pub(crate) fn log_in(
    writer: &mut Writer,
    current: &CurrentAuth,
    login: Authenticate,
    position: u64,
    changes: &mut Vec<AuthChange>,
) -> Result<Reply, Refusal> {
    let auth = current.load_auth();
    if !auth.enabled {
        return Err(Refusal::AuthNotEnabled);
    }
    let user = auth.users.get(login.name.as_str());
    if user.is_none_or(|user| user.no_password()) {
        return Err(Refusal::AuthFailed);
    }
    let mut token = login.simple_token;
    if !token.is_empty() {
        token = format!("{token}.{position}");
        changes.push(AuthChange::TokenAssigned {
            user: login.name,
            token: token.clone(),
        });
    }
    Ok(Reply::Authenticate(AuthenticateResponse {
        header: Some(header(writer.revision())),
        token,
    }))
}
