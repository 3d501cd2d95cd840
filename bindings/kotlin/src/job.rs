//! Scheduled jobs.

use keystead_facade::{Client, JobRun, JobSchedule, Result, StartJob, Tick, arguments};

use crate::arguments::Arguments;
use crate::method::Method;

pub(crate) fn method(method: &str, args: &mut Arguments<'_>) -> Result<Option<Method>> {
    Ok(Some(match method {
        "Job.start" => {
            let client: Client = args.object()?;
            let name = args.name()?;
            let start = StartJob {
                schedule: schedule(args)?,
                retry: args.flag()?,
                ttl: args.optional(Arguments::ttl)?,
                tick: args.optional(tick)?,
                earlier_ticks: args.list(|args| Ok(arguments::tick_time(args.long()?)?))?,
            };
            client.start_job(name, start).into()
        }
        "Job.checkSchedule" => {
            schedule(args)?;
            Method::done()
        }
        "JobRun.tick" => Method::now(args.object::<JobRun>()?.tick()),
        "JobRun.state" => Method::now(args.object::<JobRun>()?.state()),
        "JobRun.close" => {
            args.object::<JobRun>()?.close();
            Method::done()
        }
        _ => return Ok(None),
    }))
}

fn schedule(args: &mut Arguments<'_>) -> Result<JobSchedule> {
    let every = args.optional(Arguments::duration)?;
    let cron = args.optional(Arguments::str)?;
    let zone = args.optional(Arguments::str)?;
    Ok(arguments::schedule(every, cron, zone)?)
}

fn tick(args: &mut Arguments<'_>) -> Result<Tick> {
    let scheduled_ms = args.optional(Arguments::long)?;
    let fired_ms = args.optional(Arguments::long)?;
    Ok(arguments::tick(scheduled_ms, fired_ms, args.duration()?)?)
}
