//! Read-modify-write of one key. The new value is computed in Kotlin, between two calls.

use keystead_facade::{Change, Client, Result, Update};

use crate::arguments::Arguments;
use crate::method::Method;

pub(crate) fn method(method: &str, args: &mut Arguments<'_>) -> Result<Option<Method>> {
    if method == "Update.new" {
        let client: Client = args.object()?;
        return Ok(Some(Method::now(client.update(args.one_key()?))));
    }
    let update: Update = args.object()?;
    Ok(Some(match method {
        "Update.current" => Method::now(update.current()),
        "Update.write" => {
            let value = args.optional(Arguments::bytes)?;
            update
                .write(value.map_or(Change::Delete, Change::Put))
                .into()
        }
        _ => return Ok(None),
    }))
}
