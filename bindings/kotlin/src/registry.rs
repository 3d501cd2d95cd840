//! Service discovery. Metadata crosses as JSON text.

use keystead_facade::words::Word as _;
use keystead_facade::{
    Client, Endpoint, Error, Loss, Pick, Register, Registration, RegistrationState, Resolver,
    Result, arguments,
};

use crate::arguments::Arguments;
use crate::check;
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
            let register = Register { ttl, ..register };
            Ok(Some(match args.optional(check::read)? {
                Some(check) => client.register_checked(register, check).into(),
                None => client.register(register).into(),
            }))
        }
        "Registry.resolve" => {
            let client: Client = args.object()?;
            let (service, exact) = (args.bytes()?, args.flag()?);
            let zone = args.optional(Arguments::text)?;
            let avoid_for = args.optional(Arguments::duration)?;
            let resolve = arguments::resolve(service, exact, zone, avoid_for)?;
            let tags = arguments::tags(args.list(Arguments::text)?)?;
            Ok(Some(client.resolve_with(resolve, tags).into()))
        }
        "Registry.withTags" => {
            let tagged = arguments::tagged(endpoint(args)?, args.list(Arguments::text)?)?;
            Ok(Some(Method::now(tagged)))
        }
        "Registry.tags" => {
            let tags: Vec<_> = endpoint(args)?.tags().map(str::to_owned).collect();
            Ok(Some(Method::now(tags)))
        }
        "Registry.services" => {
            let client: Client = args.object()?;
            Ok(Some(client.services(args.bytes()?).into()))
        }
        "Registry.state" | "Registry.failure" | "Registry.changed" | "Registry.withdraw" => {
            registration_method(method, args)
        }
        _ => resolver_method(method, args),
    }
}

fn registration_method(method: &str, args: &mut Arguments<'_>) -> Result<Option<Method>> {
    let registration: Registration = args.object()?;
    Ok(Some(match method {
        "Registry.state" => Method::now(registration.state()),
        "Registry.failure" => Method::now(registration.failure()),
        "Registry.changed" => registration.changed(seen(args)?).into(),
        _ => registration.withdraw().into(),
    }))
}

fn resolver_method(method: &str, args: &mut Arguments<'_>) -> Result<Option<Method>> {
    let resolver: Resolver = args.object()?;
    Ok(Some(match method {
        "Registry.endpoints" => Method::now(resolver.endpoints()?),
        "Registry.pick" => Method::now(resolver.pick(Pick::from_word(args.word()?)?)?),
        "Registry.reportFailure" => {
            resolver.report_failure(args.word()?);
            Method::done()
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
        "failing" => Ok(RegistrationState::Failing),
        "removed" => Ok(RegistrationState::Removed),
        other => Err(Error::invalid(format!("a registration is never {other}"))),
    }
}
