//! Watches.

use keystead_facade::{Client, Error, OnGap, Reservation, Result, Watch, Watcher, arguments};

use crate::arguments::Arguments;
use crate::method::Method;
use crate::reply::{Answer, Reply};

impl Answer for Watcher {
    fn write(&self, reply: &mut Reply<'_>) {
        reply.object(self.clone());
    }
}

pub(crate) fn method(method: &str, args: &mut Arguments<'_>) -> Result<Option<Method>> {
    if method == "Watch.start" {
        let client: Client = args.object()?;
        return Ok(Some(client.watch(watch(args)?).into()));
    }
    let watcher: Watcher = args.object()?;
    Ok(Some(match method {
        "Watch.next" => {
            let next = watcher.next_batch(most(args)?, args.limit()?);
            next.try_map(|it| it.map(Reservation::batch).transpose())
                .into()
        }
        "Watch.lag" => Method::now(watcher.lag()),
        _ => return Ok(None),
    }))
}

/// The size of a batch.
pub(crate) fn most(args: &mut Arguments<'_>) -> Result<usize> {
    let most = usize::try_from(args.natural()?).unwrap_or(usize::MAX);
    Ok(arguments::batch_size(most)?)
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
        buffer_bytes: usize::try_from(args.natural()?).unwrap_or(usize::MAX),
        on_gap: on_gap(args)?,
    };
    Ok(arguments::watch(watch)?)
}

fn on_gap(args: &mut Arguments<'_>) -> Result<OnGap> {
    let (name, most_keys) = (args.word()?, args.natural()?);
    Ok(match name {
        "reset" => OnGap::Reset,
        "fail" => OnGap::Fail,
        "diff" => OnGap::Diff {
            most_keys: u32::try_from(most_keys).unwrap_or(u32::MAX),
        },
        other => return Err(Error::invalid(format!("a gap cannot be told as {other:?}"))),
    })
}
