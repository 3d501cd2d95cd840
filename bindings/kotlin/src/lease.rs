//! Leases that the client does not keep alive by itself.

use keystead_facade::{Client, Result, arguments};

use crate::arguments::Arguments;
use crate::method::Method;

pub(crate) fn method(method: &str, args: &mut Arguments<'_>) -> Result<Option<Method>> {
    let client: Client = args.object()?;
    Ok(Some(match method {
        "Lease.grant" => client.grant(arguments::ttl(args.duration()?)?).into(),
        "Lease.timeToLive" => client.time_to_live(args.natural()?, args.flag()?).into(),
        _ => return Ok(None),
    }))
}
