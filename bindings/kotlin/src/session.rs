//! Sessions.

use keystead_facade::{Result, Session, SessionState};

use crate::arguments::Arguments;
use crate::method::Method;
use crate::reply::{Output, Reply};

impl Output for Session {
    fn write(&self, reply: &mut Reply<'_>) {
        reply.object(self.clone());
        reply.long(self.lease());
        reply.duration(self.ttl());
    }
}

pub(crate) fn method(method: &str, args: &mut Arguments<'_>) -> Result<Option<Method>> {
    let session: Session = args.object()?;
    Ok(Some(match method {
        "Session.changed" => session.changed(seen(args)?).into(),
        "Session.remaining" => Method::now(session.remaining()),
        _ => return Ok(None),
    }))
}

/// The state that the application has seen.
fn seen(args: &mut Arguments<'_>) -> Result<SessionState> {
    Ok(match args.flag()? {
        true => SessionState::Suspect,
        false => SessionState::Active,
    })
}
