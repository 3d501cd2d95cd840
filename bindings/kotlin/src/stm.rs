//! Software transactional memory: the runs of a function that is written in Kotlin.

use keystead_facade::words::Word as _;
use keystead_facade::{Client, Isolation, Put, Result, Stm, StmRun};

use crate::arguments::Arguments;
use crate::method::Method;
use crate::reply::{Answer, Reply};

impl Answer for Stm {
    fn write(&self, reply: &mut Reply<'_>) {
        reply.object(self.clone());
    }
}

impl Answer for StmRun {
    fn write(&self, reply: &mut Reply<'_>) {
        reply.object(self.clone());
    }
}

pub(crate) fn method(method: &str, args: &mut Arguments<'_>) -> Result<Option<Method>> {
    match method {
        "Stm.new" => {
            let client: Client = args.object()?;
            let isolation = Isolation::from_word(args.word()?)?;
            return Ok(Some(Method::now(client.stm(isolation))));
        }
        "Stm.begin" => return Ok(Some(args.object::<Stm>()?.begin().into())),
        _ => {}
    }
    let run: StmRun = args.object()?;
    Ok(Some(match method {
        "Stm.get" => run.get(args.one_key()?).into(),
        "Stm.range" => run.range(args.keys()?).into(),
        "Stm.put" => {
            let put = Put::new(args.one_key()?, args.bytes()?);
            let lease = args.optional(Arguments::natural)?.unwrap_or_default();
            run.put(Put { lease, ..put })?;
            Method::done()
        }
        "Stm.delete" => {
            run.delete(args.one_key()?)?;
            Method::done()
        }
        "Stm.commit" => run.commit().into(),
        _ => return Ok(None),
    }))
}
