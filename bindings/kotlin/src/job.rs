//! Jobs that run once in a period.

use keystead_facade::{Client, JobRun, Result, Tick, arguments};

use crate::arguments::Arguments;
use crate::method::Method;

pub(crate) fn method(method: &str, args: &mut Arguments<'_>) -> Result<Option<Method>> {
    Ok(Some(match method {
        "Job.start" => {
            let client: Client = args.object()?;
            let (name, every) = (args.name()?, arguments::period(args.duration()?)?);
            let (retry, tick) = (args.flag()?, args.optional(tick)?);
            client.start_job(name, every, retry, tick).into()
        }
        "JobRun.state" => Method::now(args.object::<JobRun>()?.state()),
        "JobRun.close" => {
            args.object::<JobRun>()?.close();
            Method::done()
        }
        _ => return Ok(None),
    }))
}

fn tick(args: &mut Arguments<'_>) -> Result<Tick> {
    let scheduled_ms = args.optional(Arguments::long)?;
    let fired_ms = args.optional(Arguments::long)?;
    Ok(arguments::tick(scheduled_ms, fired_ms, args.duration()?)?)
}
