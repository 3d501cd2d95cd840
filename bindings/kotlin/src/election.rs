//! Observers and long-running candidates of elections.

use keystead_facade::{LeaderObserver, Reservation, Result, RetryPolicy, campaign_failure};

use crate::arguments::Arguments;
use crate::method::Method;
use crate::named;

pub(crate) fn method(method: &str, args: &mut Arguments<'_>) -> Result<Option<Method>> {
    Ok(Some(match method {
        "Election.observe" => Method::now(named::election(args)?.observe()),
        "Election.next" => {
            let next = args.object::<LeaderObserver>()?.next(args.limit()?);
            next.try_map(Reservation::first).into()
        }
        "Election.pauseAfter" => {
            let policy = RetryPolicy {
                has_own_session: args.flag()?,
                retry_refusals: args.flag()?,
            };
            let failure = args.optional(|args| Ok(campaign_failure(args.int()?, args.flag()?)))?;
            Method::now(policy.pause_after(failure))
        }
        _ => return Ok(None),
    }))
}
