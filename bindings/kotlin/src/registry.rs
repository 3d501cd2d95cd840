//! Service discovery. Metadata crosses as JSON text.

use keystead_facade::{
    Client, DialTarget, Endpoint, Error, Register, Registration, RegistrationState, Resolver,
    ResolverUpdate, Result, arguments,
};

use crate::arguments::Arguments;
use crate::check;
use crate::method::Method;
use crate::reply::{Output, Reply};

impl Output for Registration {
    fn write(&self, reply: &mut Reply<'_>) {
        reply.object(self.clone());
        reply.bytes(self.key());
    }
}

impl Output for DialTarget {
    fn write(&self, reply: &mut Reply<'_>) {
        self.host.write(reply);
        i64::from(self.port).write(reply);
        self.is_secure.write(reply);
    }
}

impl Output for ResolverUpdate {
    fn write(&self, reply: &mut Reply<'_>) {
        self.endpoints.write(reply);
        self.error.write(reply);
        self.error
            .as_ref()
            .map(|it| it.message.clone())
            .write(reply);
    }
}

pub(crate) fn method(method: &str, args: &mut Arguments<'_>) -> Result<Option<Method>> {
    match method {
        "Registry.register" => {
            let client: Client = args.object()?;
            let register = Register::new(args.name()?, endpoint(args)?);
            let ttl = args.ttl()?;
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
            let tags: Vec<_> = endpoint(args)?.parse()?.tags().map(str::to_owned).collect();
            Ok(Some(Method::now(tags)))
        }
        "Registry.dialTarget" => Ok(Some(Method::now(endpoint(args)?.parse()?.dial_target()))),
        "Registration.state" => Ok(Some(Method::now(args.object::<Registration>()?.state()))),
        "Registration.failure" => Ok(Some(Method::now(args.object::<Registration>()?.failure()))),
        "Registration.changed" => {
            let registration: Registration = args.object()?;
            Ok(Some(registration.changed(seen(args)?, None).into()))
        }
        _ => Ok(None),
    }
}

pub(crate) fn resolver_method(method: &str, args: &mut Arguments<'_>) -> Result<Option<Method>> {
    let resolver: Resolver = args.object()?;
    Ok(Some(match method {
        "Resolver.endpoints" => Method::now(resolver.endpoints()?),
        "Resolver.state" => Method::now(resolver.state()?),
        "Resolver.pick" => Method::now(resolver.pick(args.variant()?)?),
        "Resolver.reportFailure" => {
            resolver.report_failure(args.str()?);
            Method::done()
        }
        "Resolver.update" => {
            let (seen, error) = (args.list(endpoint)?, args.optional(Arguments::text)?);
            resolver.update(seen, error).into()
        }
        "Resolver.close" => {
            resolver.close();
            Method::done()
        }
        _ => return Ok(None),
    }))
}

fn endpoint(args: &mut Arguments<'_>) -> Result<Endpoint> {
    Ok(arguments::endpoint(args.text()?, args.str()?)?)
}

/// The state that the application has seen, as `records.rs` writes it.
fn seen(args: &mut Arguments<'_>) -> Result<RegistrationState> {
    match args.str()? {
        "registered" => Ok(RegistrationState::Registered {
            revision: args.long()?,
            after: args.optional(Arguments::variant)?,
        }),
        "lost" => Ok(RegistrationState::Lost(args.variant()?)),
        "failing" => Ok(RegistrationState::Failing),
        "removed" => Ok(RegistrationState::Removed),
        other => Err(Error::invalid(format!("a registration is never {other}"))),
    }
}
