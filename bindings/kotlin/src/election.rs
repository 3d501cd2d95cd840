//! Observers of elections.

use keystead_facade::{LeaderObserver, Reservation, Result};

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
        _ => return Ok(None),
    }))
}
