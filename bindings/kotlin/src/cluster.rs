//! Cluster membership.

use keystead_facade::{Client, Result};

use crate::arguments::Arguments;
use crate::method::Method;

pub(crate) fn method(method: &str, args: &mut Arguments<'_>) -> Result<Option<Method>> {
    let client: Client = args.object()?;
    Ok(Some(match method {
        "Cluster.members" => client.members(args.flag()?).into(),
        "Cluster.addMember" => client
            .add_member(args.list(Arguments::text)?, args.flag()?)
            .into(),
        "Cluster.updateMember" => {
            let id = args.member_id()?;
            client.update_member(id, args.list(Arguments::text)?).into()
        }
        _ => return Ok(None),
    }))
}
