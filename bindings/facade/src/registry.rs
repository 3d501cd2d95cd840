//! Service discovery: registering an endpoint, and resolving the endpoints of a service.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use keystead_client as client;
use keystead_client::bytes::Bytes;
use keystead_client::{CheckFailure, Endpoint, Loss, Pick, Register, RegistrationState, Resolve};

use crate::call::Call;
use crate::check::Check;
use crate::client::Client;
use crate::error::{Error, Result};
use crate::fork::ProcessLocal;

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

    /// Registers an endpoint for as long as `check` passes. Waits for the check's first run, which decides the first state.
    pub fn register_checked(&self, register: Register, check: Check) -> Call<Registration> {
        self.start_registration(register, Some(check))
    }

    fn start_registration(&self, register: Register, check: Option<Check>) -> Call<Registration> {
        let this = self.clone();
        self.call(|client| async move {
            let registration = match check {
                Some(Check(check)) => client.register_checked(register, check).await?,
                None => client.register_with(register).await?,
            };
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

    /// Like [`Client::resolve`], with the options of [`arguments::resolve`](crate::arguments::resolve). It has only the endpoints with all `tags`.
    pub fn resolve_with(&self, resolve: Resolve, tags: Vec<String>) -> Call<Resolver> {
        self.call(|client| async move {
            Ok(Resolver(Arc::new(ProcessLocal::new(
                client.resolve_with(resolve).await?.with_tags(tags),
            ))))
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

    /// Why the check fails; `None` while the endpoint counts as healthy, and in a forked child. Sends no request.
    pub fn failure(&self) -> Option<CheckFailure> {
        self.inner.get()?.failure()
    }

    /// Waits until the state differs from `seen`.
    pub fn changed(&self, seen: RegistrationState) -> Call<RegistrationState> {
        self.changed_as(seen, |state| state)
    }

    /// Waits until what `view` makes of the state differs from `seen`, for a language whose type does not distinguish all states.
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

    /// Removes the endpoint from the registry and ends its check. Fails with `Closed` if it was withdrawn or drained before.
    pub fn withdraw(&self) -> Call<()> {
        let this = self.clone();
        Call::new(async move { Ok(this.get()?.withdraw().await?) })
    }

    /// Like [`Registration::withdraw`], and then waits for `wait`, so that callers learn of it and finish their requests.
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

/// The current endpoints of a service. It ends when it is closed or its last clone is dropped. A forked child cannot use it.
#[derive(Clone)]
pub struct Resolver(Arc<ProcessLocal<client::Resolver>>);

impl Resolver {
    /// All healthy endpoints, in the order of their keys.
    ///
    /// # Errors
    /// See [`client::Resolver::endpoints`].
    pub fn endpoints(&self) -> Result<Arc<[Endpoint]>> {
        Ok(self.get()?.endpoints()?)
    }

    /// Picks one endpoint. `None` if none is registered.
    ///
    /// # Errors
    /// See [`Resolver::endpoints`].
    pub fn pick(&self, pick: Pick) -> Result<Option<Endpoint>> {
        Ok(self.get()?.pick(pick)?)
    }

    /// Makes `pick` avoid `address` for a while. Does nothing for an unknown address, on a closed resolver and in a forked child.
    pub fn report_failure(&self, address: &str) {
        if let Some(resolver) = self.0.get() {
            resolver.report_failure(address);
        }
    }

    /// Waits until the endpoints differ from `seen`.
    pub fn changed(&self, seen: Vec<Endpoint>) -> Call<Arc<[Endpoint]>> {
        let this = self.clone();
        Call::new(async move { Ok(this.get()?.changed(&seen).await?) })
    }

    /// Waits until the resolver knows every registration that finished before this call.
    pub fn sync(&self) -> Call<i64> {
        let this = self.clone();
        Call::new(async move { Ok(this.get()?.cache().sync().await?) })
    }

    /// Closes the resolver; later calls fail with `Closed`. Does nothing if it is closed already or belongs to the parent process.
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
