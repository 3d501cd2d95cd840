//! The client: connecting, views with other options, closing.

use keystead_facade::{Client, Connect, Result, call_options, logs, runtime};

use crate::arguments::Arguments;
use crate::method::Method;
use crate::reply::{Output, Reply};

impl Output for Client {
    fn write(&self, reply: &mut Reply<'_>) {
        reply.object(self.clone());
        self.endpoints().to_vec().write(reply);
        reply.duration(self.call_options().deadline());
    }
}

pub(crate) fn method(method: &str, args: &mut Arguments<'_>) -> Result<Option<Method>> {
    if method == "Client.open" {
        return open(args).map(Some);
    }
    let client: Client = args.object()?;
    Ok(Some(match method {
        "Client.namespace" => Method::now(client.namespace(&args.bytes()?)),
        "Client.withOptions" => {
            let deadline = args.limit()?;
            let options = call_options(
                client.call_options(),
                deadline,
                args.optional(Arguments::flag)?,
            );
            Method::now(client.with_options(options?))
        }
        "Client.connectionStatus" => Method::now(client.connection_status()?),
        "Client.isClosed" => Method::now(client.is_closed()),
        _ => return Ok(None),
    }))
}

fn open(args: &mut Arguments<'_>) -> Result<Method> {
    runtime::shut_down_at_exit();
    logs::collect();
    let connect = Connect {
        endpoints: args.optional(|args| args.list(Arguments::text))?,
        from_env: args.flag()?,
        user: args.optional(Arguments::text)?,
        password: args.optional(Arguments::text)?,
        ca: args.optional(Arguments::text)?.map(Into::into),
        cert: args.optional(Arguments::text)?.map(Into::into),
        key: args.optional(Arguments::text)?.map(Into::into),
        server_name: args.optional(Arguments::text)?,
        insecure_skip_verify: args.optional(Arguments::flag)?,
        namespace: args.optional(Arguments::bytes)?,
        deadline: args.limit()?,
        requires_leader: args.optional(Arguments::flag)?,
        dial_timeout: args.limit()?,
        sync_interval: args.limit()?,
        nameservers: args.list(Arguments::text)?,
        profile: args.optional(Arguments::text)?.map(Into::into),
        spare_connection: Some(args.flag()?),
    };
    // It connects with its first call, so this does no I/O.
    let client = Client::open(connect.builder(None)?, false).wait(None, || false)?;
    Ok(Method::now(client.with_offline_start(args.flag()?)))
}
