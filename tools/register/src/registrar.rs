//! Manages the registry entry of `register`: registers the address as soon as the cluster responds,
//! reports each state change, and deregisters the address.

use std::future::pending;
use std::time::Duration;

use keystead_client::{Check, Client, Error, Register, Registration, RegistrationState};
use tokio::time::{Instant, sleep, timeout};

/// How often to look for maintenance that begins or ends while the check fails. The state does not
/// change then.
const MAINTENANCE_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// An address that should be in the registry. Every method is safe to cancel.
pub struct Registrar {
    /// What the notices call the address.
    name: String,
    client: Client,
    register: Register,
    check: Option<Check>,
    notify: fn(&str),
    /// `None` until the cluster has accepted the address, and after the withdrawal.
    registration: Option<Registration>,
    /// The lease was lost when the withdrawal began.
    was_lost: bool,
    /// The withdrawal has failed, so ending the lease would only wait for the cluster a second
    /// time.
    is_abandoned: bool,
}

impl Registrar {
    /// Registers nothing yet. `notify` gets a line for each change of the state.
    pub fn new(
        client: Client,
        register: Register,
        check: Option<Check>,
        notify: fn(&str),
    ) -> Registrar {
        Registrar {
            name: register.endpoint.address.clone(),
            client: client.with_offline_start(),
            register,
            check,
            notify,
            registration: None,
            was_lost: false,
            is_abandoned: false,
        }
    }

    /// Makes the notices name the service too, because the process has other addresses.
    pub(super) fn with_service_in_name(mut self) -> Registrar {
        self.name = format!("{} of {}", self.name, self.service());
        self
    }

    /// Keeps the address registered. Returns only if the cluster refuses it.
    pub(super) async fn keep_registered(&mut self) -> Error {
        match self.register().await {
            Ok(()) => self.report().await,
            Err(rejection) => rejection,
        }
    }

    /// Waits until the cluster has accepted the address.
    ///
    /// # Errors
    /// The cluster refuses it.
    pub(super) async fn register(&mut self) -> Result<(), Error> {
        let register = self.register.clone();
        let registration = match self.check.clone() {
            Some(check) => self.client.register_checked(register, check).await?,
            None => self.client.register_with(register).await?,
        };
        if let Some(Error { message, .. }) = registration.start_error() {
            (self.notify)(&format!("cannot register yet, trying again: {message}"));
        }

        registration.started().await?;
        self.registration = Some(registration);
        Ok(())
    }

    /// Reports every change of the state. Returns only if the client is closed.
    pub(super) async fn report(&self) -> Error {
        let Some(registration) = &self.registration else {
            return pending().await;
        };
        let (mut seen, mut reported) = (None, String::new());
        loop {
            let state = registration.state();
            let now = Some((state, registration.failure().filter(|it| it.maintenance)));
            if now != seen
                && let Some(line) = self.describe(registration, state)
            {
                if line != reported {
                    (self.notify)(&line);
                }
                (seen, reported) = (now, line);
            }
            let changed = timeout(MAINTENANCE_POLL_INTERVAL, registration.changed(state));
            if let Ok(Err(closed)) = changed.await {
                return closed;
            }
        }
    }

    /// `None` for a state that is already over.
    fn describe(&self, registration: &Registration, state: RegistrationState) -> Option<String> {
        let (name, address, service) =
            (&self.name, &self.register.endpoint.address, self.service());
        Some(match state {
            RegistrationState::Registered { .. } => format!("registered {address} in {service}"),
            RegistrationState::Failing => match registration.failure()? {
                failure if failure.maintenance => format!("{name} is {}", failure.reason),
                failure => format!("{name} is failing: {}", failure.reason),
            },
            RegistrationState::Lost(loss) => {
                format!("the lease of {name} is lost, registering again: {loss}")
            }
            RegistrationState::Removed => {
                format!("another client has removed {address} from {service}")
            }
            _ => return None,
        })
    }

    fn service(&self) -> String {
        String::from_utf8_lossy(&self.register.service).into_owned()
    }

    /// Withdraws the address, and waits if callers may have it. A withdrawal that fails counts as
    /// waiting.
    pub(super) async fn drain(&mut self, wait: Duration) {
        let state = self.registration.as_ref().map(Registration::state);
        let failure = self.registration.as_ref().and_then(Registration::failure);
        let maintenance = failure.filter(|it| it.maintenance);
        let began = Instant::now();
        self.withdraw().await;
        let left = match (state, maintenance) {
            // An operator may stop the program right after its maintenance has begun. That time is
            // in whole seconds.
            (Some(RegistrationState::Failing), Some(maintenance)) => {
                let passed = maintenance.since.elapsed().unwrap_or_default();
                wait.saturating_sub(passed.saturating_sub(Duration::from_secs(1)))
            }
            (None | Some(RegistrationState::Failing | RegistrationState::Removed), _) => {
                Duration::ZERO
            }
            _ if self.is_abandoned => wait.saturating_sub(began.elapsed()),
            _ => wait,
        };
        if !left.is_zero() {
            (self.notify)(&format!("draining for {}", keystead_duration::format(left)));
            sleep(left).await;
        }
    }

    /// Withdraws the address if that is still to do, and ends the lease.
    pub(super) async fn shutdown(&mut self) {
        self.withdraw().await;
        if !self.is_abandoned {
            // A lease that cannot be revoked expires.
            let _ = self.client.end_sessions().await;
        }
    }

    /// Withdraws the address if that is still to do.
    pub(super) async fn withdraw(&mut self) {
        let Some(registration) = &self.registration else {
            return;
        };
        self.was_lost |= matches!(registration.state(), RegistrationState::Lost(_));
        let withdrawn = match registration.withdraw().await {
            // An earlier call began the withdrawal and was cancelled.
            Err(_) if registration.state() == RegistrationState::Withdrawn => Ok(()),
            withdrawn => withdrawn,
        };
        self.registration = None;
        self.is_abandoned = withdrawn.is_err();
        let address = &self.name;
        (self.notify)(&match withdrawn {
            Ok(()) if self.was_lost => {
                format!("{address} may stay until its lost lease expires")
            }
            Ok(()) => format!("withdrew {address}"),
            Err(error) => format!("{address} stays until its lease expires: {}", error.message),
        });
    }
}
