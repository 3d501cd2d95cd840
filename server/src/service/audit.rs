//! Logs changes of users, roles and members, disconnections and failed logins, each with the
//! caller's name. The member that got the call writes the line. No line has a password or its hash.

use bytes::Bytes;
use keystead_proto::etcdserverpb::{
    AuthRoleAddRequest, AuthRoleDeleteRequest, AuthRoleGrantPermissionRequest,
    AuthRoleRevokePermissionRequest, AuthUserAddRequest, AuthUserChangePasswordRequest,
    AuthUserDeleteRequest, AuthUserGrantRoleRequest, AuthUserRevokeRoleRequest,
};
use keystead_proto::internal::RecordKind;
use keystead_proto::top::DisconnectRequest;
use keystead_raft::MemberChange;
use prost::{DecodeError, Message as _};

use crate::error::{Code, GrpcStatus};
use crate::log_text::shorten;
use crate::net::grpc::Metadata;

/// A change that has been asked for. If it is dropped before [`Change::end`], the client has
/// stopped waiting.
pub(super) struct Change<'a> {
    metadata: &'a Metadata,
    /// In the words of the command line. None once the outcome is known.
    text: Option<String>,
}

impl<'a> Change<'a> {
    /// A change of users or roles, from its log record.
    pub(super) fn of_auth(metadata: &'a Metadata, kind: RecordKind, payload: Bytes) -> Self {
        let text = describe_auth(kind, payload).ok();
        Self { metadata, text }
    }

    pub(super) fn of_members(metadata: &'a Metadata, change: &MemberChange) -> Self {
        let text = Some(match change {
            MemberChange::Add(member) => {
                let learner = if member.is_learner { " --learner" } else { "" };
                let urls = member.peer_urls.join(",");
                format!("member add {:x} --peer-urls {urls}{learner}", member.id)
            }
            MemberChange::Remove(id) => format!("member remove {id:x}"),
            MemberChange::Update { id, peer_urls } => {
                format!("member update {id:x} --peer-urls {}", peer_urls.join(","))
            }
            MemberChange::Promote(id) => format!("member promote {id:x}"),
        });
        Self { metadata, text }
    }

    /// Logs the change, unless it was surely refused.
    pub(super) fn end<T>(mut self, outcome: &Result<T, GrpcStatus>) {
        match outcome.as_ref().map_err(|status| status.code) {
            Ok(_) => self.log("made an administrative change"),
            // Dropping it logs that the outcome is unknown.
            Err(Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled | Code::Unknown) => {}
            Err(_) => self.text = None,
        }
    }

    fn log(&mut self, message: &str) {
        if let Some(text) = self.text.take() {
            let (user, remote) = (self.metadata.user(), remote(self.metadata));
            tracing::info!(change = shorten(&text), user, remote, "{message}");
        }
    }
}

impl Drop for Change<'_> {
    fn drop(&mut self) {
        self.log("may have made an administrative change");
    }
}

pub(super) fn disconnection(metadata: &Metadata, request: &DisconnectRequest, connections: u64) {
    let selection = match &request.row {
        Some(row) => format!(
            "exactly host {:?} port {} user {:?} program {:?}",
            row.host, row.port, row.user, row.program
        ),
        None => format!(
            "host {:?} port {} user {:?} program {:?}",
            request.host, request.port, request.user, request.program
        ),
    };
    tracing::info!(
        selection = shorten(&selection),
        connections,
        user = metadata.user(),
        remote = remote(metadata),
        "disconnected clients"
    );
}

/// Logs a wrong name or password, with etcd's text.
pub(super) fn failed_login(metadata: &Metadata, user: &str, cause: &str) {
    tracing::warn!(
        user = shorten(user),
        remote = remote(metadata),
        error = cause,
        "invalid authentication was requested"
    );
}

fn remote(metadata: &Metadata) -> Option<String> {
    metadata.address.map(|address| address.to_string())
}

fn describe_auth(kind: RecordKind, payload: Bytes) -> Result<String, DecodeError> {
    let range =
        |key: &[u8], end: &[u8]| format!("\"{}\" \"{}\"", key.escape_ascii(), end.escape_ascii());
    Ok(match kind {
        RecordKind::AuthEnable => "auth enable".to_owned(),
        RecordKind::AuthDisable => "auth disable".to_owned(),
        RecordKind::UserAdd => format!("user add {:?}", AuthUserAddRequest::decode(payload)?.name),
        RecordKind::UserDelete => {
            let request = AuthUserDeleteRequest::decode(payload)?;
            format!("user delete {:?}", request.name)
        }
        RecordKind::UserChangePassword => {
            let request = AuthUserChangePasswordRequest::decode(payload)?;
            format!("user passwd {:?}", request.name)
        }
        RecordKind::UserGrantRole => {
            let request = AuthUserGrantRoleRequest::decode(payload)?;
            format!("user grant-role {:?} {:?}", request.user, request.role)
        }
        RecordKind::UserRevokeRole => {
            let request = AuthUserRevokeRoleRequest::decode(payload)?;
            format!("user revoke-role {:?} {:?}", request.name, request.role)
        }
        RecordKind::RoleAdd => format!("role add {:?}", AuthRoleAddRequest::decode(payload)?.name),
        RecordKind::RoleDelete => {
            let request = AuthRoleDeleteRequest::decode(payload)?;
            format!("role delete {:?}", request.role)
        }
        RecordKind::RoleGrantPermission => {
            let request = AuthRoleGrantPermissionRequest::decode(payload)?;
            let granted = request.perm.unwrap_or_default();
            let access = granted.perm_type().as_str_name().to_lowercase();
            let keys = range(&granted.key, &granted.range_end);
            format!("role grant-permission {:?} {access} {keys}", request.name)
        }
        RecordKind::RoleRevokePermission => {
            let request = AuthRoleRevokePermissionRequest::decode(payload)?;
            let keys = range(&request.key, &request.range_end);
            format!("role revoke-permission {:?} {keys}", request.role)
        }
        other => other.as_str_name().to_lowercase(),
    })
}
