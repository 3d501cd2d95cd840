//! Jobs that run once in a period.

use keystead_facade::{Client, Error, JobRun, Result, Tick, arguments};

use crate::arguments::Arguments;
use crate::method::Method;
use crate::reply::{Answer, Reply};

impl Answer for JobRun {
    fn write(&self, reply: &mut Reply<'_>) {
        reply.object(self.clone());
    }
}

pub(crate) fn method(method: &str, args: &mut Arguments<'_>) -> Result<Option<Method>> {
    Ok(Some(match method {
        "Job.start" => {
            let client: Client = args.object()?;
            let (name, every) = (args.name()?, arguments::period(args.duration()?)?);
            let (retry, tick) = (args.flag()?, args.optional(tick)?);
            client.start_job(name, every, retry, tick).into()
        }
        "Job.state" => Method::now(args.object::<JobRun>()?.state()),
        "Job.lost" => args.object::<JobRun>()?.lost(None).into(),
        "Job.close" => {
            args.object::<JobRun>()?.close();
            Method::done()
        }
        "Job.finish" => {
            let run: JobRun = args.object()?;
            let exit_code = i32::try_from(args.long()?);
            let exit_code = exit_code.map_err(|error| Error::invalid(error.to_string()))?;
            run.finish(exit_code, args.bytes()?).into()
        }
        _ => return Ok(None),
    }))
}

fn tick(args: &mut Arguments<'_>) -> Result<Tick> {
    let scheduled_ms = args.optional(Arguments::long)?;
    let fired_ms = args.optional(Arguments::long)?;
    Ok(arguments::tick(scheduled_ms, fired_ms, args.duration()?)?)
}
