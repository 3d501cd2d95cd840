//! The public side of a registration: the methods that register an endpoint, and the handle that
//! they return.

use std::time::Duration;

use bytes::Bytes;
use tokio::runtime::Handle;
use tokio::sync::{oneshot, watch};
use tokio::time::{sleep, timeout};
use tonic::Code;

use super::check::{Check, Verdict};
use super::endpoint::Endpoint;
use super::entry::{CheckFailure, to_raw};
use super::raw_endpoint::RawEndpoint;
use super::state::RegistrationState;
use super::subject::Subject;
use super::task::{RegistrationTask, Start};
use crate::client::Client;
use crate::engine::session::task::session_lost;
use crate::lease::session_source::DEFAULT_TTL;
use crate::types::error::{Error, Kind, Outcome, Result, is_rejection};
use crate::types::mutex::Mutex;
use crate::types::session_state::Loss;

const CLIENT_CLOSED: &str = "the client was closed";

/// What to register, and the options.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs)]
pub struct Register {
    /// The name of the service, which is the target of Go's resolver.
    pub service: Bytes,
    /// The endpoint to register.
    pub endpoint: Endpoint,
    /// How long the endpoint remains registered after this process has died. Registrations with the
    /// same TTL share a lease.
    pub ttl: Duration,
}

impl Register {
    /// Registers `endpoint` with a TTL of ten seconds.
    pub fn new(service: impl Into<Bytes>, endpoint: Endpoint) -> Register {
        Register {
            service: service.into(),
            endpoint,
            ttl: DEFAULT_TTL,
        }
    }
}

/// A registered endpoint. If its session is lost, it is registered again as soon as possible.
/// Dropping this value removes the endpoint in the background.
#[must_use = "dropping it withdraws the endpoint at once; keep it in a variable"]
pub struct Registration {
    key: Bytes,
    limit: Duration,
    start: watch::Receiver<Start>,
    states: watch::Receiver<RegistrationState>,
    verdicts: watch::Receiver<Verdict>,
    maintenance: watch::Receiver<Option<CheckFailure>>,
    /// Dropping it tells the task to remove the endpoint.
    keep: Mutex<Option<oneshot::Sender<()>>>,
    /// The result of the removal, once it has one.
    withdrawal: watch::Receiver<Option<Result<()>>>,
}

debug_fields!(Registration, |it| key: it.key, state: it.state());

impl Client {
    /// Registers an endpoint of a service. Resolvers find it once this method has returned, unless
    /// it is in [maintenance](Client::start_maintenance). Several registrations may have the same
    /// address, which stays in the registry while any of them does.
    ///
    /// ```no_run
    /// # async fn example(client: keystead_client::Client) -> keystead_client::Result<()> {
    /// # use keystead_client::{Endpoint, Pick};
    /// let registration = client.register("services/api", Endpoint::new("10.0.0.1:80")).await?;
    /// let api = client.resolve("services/api").await?;
    /// assert!(api.pick(Pick::RoundRobin)?.is_some());
    /// registration.withdraw().await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// `InvalidArgument`: the address is empty, or has a password. See also [`Client::grant`] and
    /// [`Client::put_with`]. After an error nothing remains registered. See also
    /// [`Client::with_offline_start`].
    pub async fn register(
        &self,
        service: impl Into<Bytes>,
        endpoint: Endpoint,
    ) -> Result<Registration> {
        self.register_with(Register::new(service, endpoint)).await
    }

    /// Like [`Client::register`], with all options.
    ///
    /// # Errors
    /// See [`Client::register`].
    pub async fn register_with(&self, register: Register) -> Result<Registration> {
        let endpoint = to_raw(register.endpoint);
        self.register_raw(register.service, endpoint, register.ttl, None)
            .await
    }

    /// Registers an endpoint for as long as `check` passes. While it fails, the registry has the
    /// reason instead.
    ///
    /// This method waits for the first run of the check. Regardless of the thresholds, its result
    /// makes the registration [`Registered`](RegistrationState::Registered) or
    /// [`Failing`](RegistrationState::Failing).
    ///
    /// ```no_run
    /// # async fn example(client: keystead_client::Client) -> keystead_client::Result<()> {
    /// # use keystead_client::{Check, Endpoint, Register};
    /// # use std::time::Duration;
    /// let listening = Check::new(|| async {
    ///     let connected = tokio::net::TcpStream::connect("127.0.0.1:80").await;
    ///     connected.map(drop).map_err(|error| format!("not listening: {error}"))
    /// });
    /// let register = Register::new("services/api", Endpoint::new("10.0.0.1:80"));
    /// let registration = client.register_checked(register, listening).await?;
    /// // Serve requests. Before stopping:
    /// registration.drain(Duration::from_secs(2)).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// See [`Check::validate`] and [`Client::register`]. A check that fails is not an error, and
    /// does not hide a missing permission.
    pub async fn register_checked(&self, register: Register, check: Check) -> Result<Registration> {
        let endpoint = to_raw(register.endpoint);
        self.register_raw(register.service, endpoint, register.ttl, Some(check))
            .await
    }

    /// Like [`Client::register_with`] or, with a check, [`Client::register_checked`]. The metadata
    /// is stored exactly as it is written.
    ///
    /// # Errors
    /// See [`RawEndpoint::parse`] and [`Client::register_checked`].
    pub async fn register_raw(
        &self,
        service: impl Into<Bytes>,
        endpoint: RawEndpoint,
        ttl: Duration,
        check: Option<Check>,
    ) -> Result<Registration> {
        self.channel().admit()?;
        check.as_ref().map_or(Ok(()), Check::validate)?;
        let subject = Subject::new(service.into(), endpoint, self.process())?;
        let key = subject.key();
        let (judge, verdicts) = watch::channel(match &check {
            Some(check) => Verdict::of(check.run().await),
            None => Verdict::Healthy,
        });
        let (publisher, states) = watch::channel(RegistrationState::Lost(Loss::Expired));
        let (marked, maintenance) = watch::channel(None);
        let (keep, dropped) = oneshot::channel();
        let (withdrawn, withdrawal) = watch::channel(None);
        let (first, mut start) = watch::channel(None);
        let task = RegistrationTask::new(
            self.clone(),
            subject,
            ttl,
            verdicts.clone(),
            publisher,
            marked,
            first,
        );
        let application = Handle::current();
        let checking = async move {
            match check {
                Some(check) => check.repeat(&application, &judge).await,
                None => std::future::pending().await,
            }
        };
        self.tasks().spawn(task.run(checking, dropped, withdrawn));
        let registration = Registration {
            key,
            limit: self.call_options().deadline,
            start: start.clone(),
            states,
            verdicts,
            maintenance,
            keep: Mutex::new(Some(keep)),
            withdrawal,
        };

        let started = start
            .wait_for(Option::is_some)
            .await
            .ok()
            .and_then(|it| it.clone());
        match started.ok_or_else(|| session_lost(Loss::Revoked))? {
            Err(cause) if self.starts_offline && !is_rejection(&cause) => {
                self.channel().balancer.report_offline_start(&cause.message)
            }
            started => started?,
        }
        Ok(registration)
    }
}

impl Registration {
    /// The key of the address, `SERVICE/ADDRESS`. While another registration of the same address
    /// holds it, this one is stored under that key with a suffix.
    pub fn key(&self) -> &Bytes {
        &self.key
    }

    /// Whether the endpoint is registered, as far as this process knows.
    pub fn state(&self) -> RegistrationState {
        *self.states.borrow()
    }

    /// Why the endpoint counts as failing, from its maintenance or else its latest failed check;
    /// `None` while it counts as healthy. This changes first, and the state follows when the
    /// cluster has stored the change.
    pub fn failure(&self) -> Option<CheckFailure> {
        let maintenance = self.maintenance.borrow().clone();
        maintenance.or_else(|| match &*self.verdicts.borrow() {
            Verdict::Healthy => None,
            Verdict::Failing(failure) => Some(failure.clone()),
        })
    }

    /// Waits until the state differs from `seen`, and returns it.
    ///
    /// # Errors
    /// `Closed`: the state will not change again, because the endpoint was withdrawn, the client
    /// was closed, or its sessions were ended.
    pub async fn changed(&self, seen: RegistrationState) -> Result<RegistrationState> {
        let mut states = self.states.clone();
        let changed = states.wait_for(|&state| state != seen).await;
        changed
            .map(|state| *state)
            .map_err(|_| match *self.withdrawal.borrow() {
                Some(_) => closed("the registration was withdrawn"),
                None => closed(CLIENT_CLOSED),
            })
    }

    /// After an [offline start](Client::with_offline_start), why the cluster has not accepted the
    /// registration yet.
    pub fn start_error(&self) -> Option<Error> {
        self.start.borrow().clone()?.err()
    }

    /// After an [offline start](Client::with_offline_start), waits until the cluster has accepted
    /// the registration.
    ///
    /// # Errors
    /// The cluster rejects the user or the endpoint; the registration keeps trying. `Closed`: it
    /// has ended.
    pub async fn started(&self) -> Result<()> {
        let mut start = self.start.clone();
        let is_decided = |result: &Result<()>| result.as_ref().err().is_none_or(is_rejection);
        let decided = start
            .wait_for(|it| it.as_ref().is_some_and(is_decided))
            .await;
        decided
            .ok()
            .and_then(|it| it.clone())
            .ok_or_else(|| closed("the registration has ended"))?
    }

    /// Ends the registration and its check, and waits for the cluster's response until the
    /// deadline. After that the removal continues in the background. Other registrations of the
    /// same address remain.
    ///
    /// # Errors
    /// `DeadlineExceeded`: no response yet. `PermissionDenied` and similar: the endpoint disappears
    /// when its session ends. `Closed`: the client was closed, or an earlier call has withdrawn the
    /// endpoint.
    pub async fn withdraw(&self) -> Result<()> {
        let is_first = self.keep.lock().take().is_some();
        let mut withdrawal = self.withdrawal.clone();
        match timeout(self.limit, withdrawal.wait_for(Option::is_some)).await {
            Ok(result) => match result.ok().and_then(|result| result.clone()) {
                Some(Ok(())) if !is_first => Err(closed("the endpoint was already withdrawn")),
                Some(result) => result,
                None => Err(closed(CLIENT_CLOSED)),
            },
            Err(_) => Err(Error {
                outcome: Outcome::Unknown,
                ..Error::local(
                    Kind::DeadlineExceeded,
                    Code::DeadlineExceeded,
                    format!("not withdrawn within {:?}", self.limit),
                )
            }),
        }
    }

    /// Withdraws the endpoint and then waits for `wait`, so that callers learn of it and finish
    /// their requests. Keep serving until this method returns.
    ///
    /// # Errors
    /// See [`Registration::withdraw`]. After an error it does not wait.
    pub async fn drain(&self, wait: Duration) -> Result<()> {
        self.withdraw().await?;
        sleep(wait).await;
        Ok(())
    }
}

fn closed(message: &str) -> Error {
    Error::local(Kind::Closed, Code::Cancelled, message)
}
