//! `--require-auth`: turns authentication on before the member serves its first client, and again
//! after a promotion or any other event that leaves it off.
//!
//! It proposes the records that an operator's commands would. Several members may do so at once,
//! and a start may end between two records, so each of them may have been applied already.

use keystead_proto::authpb::UserAddOptions;
use keystead_proto::etcdserverpb::{
    AuthEnableRequest, AuthRoleAddRequest, AuthUserAddRequest, AuthUserGrantRoleRequest,
};
use keystead_proto::internal::{RecordKind, Role};
use keystead_state::Refusal;
use prost::Message;

use super::ROOT;
use crate::member::local_member::LocalMember;

/// Whether the member must turn authentication on. A standby cannot: it keeps the users of its
/// source.
pub(super) fn is_due(member: &LocalMember) -> bool {
    member.config.requires_auth && !member.reader.auth_enabled() && member.role() == Role::Primary
}

/// Returns once authentication is on, if that is due.
///
/// # Errors
/// The cluster refuses the change for a reason that does not pass.
pub(crate) async fn turn_on(member: &LocalMember) -> Result<(), Refusal> {
    for (kind, payload) in steps().iter().cycle() {
        if !is_due(member) {
            break;
        }
        match member.propose(*kind, payload.clone().into()).await {
            Ok(_) | Err(Refusal::UserExists | Refusal::RoleExists) => {}
            // An earlier step was lost. The next round repeats it.
            Err(Refusal::UserNotFound | Refusal::RootUserMissing | Refusal::RootRoleMissing) => {}
            Err(
                Refusal::Timeout
                | Refusal::LeaderLost
                | Refusal::ConnectionLost
                | Refusal::NoLeader,
            ) => {
                tracing::warn!("no leader yet; authentication must be on before clients are served")
            }
            Err(refusal) if is_due(member) => return Err(refusal),
            // Another member was faster.
            Err(_) => {}
        }
    }
    Ok(())
}

fn steps() -> [(RecordKind, Vec<u8>); 4] {
    let user = AuthUserAddRequest {
        name: ROOT.into(),
        options: Some(UserAddOptions { no_password: true }),
        ..AuthUserAddRequest::default()
    };
    let role = AuthRoleAddRequest { name: ROOT.into() };
    let grant = AuthUserGrantRoleRequest {
        user: ROOT.into(),
        role: ROOT.into(),
    };
    [
        (RecordKind::UserAdd, user.encode_to_vec()),
        (RecordKind::RoleAdd, role.encode_to_vec()),
        (RecordKind::UserGrantRole, grant.encode_to_vec()),
        (RecordKind::AuthEnable, AuthEnableRequest {}.encode_to_vec()),
    ]
}
