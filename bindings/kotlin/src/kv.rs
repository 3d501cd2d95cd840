//! Reads and writes of keys.

use keystead_facade::{
    Client, Expected, Put, Range, Reservation, Result, Scan, Scanner, Sort, arguments,
};

use crate::arguments::Arguments;
use crate::method::Method;

pub(crate) fn method(method: &str, args: &mut Arguments<'_>) -> Result<Option<Method>> {
    if method == "Kv.nextPage" {
        let next = args.object::<Scanner>()?.next_batch();
        let page = next.try_map(|it| it.map(Reservation::first).transpose());
        return Ok(Some(page.into()));
    }
    let client: Client = args.object()?;
    Ok(Some(match method {
        "Kv.range" => client.range(range(args)?).into(),
        "Kv.scan" => Method::now(client.scan(scan(args)?)),
        "Kv.put" => {
            let put = put(args)?;
            match condition(args)? {
                None => client.put(put).into(),
                Some(expected) => client.put_if(put, expected).into(),
            }
        }
        "Kv.delete" => {
            let (keys, prev_kv) = (args.keys()?, args.flag()?);
            let expected = condition(args)?;
            let delete = arguments::delete(keys, prev_kv, expected.as_ref())?;
            match expected {
                None => client.delete(delete).into(),
                Some(expected) => client.delete_if(delete, expected).into(),
            }
        }
        _ => return Ok(None),
    }))
}

pub(crate) fn range(args: &mut Arguments<'_>) -> Result<Range> {
    Ok(Range {
        keys: args.keys()?,
        limit: args.natural()?,
        revision: args.natural()?,
        sort: sort(args)?,
        serializable: args.flag()?,
        keys_only: args.flag()?,
        count_only: args.flag()?,
        min_mod_revision: args.natural()?,
        max_mod_revision: args.natural()?,
        min_create_revision: args.natural()?,
        max_create_revision: args.natural()?,
    })
}

fn sort(args: &mut Arguments<'_>) -> Result<Option<Sort>> {
    let by = args.optional(Arguments::variant)?;
    Ok(arguments::sort(by, args.flag()?))
}

fn scan(args: &mut Arguments<'_>) -> Result<Scan> {
    Ok(Scan {
        keys: args.keys()?,
        revision: args.natural()?,
        page: args.natural()?,
        keys_only: args.flag()?,
        serializable: args.flag()?,
    })
}

pub(crate) fn put(args: &mut Arguments<'_>) -> Result<Put> {
    let key = args.bytes()?;
    let value = args.optional(Arguments::bytes)?;
    let lease = args.optional(Arguments::natural)?;
    let (prev_kv, ignore_lease) = (args.flag()?, args.flag()?);
    let ignore_value = value.is_none();
    Ok(arguments::put(
        key,
        value,
        lease,
        prev_kv,
        ignore_value,
        ignore_lease,
    )?)
}

fn condition(args: &mut Arguments<'_>) -> Result<Option<Expected>> {
    let revision = args.optional(Arguments::natural)?;
    let value = args.optional(Arguments::bytes)?;
    let (missing, present) = (args.flag()?, args.flag()?);
    Ok(arguments::condition(revision, value, missing, present)?)
}
