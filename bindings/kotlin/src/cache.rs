//! Caches. The application reads a copy of the keys in Kotlin; a subscription keeps it up to date.

use keystead_facade::{Cache, CacheOptions, CacheSubscription, Client, Reservation, Result};

use crate::arguments::Arguments;
use crate::method::Method;

pub(crate) fn method(method: &str, args: &mut Arguments<'_>) -> Result<Option<Method>> {
    match method {
        "Cache.open" => {
            let client: Client = args.object()?;
            let options = CacheOptions {
                most_bytes: args.size()?,
                ..CacheOptions::new(args.keys()?)
            };
            return Ok(Some(client.cache(options).into()));
        }
        "Cache.next" => {
            let subscription: CacheSubscription = args.object()?;
            let next = subscription.next_batch(args.batch_size()?, None);
            return Ok(Some(
                next.try_map(|it| it.map(Reservation::batch).transpose())
                    .into(),
            ));
        }
        "Cache.ready" => {
            let subscription: CacheSubscription = args.object()?;
            let ready = subscription.ready_batch(args.batch_size()?);
            return Ok(Some(ready.into()));
        }
        _ => {}
    }
    let cache: Cache = args.object()?;
    Ok(Some(match method {
        "Cache.lag" => Method::now(cache.lag()?),
        "Cache.error" => Method::now(cache.error()),
        "Cache.subscribe" => Method::now(cache.subscribe()?),
        "Cache.close" => {
            cache.close();
            Method::done()
        }
        _ => return Ok(None),
    }))
}
