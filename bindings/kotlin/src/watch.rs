//! Watches.

use keystead_facade::{Client, Error, OnGap, Reservation, Result, Watch, Watcher, arguments};

use crate::arguments::Arguments;
use crate::method::Method;

pub(crate) fn method(method: &str, args: &mut Arguments<'_>) -> Result<Option<Method>> {
    if method == "Watch.start" {
        let mut client: Client = args.object()?;
        if args.flag()? {
            client = client.with_offline_start(true);
        }
        return Ok(Some(client.watch(watch(args)?).into()));
    }
    let watcher: Watcher = args.object()?;
    Ok(Some(match method {
        "Watch.next" => {
            let next = watcher.next_batch(args.batch_size()?, args.limit()?);
            next.try_map(|it| it.map(Reservation::batch).transpose())
                .into()
        }
        "Watch.lag" => Method::now(watcher.lag()),
        _ => return Ok(None),
    }))
}

fn watch(args: &mut Arguments<'_>) -> Result<Watch> {
    let watch = Watch {
        keys: args.keys()?,
        start_revision: args.natural()?,
        state_first: args.flag()?,
        prev_kv: args.flag()?,
        no_put: args.flag()?,
        no_delete: args.flag()?,
        progress: args.flag()?,
        buffer_bytes: args.size()?,
        on_gap: on_gap(args)?,
    };
    Ok(arguments::watch(watch)?)
}

fn on_gap(args: &mut Arguments<'_>) -> Result<OnGap> {
    let (name, max_keys) = (args.str()?, args.natural()?);
    Ok(match name {
        "reset" => OnGap::Reset,
        "fail" => OnGap::Fail,
        "diff" => OnGap::diff(u32::try_from(max_keys).unwrap_or(u32::MAX)),
        other => {
            return Err(Error::invalid(format!(
                "{other:?} is not a value of on_gap"
            )));
        }
    })
}
