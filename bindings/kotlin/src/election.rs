//! Elections. `lock.rs` has the methods of a leadership.

use keystead_facade::{Client, Election, LeaderObserver, Reservation, Result};

use crate::arguments::Arguments;
use crate::lock::owner;
use crate::method::Method;
use crate::reply::{Answer, Reply};

impl Answer for LeaderObserver {
    fn write(&self, reply: &mut Reply<'_>) {
        reply.object(self.clone());
    }
}

fn election(args: &mut Arguments<'_>) -> Result<Election> {
    let (client, name): (Client, _) = (args.object()?, args.name()?);
    let (session, ttl) = owner(args)?;
    Ok(client.election(name, session, ttl))
}

pub(crate) fn method(method: &str, args: &mut Arguments<'_>) -> Result<Option<Method>> {
    if method == "Election.next" {
        let observer: LeaderObserver = args.object()?;
        let next = observer.next(args.limit()?);
        return Ok(Some(next.try_map(Reservation::first).into()));
    }
    let election = election(args)?;
    Ok(Some(match method {
        "Election.campaign" => election.campaign(args.bytes()?, args.limit()?).into(),
        "Election.leader" => election.leader().into(),
        "Election.observe" => Method::now(election.observe()),
        _ => return Ok(None),
    }))
}
