//! What the tests with authentication share: short constructors for its requests, and two users to
//! begin with.

use keystead_proto::authpb::Permission;
use keystead_proto::authpb::permission::Type;
use keystead_proto::etcdserverpb::*;
use keystead_tests::{Session, Unary};
use tonic::Status;

use super::requests::{FROM_KEY, put};

/// A low bcrypt cost makes the tests fast; they do not test password hashing.
pub(super) const CHEAP: [&str; 2] = ["--bcrypt-cost", "4"];

pub(crate) fn user_add(name: &str, password: &str) -> AuthUserAddRequest {
    AuthUserAddRequest {
        name: name.to_owned(),
        password: password.to_owned(),
        ..Default::default()
    }
}

pub(super) fn user_grant(user: &str, role: &str) -> AuthUserGrantRoleRequest {
    AuthUserGrantRoleRequest {
        user: user.to_owned(),
        role: role.to_owned(),
    }
}

pub(super) fn user_revoke(name: &str, role: &str) -> AuthUserRevokeRoleRequest {
    AuthUserRevokeRoleRequest {
        name: name.to_owned(),
        role: role.to_owned(),
    }
}

pub(super) fn user_get(name: &str) -> AuthUserGetRequest {
    let name = name.to_owned();
    AuthUserGetRequest { name }
}

pub(crate) fn user_delete(name: &str) -> AuthUserDeleteRequest {
    let name = name.to_owned();
    AuthUserDeleteRequest { name }
}

pub(super) fn change_password(name: &str, password: &str) -> AuthUserChangePasswordRequest {
    AuthUserChangePasswordRequest {
        name: name.to_owned(),
        password: password.to_owned(),
        ..Default::default()
    }
}

pub(super) fn role_add(name: &str) -> AuthRoleAddRequest {
    let name = name.to_owned();
    AuthRoleAddRequest { name }
}

pub(super) fn role_get(role: &str) -> AuthRoleGetRequest {
    let role = role.to_owned();
    AuthRoleGetRequest { role }
}

pub(super) fn role_delete(role: &str) -> AuthRoleDeleteRequest {
    let role = role.to_owned();
    AuthRoleDeleteRequest { role }
}

pub(super) fn permit(
    role: &str,
    kind: Type,
    key: &str,
    range_end: &str,
) -> AuthRoleGrantPermissionRequest {
    AuthRoleGrantPermissionRequest {
        name: role.to_owned(),
        perm: Some(Permission {
            perm_type: kind.into(),
            key: key.to_owned().into(),
            range_end: range_end.to_owned().into(),
        }),
    }
}

pub(super) fn forbid(role: &str, key: &str, range_end: &str) -> AuthRoleRevokePermissionRequest {
    AuthRoleRevokePermissionRequest {
        role: role.to_owned(),
        key: key.to_owned().into(),
        range_end: range_end.to_owned().into(),
    }
}

pub(super) fn login(name: &str, password: &str) -> AuthenticateRequest {
    AuthenticateRequest {
        name: name.to_owned(),
        password: password.to_owned(),
    }
}

/// Logs in as a user and uses the new token for later calls.
pub(super) async fn log_in(s: &mut Session, name: &str, password: &str) {
    let response = login(name, password).send(s.channel()).await;
    let token = response.map(|response| response.token);
    s.note(format!(
        "as {name}: {:?}",
        token.as_ref().map(|token| !token.is_empty())
    ));
    s.set_token(token.ok());
}

/// Creates the users root and alice and enables authentication. Alice may read and write the keys
/// from `a/` up to `c`, read below `r/`, write below `w/`, and read every key from `x` on.
pub(super) async fn enable(s: &mut Session) {
    for (name, password) in [("root", "rootpw"), ("alice", "alicepw")] {
        s.call(user_add(name, password)).await.ok();
    }
    s.call(user_grant("root", "root")).await.ok();
    s.call(role_add("clerk")).await.ok();
    for (kind, key, range_end) in [
        (Type::Readwrite, "a/", "a0"),
        (Type::Readwrite, "a0", "b"),
        (Type::Readwrite, "b", "c"),
        (Type::Read, "r/", "r0"),
        (Type::Write, "w/", "w0"),
        (Type::Read, "x", FROM_KEY),
    ] {
        s.call(permit("clerk", kind, key, range_end)).await.ok();
    }
    s.call(user_grant("alice", "clerk")).await.ok();
    for key in ["a/1", "a/2", "b/1", "r/1", "w/1", "z/1", "q/1"] {
        s.call(put(key, "v")).await.ok();
    }
    s.call(AuthEnableRequest {}).await.ok();
}

/// Records only the code of an error, because the successful responses differ between two servers.
pub(super) fn note_code<T>(s: &mut Session, call: &str, response: Result<T, Status>) {
    match response {
        Ok(_) => s.note(format!("{call}\n    => ok")),
        Err(status) => s.refusal(call, &status),
    }
}
