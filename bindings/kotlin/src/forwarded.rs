//! The methods that only forward their arguments. `bindings/generate` writes this file from `bindings/api.toml`.

use keystead_facade::{Client, Result};

use crate::arguments::Arguments;
use crate::method::Method;

pub(crate) fn method(method: &str, args: &mut Arguments<'_>) -> Result<Option<Method>> {
    Ok(Some(match method {
        "Client.leases" => args.object::<Client>()?.leases().into(),
        "Client.locks" => args.object::<Client>()?.locks(args.bytes()?).into(),
        "Client.jobs" => args.object::<Client>()?.jobs(args.bytes()?).into(),
        "Client.syncEndpoints" => args.object::<Client>()?.sync_endpoints().into(),
        "Lease.keepAlive" => args
            .object::<Client>()?
            .keep_alive_once(args.natural()?)
            .into(),
        "Lease.revoke" => args.object::<Client>()?.revoke(args.natural()?).into(),
        "Maintenance.status" => args.object::<Client>()?.status().into(),
        "Maintenance.defragment" => args.object::<Client>()?.defragment().into(),
        "Maintenance.hash" => args.object::<Client>()?.hash(args.natural()?).into(),
        "Maintenance.alarms" => args.object::<Client>()?.alarms().into(),
        "Maintenance.moveLeader" => args
            .object::<Client>()?
            .move_leader(args.member_id()?)
            .into(),
        "Cluster.removeMember" => args
            .object::<Client>()?
            .remove_member(args.member_id()?)
            .into(),
        "Cluster.promoteMember" => args
            .object::<Client>()?
            .promote_member(args.member_id()?)
            .into(),
        "Auth.enable" => args.object::<Client>()?.enable_auth().into(),
        "Auth.disable" => args.object::<Client>()?.disable_auth().into(),
        "Auth.status" => args.object::<Client>()?.auth_status().into(),
        "Auth.deleteUser" => args.object::<Client>()?.delete_user(args.text()?).into(),
        "Auth.user" => args.object::<Client>()?.user(args.text()?).into(),
        "Auth.users" => args.object::<Client>()?.users().into(),
        "Auth.changePassword" => args
            .object::<Client>()?
            .change_password(args.text()?, args.text()?)
            .into(),
        "Auth.grantRole" => args
            .object::<Client>()?
            .grant_role(args.text()?, args.text()?)
            .into(),
        "Auth.revokeRole" => args
            .object::<Client>()?
            .revoke_role(args.text()?, args.text()?)
            .into(),
        "Auth.addRole" => args.object::<Client>()?.add_role(args.text()?).into(),
        "Auth.deleteRole" => args.object::<Client>()?.delete_role(args.text()?).into(),
        "Auth.role" => args.object::<Client>()?.role(args.text()?).into(),
        "Auth.roles" => args.object::<Client>()?.roles().into(),
        _ => return Ok(None),
    }))
}
