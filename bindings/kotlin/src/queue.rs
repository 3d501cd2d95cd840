//! The items of queues.

use keystead_facade::{Delivery, Result, arguments};

use crate::arguments::Arguments;
use crate::method::Method;
use crate::named;
use crate::reply::{Output, Reply};

/// Closing the handle before `Queue.accept` returns the item to its queue.
impl Output for Delivery {
    fn write(&self, reply: &mut Reply<'_>) {
        reply.object(self.clone());
        reply.bytes(self.item());
    }
}

pub(crate) fn method(method: &str, args: &mut Arguments<'_>) -> Result<Option<Method>> {
    Ok(Some(match method {
        "Queue.claim" => {
            let (client, name, (session, ttl)) = named::owned(args)?;
            let attempts = args.optional(|args| Ok(arguments::attempts(args.long()?)?))?;
            let queue = client
                .queue(name)
                .with_attempts(attempts, args.optional(Arguments::name)?);
            queue.claim(session, ttl, args.limit()?).into()
        }
        "Queue.accept" => {
            args.object::<Delivery>()?.accept();
            Method::done()
        }
        _ => return Ok(None),
    }))
}
