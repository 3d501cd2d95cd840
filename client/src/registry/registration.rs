//! Registers an endpoint as long as the process runs, and registers it again after its session was lost. Each
//! registration has a task.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, sleep, timeout};
use tonic::Code;

use super::endpoint::{self, Endpoint};
use crate::backoff::ATTEMPTS;
use crate::client::Client;
use crate::error::{Error, Kind, Outcome, Result};
use crate::key_range::KeyRange;
use crate::kv::delete::Delete;
use crate::kv::put::Put;
use crate::lock::queue_entry::{LATE_APPLY_LIMIT, is_transient};
use crate::locks::Mutex;
use crate::session::lease_validity::Loss;
use crate::session::shared::{DEFAULT_TTL, SessionSource};
use crate::session::task::{SessionHandle, session_lost};
use crate::txn::compare::{Compare, Relation};
use crate::txn::{Op, Txn};

/// What to register, and the options.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Register {
    /// The name of the service, which is the target of Go's resolver.
    pub service: Bytes,
    /// The endpoint to register.
    pub endpoint: Endpoint,
    /// How long the endpoint remains registered after this process has died. Registrations with the same TTL share a
    /// lease.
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

/// Whether an endpoint is registered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum RegistrationState {
    /// The endpoint has been registered since this revision.
    Registered {
        /// The revision.
        revision: i64,
        /// Why the endpoint had to be registered again; `None` after the first registration.
        after: Option<Loss>,
    },
    /// The session was lost for this reason. The endpoint is not registered, or will disappear soon. It is being
    /// registered again.
    Lost(Loss),
}

/// A registered endpoint. If its session is lost, it is registered again as soon as possible. Dropping this value
/// removes the endpoint in the background.
///
/// If another client deletes the key, it is not restored, because the deletion may be intended.
pub struct Registration {
    key: Bytes,
    limit: Duration,
    states: watch::Receiver<RegistrationState>,
    /// Tells the task to remove the endpoint; `None` after that.
    withdrawal: Mutex<Option<oneshot::Sender<oneshot::Sender<Result<()>>>>>,
}

impl Client {
    /// Registers an endpoint of a service. Resolvers find it once this method has returned.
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
    /// See [`Client::grant`] and [`Client::put_with`]. After an error nothing remains registered.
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
        let key = endpoint::key(&register.service, &register.endpoint.address);
        let (publisher, states) = watch::channel(RegistrationState::Lost(Loss::Revoked));
        let (withdrawal, withdrawn) = oneshot::channel();
        let (first, registered) = oneshot::channel();
        let task = RegistrationTask {
            client: self.clone(),
            session_source: SessionSource::Shared(register.ttl),
            put: Put::new(
                key.clone(),
                endpoint::encode(&register.endpoint, &self.process()),
            ),
            registered_key: None,
            lost_sessions: Vec::new(),
            states: publisher,
        };
        tokio::spawn(task.run(first, withdrawn));
        let registration = Registration {
            key,
            limit: self.call_options().deadline,
            states,
            withdrawal: Mutex::new(Some(withdrawal)),
        };
        let registered = registered.await;
        registered.unwrap_or_else(|_| Err(session_lost(Loss::Revoked)))?;
        Ok(registration)
    }
}

impl Registration {
    /// The key of the registration.
    pub fn key(&self) -> &Bytes {
        &self.key
    }

    /// Whether the endpoint is registered, as far as this process knows.
    pub fn state(&self) -> RegistrationState {
        *self.states.borrow()
    }

    /// Waits until the state differs from `seen`, and returns it.
    ///
    /// # Errors
    /// `Closed`: the client was closed, or its sessions were ended, so the endpoint will not be registered again.
    pub async fn changed(&self, seen: RegistrationState) -> Result<RegistrationState> {
        let mut states = self.states.clone();
        let changed = states.wait_for(|&state| state != seen).await;
        changed.map(|state| *state).map_err(|_| closed())
    }

    /// Removes the endpoint from the registry, unless another client has replaced it, and waits for the answer until
    /// the deadline. After that the removal continues in the background.
    ///
    /// # Errors
    /// `DeadlineExceeded`: no answer yet. `PermissionDenied` and similar: the endpoint disappears when its session
    /// ends. `Closed`: the client was closed, or the endpoint was already withdrawn.
    pub async fn withdraw(&self) -> Result<()> {
        let (reply, withdrawn) = oneshot::channel();
        let withdrawal = self.withdrawal.lock().take();
        if withdrawal.is_none_or(|withdrawal| withdrawal.send(reply).is_err()) {
            return Err(closed());
        }
        match timeout(self.limit, withdrawn).await {
            Ok(done) => done.unwrap_or_else(|_| Err(closed())),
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
}

fn closed() -> Error {
    Error::local(Kind::Closed, Code::Cancelled, "the client was closed")
}

/// The task of a registration.
struct RegistrationTask {
    client: Client,
    session_source: SessionSource,
    /// The key and its value. The lease is set for each session.
    put: Put,
    registered_key: Option<RegisteredKey>,
    /// The sessions that were lost since the last successful write. The server may still have their leases, and one of them
    /// the key. Dropping a session revokes its lease, so they are kept until the key has a new one.
    lost_sessions: Vec<Arc<SessionHandle>>,
    states: watch::Sender<RegistrationState>,
}

/// What is known about the registered key.
struct RegisteredKey {
    session: Arc<SessionHandle>,
    /// The revision of the last write; `None` while a write is in progress or its outcome is unknown.
    revision: Option<i64>,
    /// A write had an unknown outcome and may still be applied after later requests.
    may_apply_late: bool,
}

impl RegistrationTask {
    async fn run(
        mut self,
        first: oneshot::Sender<Result<()>>,
        mut withdrawn: oneshot::Receiver<oneshot::Sender<Result<()>>>,
    ) {
        let reply = tokio::select! {
            reply = &mut withdrawn => reply.ok(),
            () = self.keep(first) => return self.withdraw(None).await,
        };
        self.withdraw(reply).await;
    }

    /// Registers the endpoint, and registers it again after each unexpected loss. Returns when it must not be
    /// registered any more.
    async fn keep(&mut self, first: oneshot::Sender<Result<()>>) {
        let deadline = Instant::now() + self.client.call_options().deadline;
        let mut failures = 0;
        let registered = loop {
            match self.register(None).await {
                // It is safe to repeat the write after an unknown outcome.
                Err(error)
                    if error.outcome == Outcome::Unknown
                        && is_transient(&error)
                        && Instant::now() < deadline =>
                {
                    failures += 1;
                    sleep(ATTEMPTS.after(failures)).await;
                }
                registered => break registered,
            }
        };
        let failed = registered.is_err();
        let _ = first.send(registered);
        if failed {
            return;
        }
        while let Some(registered_key) = &self.registered_key {
            let loss = registered_key.session.validity().lost().await;
            if registered_key.session.is_closed() {
                // The client is closing, so do not register again.
                self.states.send_replace(RegistrationState::Lost(loss));
                return;
            }
            tracing::warn!(key = ?self.put.key, %loss, "the session of a registration was lost; registering again");
            self.states.send_replace(RegistrationState::Lost(loss));
            let mut failures = 0;
            while let Err(error) = self.register(Some(loss)).await {
                tracing::debug!(%error, "could not register again; retrying");
                if error.kind == Kind::Closed {
                    return;
                }
                failures += 1;
                sleep(ATTEMPTS.after(failures)).await;
            }
        }
    }

    /// Writes the key with a valid session.
    async fn register(&mut self, after: Option<Loss>) -> Result<()> {
        let session = self.session_source.handle(&self.client).await?;
        let lost = self
            .registered_key
            .take_if(|registered_key| !Arc::ptr_eq(&registered_key.session, &session));
        self.lost_sessions.extend(lost.map(|lost| lost.session));
        let same = self.registered_key.take();
        let registered_key = self.registered_key.insert(RegisteredKey {
            may_apply_late: same.is_some_and(|registered_key| {
                registered_key.may_apply_late || registered_key.revision.is_none()
            }),
            session,
            revision: None,
        });
        let put = Put {
            lease: registered_key.session.validity().lease(),
            ..self.put.clone()
        };
        match self.client.put_with(put).await {
            Ok(done) => {
                let revision = done.header.revision;
                registered_key.revision = Some(revision);
                self.lost_sessions.clear();
                registered_key.session.validity().observe_revision(revision);
                self.states
                    .send_replace(RegistrationState::Registered { revision, after });
                Ok(())
            }
            Err(error) => {
                if error.outcome == Outcome::NotApplied && !registered_key.may_apply_late {
                    self.registered_key = None;
                }
                Err(error)
            }
        }
    }

    /// Removes the key if it may exist, while its session is valid.
    async fn withdraw(self, reply: Option<oneshot::Sender<Result<()>>>) {
        drop(self.lost_sessions);
        let Some(registered_key) = self.registered_key else {
            reply.map(|reply| reply.send(Ok(())));
            return;
        };
        let key = self.put.key;
        let unchanged = match registered_key.revision {
            Some(revision) if !registered_key.may_apply_late => {
                Compare::mod_revision(key.clone(), Relation::Equal, revision)
            }
            _ => Compare::lease(
                key.clone(),
                Relation::Equal,
                registered_key.session.validity().lease(),
            ),
        };
        let removal = Txn::when([unchanged]).then([Op::Delete(Delete::new(KeyRange::key(key)))]);
        let removed = remove(&self.client, &registered_key.session, &removal).await;
        reply.map(|reply| reply.send(removed));
        if registered_key.may_apply_late || registered_key.revision.is_none() {
            sleep(LATE_APPLY_LIMIT).await;
            let _ = remove(&self.client, &registered_key.session, &removal).await;
        }
    }
}

/// Retries transient failures until the session ends, which deletes the key.
async fn remove(client: &Client, session: &SessionHandle, removal: &Txn) -> Result<()> {
    let mut failures = 0;
    while session.validity().state().loss().is_none() {
        match client.txn(removal.clone()).await {
            Ok(_) => return Ok(()),
            Err(error) if is_transient(&error) => {
                failures += 1;
                sleep(ATTEMPTS.after(failures)).await;
            }
            Err(error) => return Err(error),
        }
    }
    Ok(())
}
