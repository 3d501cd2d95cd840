//! Health checks. The JVM runs a check's function in a loop of its own: see `CheckRunner.kt`.

use std::sync::Arc;

use keystead_facade::mutex::Mutex;
use keystead_facade::{Check, CheckOptions, CheckRunner, Error, Result};

use crate::arguments::Arguments;
use crate::method::Method;
use crate::reply::{Output, Reply};

/// Both ends of a check that is a function.
#[derive(Clone)]
struct FunctionCheck {
    /// Until a registration takes it. The runner ends when that drops it.
    check: Arc<Mutex<Option<Check>>>,
    runner: CheckRunner,
}

impl Output for FunctionCheck {
    fn write(&self, reply: &mut Reply<'_>) {
        reply.object(self.clone());
    }
}

pub(crate) fn method(method: &str, args: &mut Arguments<'_>) -> Result<Option<Method>> {
    Ok(Some(match method {
        "Check.function" => {
            let (check, runner) = Check::function(&options(args)?)?;
            let check = Arc::new(Mutex::new(Some(check)));
            Method::now(FunctionCheck { check, runner })
        }
        "Check.next" => args.object::<FunctionCheck>()?.runner.next().into(),
        "Check.respond" => {
            let function: FunctionCheck = args.object()?;
            let reason = args.optional(Arguments::text)?;
            function.runner.respond(reason.map_or(Ok(()), Err));
            Method::done()
        }
        _ => return Ok(None),
    }))
}

/// The check of a registration: a URL with its options, or the handle that `Check.function` returned.
pub(crate) fn read(args: &mut Arguments<'_>) -> Result<Check> {
    if let Some(url) = args.optional(Arguments::str)? {
        return Ok(Check::url(url, &options(args)?)?);
    }
    let function: FunctionCheck = args.object()?;
    let check = function.check.lock().take();
    check.ok_or_else(Error::closed)
}

fn options(args: &mut Arguments<'_>) -> Result<CheckOptions> {
    Ok(CheckOptions {
        interval: args.optional(Arguments::duration)?,
        timeout: args.optional(Arguments::duration)?,
        failure_threshold: args.optional(Arguments::long)?,
        success_threshold: args.optional(Arguments::long)?,
        ca: args.optional(Arguments::text)?.map(Into::into),
        cert: args.optional(Arguments::text)?.map(Into::into),
        key: args.optional(Arguments::text)?.map(Into::into),
        server_name: args.optional(Arguments::text)?,
        insecure_skip_verify: args.flag()?,
    })
}
