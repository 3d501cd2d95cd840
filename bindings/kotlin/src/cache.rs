//! Caches. The program reads a copy of the keys in Kotlin; a subscription keeps it up to date.

use keystead_facade::{Cache, CacheOptions, CacheSubscription, Client, Reservation, Result};

use crate::arguments::Arguments;
use crate::method::Method;
use crate::reply::{Answer, Reply};
use crate::watch::most;

impl Answer for Cache {
    fn write(&self, reply: &mut Reply<'_>) {
        reply.object(self.clone());
    }
}

impl Answer for CacheSubscription {
    fn write(&self, reply: &mut Reply<'_>) {
        reply.object(self.clone());
    }
}

pub(crate) fn method(method: &str, args: &mut Arguments<'_>) -> Result<Option<Method>> {
    match method {
        "Cache.open" => {
            let client: Client = args.object()?;
            let options = CacheOptions {
                most_bytes: usize::try_from(args.natural()?).unwrap_or(usize::MAX),
                ..CacheOptions::new(args.keys()?)
            };
            return Ok(Some(client.cache(options).into()));
        }
        "Cache.next" => {
            let subscription: CacheSubscription = args.object()?;
            let next = subscription.next_batch(most(args)?, args.limit()?);
            return Ok(Some(
                next.try_map(|it| it.map(Reservation::batch).transpose())
                    .into(),
            ));
        }
        _ => {}
    }
    let cache: Cache = args.object()?;
    Ok(Some(match method {
        "Cache.lag" => Method::now(cache.lag()?),
        "Cache.sync" => cache.sync().into(),
        "Cache.reach" => cache.reach(args.natural()?).into(),
        "Cache.subscribe" => Method::now(cache.subscribe()?),
        "Cache.close" => {
            cache.close();
            Method::done()
        }
        _ => return Ok(None),
    }))
}
