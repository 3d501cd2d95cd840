//! Servers for tests. Their methods block, so a program calls them where it may block.

use std::sync::Arc;

use keystead_facade::{Result, Server, ServerOptions};

use crate::arguments::Arguments;
use crate::method::Method;
use crate::reply::{Output, Reply};

impl Output for Arc<Server> {
    fn write(&self, reply: &mut Reply<'_>) {
        reply.object(self.clone());
    }
}

pub(crate) fn method(method: &str, args: &mut Arguments<'_>) -> Result<Option<Method>> {
    if method == "Server.new" {
        let options = ServerOptions {
            directory: args.optional(Arguments::text)?.map(Into::into),
            binary: args.optional(Arguments::text)?.map(Into::into),
            arguments: args.list(Arguments::text)?,
            environment: args.list(|args| Ok((args.text()?, args.text()?)))?,
            start_timeout: args.duration()?,
            ..ServerOptions::default()
        };
        return Ok(Some(Method::now(Arc::new(Server::new(options)))));
    }
    let server: Arc<Server> = args.object()?;
    Ok(Some(match method {
        "Server.start" => {
            server.start(|| false)?;
            Method::done()
        }
        "Server.stop" => {
            server.stop();
            Method::done()
        }
        "Server.kill" => {
            server.kill();
            Method::done()
        }
        "Server.close" => {
            server.close();
            Method::done()
        }
        "Server.endpoint" => Method::now(server.endpoint()),
        "Server.directory" => {
            let directory = server.directory();
            Method::now(directory.map(|path| path.to_string_lossy().into_owned()))
        }
        "Server.pid" => Method::now(server.pid()),
        "Server.log" => Method::now(server.log()),
        _ => return Ok(None),
    }))
}
