//! Service discovery. Metadata crosses as JSON text.

use keystead_facade::words::Word as _;
use keystead_facade::{
    Client, Endpoint, Error, Loss, Pick, Register, Registration, RegistrationState, Resolver,
    Result, arguments,
};

use crate::arguments::Arguments;
use crate::method::Method;
use crate::reply::{Answer, Reply};

impl Answer for Registration {
    fn write(&self, reply: &mut Reply<'_>) {
        reply.object(self.clone());
        reply.bytes(self.key());
    }
}

impl Answer for Resolver {
    fn write(&self, reply: &mut Reply<'_>) {
        reply.object(self.clone());
    }
}

pub(crate) fn method(method: &str, args: &mut Arguments<'_>) -> Result<Option<Method>> {
    match method {
        "Registry.register" => {
            let client: Client = args.object()?;
            let register = Register::new(args.name()?, endpoint(args)?);
            let ttl = arguments::ttl(args.duration()?)?;
            Ok(Some(client.register(Register { ttl, ..register }).into()))
        }
        "Registry.resolve" => {
            let client: Client = args.object()?;
            Ok(Some(client.resolve(args.name()?).into()))
        }
        "Registry.state" | "Registry.changed" | "Registry.withdraw" => {
            registration_method(method, args)
        }
        _ => resolver_method(method, args),
    }
}

fn registration_method(method: &str, args: &mut Arguments<'_>) -> Result<Option<Method>> {
    let registration: Registration = args.object()?;
    Ok(Some(match method {
        "Registry.state" => Method::now(registration.state()),
        "Registry.changed" => registration.changed(seen(args)?).into(),
        _ => registration.withdraw().into(),
    }))
}

fn resolver_method(method: &str, args: &mut Arguments<'_>) -> Result<Option<Method>> {
    let resolver: Resolver = args.object()?;
    Ok(Some(match method {
        "Registry.endpoints" => Method::now(resolver.endpoints()?),
        "Registry.pick" => {
            let pick = match args.flag()? {
                true => Pick::Random,
                false => Pick::RoundRobin,
            };
            Method::now(resolver.pick(pick)?)
        }
        "Registry.endpointsChanged" => resolver.changed(args.list(endpoint)?).into(),
        "Registry.sync" => resolver.sync().into(),
        "Registry.close" => {
            resolver.close();
            Method::done()
        }
        _ => return Ok(None),
    }))
}

fn endpoint(args: &mut Arguments<'_>) -> Result<Endpoint> {
    Ok(arguments::endpoint(args.text()?, args.word()?)?)
}

/// The state that the program has seen, as `records.rs` writes it.
fn seen(args: &mut Arguments<'_>) -> Result<RegistrationState> {
    let loss = |args: &mut Arguments<'_>| Ok(Loss::from_word(args.word()?)?);
    match args.word()? {
        "registered" => Ok(RegistrationState::Registered {
            revision: args.long()?,
            after: args.optional(loss)?,
        }),
        "lost" => Ok(RegistrationState::Lost(loss(args)?)),
        other => Err(Error::invalid(format!("a registration is never {other}"))),
    }
}
