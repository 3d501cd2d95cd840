//! Software transactional memory: the runs of a function that is written in Kotlin.

use keystead_facade::{Client, Put, Result, StmRun};

use crate::arguments::Arguments;
use crate::method::Method;

pub(crate) fn method(method: &str, args: &mut Arguments<'_>) -> Result<Option<Method>> {
    if method == "Stm.new" {
        let client: Client = args.object()?;
        return Ok(Some(Method::now(client.stm(args.variant()?))));
    }
    let run: StmRun = args.object()?;
    Ok(Some(match method {
        "StmRun.put" => {
            let put = Put::new(args.one_key()?, args.bytes()?);
            let lease = args.optional(Arguments::natural)?.unwrap_or_default();
            run.put(Put { lease, ..put })?;
            Method::done()
        }
        "StmRun.isOutdated" => Method::now(run.is_outdated()),
        "StmRun.delete" => {
            run.delete(args.one_key()?)?;
            Method::done()
        }
        _ => return Ok(None),
    }))
}
