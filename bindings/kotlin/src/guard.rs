//! The guard of a held lock or leadership.

use keystead_facade::{Guard, Result};

use crate::arguments::Arguments;
use crate::kv::put;
use crate::method::Method;
use crate::reply::{Output, Reply};
use crate::txn::txn;

impl Output for Guard {
    fn write(&self, reply: &mut Reply<'_>) {
        reply.object(self.clone());
        reply.long(self.fencing_token());
        reply.bytes(self.key());
        reply.long(self.lease());
    }
}

pub(crate) fn method(method: &str, args: &mut Arguments<'_>) -> Result<Option<Method>> {
    let guard: Guard = args.object()?;
    Ok(Some(match method {
        "Guard.state" => Method::now(guard.state()),
        "Guard.item" => Method::now(guard.item()?),
        "Guard.itemId" => Method::now(guard.item_id()?),
        "Guard.deliveries" => Method::now(guard.deliveries()?),
        "Guard.setDelivered" => {
            guard.set_delivered(args.flag()?);
            Method::done()
        }
        "Guard.check" => {
            guard.check()?;
            Method::done()
        }
        "Guard.put" => guard.put(put(args)?).into(),
        "Guard.txn" => guard.txn(txn(args)?).into(),
        _ => return Ok(None),
    }))
}
