//! Users, roles and permissions.

use keystead_facade::words::Word as _;
use keystead_facade::{Access, Client, Permission, Result};

use crate::arguments::Arguments;
use crate::method::Method;

pub(crate) fn method(method: &str, args: &mut Arguments<'_>) -> Result<Option<Method>> {
    let client: Client = args.object()?;
    Ok(Some(match method {
        "Auth.addUser" => client
            .add_user(args.text()?, args.optional(Arguments::text)?)
            .into(),
        "Auth.grantPermission" => {
            let role = args.text()?;
            let access = Access::from_word(args.word()?)?;
            let keys = args.keys()?;
            client
                .grant_permission(role, Permission { access, keys })
                .into()
        }
        "Auth.revokePermission" => client.revoke_permission(args.text()?, args.keys()?).into(),
        _ => return Ok(None),
    }))
}
