//! Service discovery: registering an endpoint, and resolving the endpoints of a service.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use keystead_client as client;
use keystead_client::bytes::Bytes;
use keystead_client::{
    CheckFailure, Kind, Loss, Pick, RawEndpoint as Endpoint, RegistrationState, Resolve,
};

use crate::call::Call;
use crate::check::Check;
use crate::client::Client;
use crate::error::{Error, Result};
use crate::fork::ProcessLocal;

/// What to register.
pub struct Register {
    /// The name of the service.
    pub service: Bytes,
    /// The endpoint, whose metadata is stored as it is written.
    pub endpoint: Endpoint,
    /// See [`client::Register::ttl`].
    pub ttl: Duration,
}

impl Register {
    /// Registers `endpoint` with the default TTL.
    pub fn new(service: Bytes, endpoint: Endpoint) -> Register {
        let client::Register { service, ttl, .. } =
            client::Register::new(service, client::Endpoint::default());
        Register {
            service,
            endpoint,
            ttl,
        }
    }
}

/// A registered endpoint. Dropping the last clone removes it from the registry in the background.
#[derive(Clone)]
pub struct Registration {
    /// Keeps the client alive, which removes the registration when the process exits.
    _client: Client,
    key: Bytes,
    inner: Arc<ProcessLocal<client::Registration>>,
}

impl Client {
    /// Registers an endpoint of a service.
    pub fn register(&self, register: Register) -> Call<Registration> {
        self.start_registration(register, None)
    }

    /// Registers an endpoint for as long as `check` passes. Waits for the check's first run, which
    /// decides the first state.
    pub fn register_checked(&self, register: Register, check: Check) -> Call<Registration> {
        self.start_registration(register, Some(check))
    }

    fn start_registration(&self, register: Register, check: Option<Check>) -> Call<Registration> {
        let this = self.clone();
        self.call(move |client| async move {
            let Register {
                service,
                endpoint,
                ttl,
            } = register;
            let check = check.map(|Check(check)| check);
            let registration = client.register_raw(service, endpoint, ttl, check).await?;
            Ok(Registration {
                _client: this,
                key: registration.key().clone(),
                inner: Arc::new(ProcessLocal::new(registration)),
            })
        })
    }

    /// Follows the healthy endpoints of a service and of the services below it.
    pub fn resolve(&self, service: Bytes) -> Call<Resolver> {
        self.resolve_with(Resolve::new(service), Vec::new())
    }

    /// Like [`Client::resolve`], with the options of
    /// [`arguments::resolve`](crate::arguments::resolve). It has only the endpoints with all
    /// `tags`.
    pub fn resolve_with(&self, resolve: Resolve, tags: Vec<String>) -> Call<Resolver> {
        self.call(|client| async move {
            Ok(Resolver(Arc::new(ProcessLocal::new(
                client.resolve_with(resolve).await?.with_tags(tags),
            ))))
        })
    }

    /// Opens a resolver of the parent process again. While the cluster is unavailable, it has the
    /// parent's endpoints.
    pub fn resolve_after_fork(&self, parent: Resolver) -> Call<Resolver> {
        let this = self.clone();
        Call::new(async move {
            let parent = parent.0.inherited().ok_or_else(Error::forked)?;
            let resolver = this.get()?.resolve_after_fork(parent).await?;
            Ok(Resolver(Arc::new(ProcessLocal::new(resolver))))
        })
    }
}

impl Registration {
    /// The registration's key.
    pub fn key(&self) -> &Bytes {
        &self.key
    }

    /// Whether the endpoint is registered, as far as this process knows. Sends no request.
    pub fn state(&self) -> RegistrationState {
        let forked = RegistrationState::Lost(Loss::Forked);
        self.inner.get().map_or(forked, client::Registration::state)
    }

    /// Why the check fails; `None` while the endpoint counts as healthy, and in a forked child.
    /// Sends no request.
    pub fn failure(&self) -> Option<CheckFailure> {
        self.inner.get()?.failure()
    }

    /// Waits until the state differs from `seen`.
    ///
    /// # Errors
    /// `DeadlineExceeded`: it did not change within `limit`. `Closed`: it cannot change again.
    pub fn changed(
        &self,
        seen: RegistrationState,
        limit: Option<Duration>,
    ) -> Call<RegistrationState> {
        self.changed_as(seen, |state| state)
            .within(limit, no_change)
    }

    /// Waits until what `view` makes of the state differs from `seen`, for a language whose type
    /// does not distinguish all states.
    pub fn changed_as<T: PartialEq + Send + 'static>(
        &self,
        seen: T,
        view: fn(RegistrationState) -> T,
    ) -> Call<T> {
        let this = self.clone();
        Call::new(async move {
            let registration = this.get()?;
            let mut now = registration.state();
            while view(now) == seen {
                now = registration.changed(now).await?;
            }
            Ok(view(now))
        })
    }

    /// Removes the endpoint from the registry and ends its check. Fails with `Closed` if it was
    /// withdrawn or drained before.
    pub fn withdraw(&self) -> Call<()> {
        let this = self.clone();
        Call::new(async move { Ok(this.get()?.withdraw().await?) })
    }

    /// Like [`Registration::withdraw`], and then waits for `wait`, so that callers learn of it and
    /// finish their requests.
    pub fn drain(&self, wait: Duration) -> Call<()> {
        let this = self.clone();
        Call::new(async move { Ok(this.get()?.drain(wait).await?) })
    }

    fn get(&self) -> Result<&client::Registration> {
        self.inner.get().ok_or_else(Error::forked)
    }
}

impl fmt::Debug for Registration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Registration")
            .field("key", &self.key)
            .finish_non_exhaustive()
    }
}

/// The current endpoints of a service. It ends when it is closed or its last clone is dropped. A
/// forked child cannot use it.
#[derive(Clone)]
pub struct Resolver(Arc<ProcessLocal<client::Resolver>>);

/// The state of a resolver, for a language that keeps a copy of it.
pub struct ResolverUpdate {
    /// See [`Resolver::endpoints`]. `None` until they are loaded.
    pub endpoints: Option<Arc<[Endpoint]>>,
    /// See [`Resolver::error`].
    pub error: Option<Error>,
}

impl Resolver {
    /// All healthy endpoints, in the order of their keys.
    ///
    /// # Errors
    /// See [`client::Resolver::endpoints`].
    pub fn endpoints(&self) -> Result<Arc<[Endpoint]>> {
        Ok(self.get()?.raw_endpoints()?)
    }

    /// Picks one endpoint. `None` if none is registered.
    ///
    /// # Errors
    /// See [`Resolver::endpoints`].
    pub fn pick(&self, pick: Pick) -> Result<Option<Endpoint>> {
        Ok(self.get()?.raw_pick(pick)?)
    }

    /// Makes `pick` avoid `address` for a while. Does nothing for an unknown address, on a closed
    /// resolver and in a forked child.
    pub fn report_failure(&self, address: &str) {
        if let Some(resolver) = self.0.get() {
            resolver.report_failure(address);
        }
    }

    /// Like [`Resolver::report_failure`], but excludes at most half of the endpoints.
    pub fn report_timeout(&self, address: &str) {
        if let Some(resolver) = self.0.get() {
            resolver.report_timeout(address);
        }
    }

    /// Why the endpoints may be stale. `None` while they are current. Sends no request.
    pub fn error(&self) -> Option<Error> {
        self.get()
            .map_or_else(Some, |it| it.error().map(Error::from))
    }

    /// Waits until the endpoints differ from `seen`.
    ///
    /// # Errors
    /// `DeadlineExceeded`: they did not change within `limit`. If the resolver is stale then, the
    /// cause of that instead.
    pub fn changed(&self, seen: Vec<Endpoint>, limit: Option<Duration>) -> Call<Arc<[Endpoint]>> {
        let (this, late) = (self.clone(), self.clone());
        let call = Call::new(async move { Ok(this.get()?.raw_changed(&seen).await?) });
        call.within(limit, move |limit| match late.error() {
            None => no_change(limit),
            Some(error) if error.kind == Kind::DeadlineExceeded => Error {
                kind: Kind::Unavailable,
                ..error
            },
            Some(error) => error,
        })
    }

    /// Waits until the endpoints differ from `seen`, or the message of [`Resolver::error`] from
    /// `seen_error`. It fails when the resolver has ended.
    pub fn update(&self, seen: Vec<Endpoint>, seen_error: Option<String>) -> Call<ResolverUpdate> {
        let this = self.clone();
        Call::new(async move {
            let resolver = this.get()?;
            let error = resolver.error();
            if error.as_ref().map(|it| &it.message) == seen_error.as_ref() {
                tokio::select! {
                    changed = resolver.raw_changed(&seen) => drop(changed?),
                    changed = resolver.cache().error_changed(error.as_ref()) => drop(changed?),
                }
            }
            this.state()
        })
    }

    /// The endpoints and the error together. Sends no request.
    ///
    /// # Errors
    /// The error with which the resolver has ended.
    pub fn state(&self) -> Result<ResolverUpdate> {
        // The error first: endpoints that are read later are at least as current as it says.
        let error = self.error();
        let endpoints = match self.endpoints() {
            Err(unloaded) if unloaded.kind == Kind::Unavailable => None,
            endpoints => Some(endpoints?),
        };
        Ok(ResolverUpdate { endpoints, error })
    }

    /// Waits until the resolver knows every registration that finished before this call.
    pub fn sync(&self) -> Call<i64> {
        let this = self.clone();
        Call::new(async move { Ok(this.get()?.cache().sync().await?) })
    }

    /// Closes the resolver; later calls fail with `Closed`. Does nothing if it is closed already or
    /// belongs to the parent process.
    pub fn close(&self) {
        if let Some(resolver) = self.0.get() {
            resolver.close();
        }
    }

    fn get(&self) -> Result<&client::Resolver> {
        self.0.get().ok_or_else(Error::forked)
    }
}

impl fmt::Debug for Resolver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Resolver")
    }
}

fn no_change(limit: Duration) -> Error {
    Error::deadline_exceeded(format!("no change within {limit:?}"))
}
