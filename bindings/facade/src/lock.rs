//! Locks, and the guard of a held lock or leadership.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use keystead_client as client;
use keystead_client::bytes::Bytes;
use keystead_client::{
    ClaimedItem, Leadership, LockGuard, Loss, Put, PutResult, SessionState, Txn, TxnResult,
};

use crate::call::Call;
use crate::client::Client;
use crate::error::{Error, Result};
use crate::fork::ProcessLocal;
use crate::session::Session;

/// A lock by name.
#[derive(Clone)]
pub struct Lock {
    client: Client,
    name: Bytes,
    by: SessionChoice,
}

/// The session that owns a lock.
#[derive(Clone, Default)]
pub(crate) enum SessionChoice {
    /// The client's shared session, with a TTL of ten seconds.
    #[default]
    Default,
    Ttl(Duration),
    Session(Session),
}

impl SessionChoice {
    /// `session` takes precedence over `ttl`.
    pub(crate) fn new(session: Option<Session>, ttl: Option<Duration>) -> SessionChoice {
        match (session, ttl) {
            (Some(session), _) => SessionChoice::Session(session),
            (None, Some(ttl)) => SessionChoice::Ttl(ttl),
            (None, None) => SessionChoice::Default,
        }
    }
}

/// Sets the session on any kind of lock of the client crate.
macro_rules! with_session_choice {
    ($taken:expr, $by:expr) => {
        match $by {
            SessionChoice::Default => $taken,
            SessionChoice::Ttl(ttl) => $taken.with_ttl(*ttl),
            SessionChoice::Session(session) => $taken.with_session(session.get()?),
        }
    };
}
pub(crate) use with_session_choice;

impl Client {
    /// A lock by name, owned by `session` or by the client's shared session with this `ttl`. Sends
    /// no request.
    pub fn lock(&self, name: Bytes, session: Option<Session>, ttl: Option<Duration>) -> Lock {
        Lock {
            client: self.clone(),
            name,
            by: SessionChoice::new(session, ttl),
        }
    }
}

impl Lock {
    /// The lock's name.
    pub fn name(&self) -> &Bytes {
        &self.name
    }

    /// Waits for the lock and takes it. Cancelling the call leaves no key behind that could own the
    /// lock.
    ///
    /// # Errors
    /// `LockTimeout`: another client still held the lock after `limit`. A limit of zero tries once,
    /// without waiting. `Unavailable`: the cluster did not respond. See
    /// [`client::Lock::try_lock_for`].
    pub fn lock(&self, limit: Option<Duration>) -> Call<Guard> {
        let this = self.clone();
        Call::new(async move {
            let lock = this.get()?;
            let guard = match limit {
                None => Some(lock.lock().await?),
                Some(Duration::ZERO) => lock.try_lock().await?,
                Some(limit) => lock.try_lock_for(limit).await?,
            };
            held_if_free(&this.client, guard)
                .ok_or_else(|| blocked(&this.client, &this.name, limit))
        })
    }

    /// Takes the lock if it is free.
    pub fn try_lock(&self) -> Call<Option<Guard>> {
        let this = self.clone();
        Call::new(async move { Ok(held_if_free(&this.client, this.get()?.try_lock().await?)) })
    }

    fn get(&self) -> Result<client::Lock> {
        let lock = self.client.get()?.lock(self.name.clone());
        Ok(with_session_choice!(lock, &self.by))
    }
}

/// The error for a lock that was not free within `limit`.
fn not_free(name: &Bytes, limit: Option<Duration>) -> Error {
    let (name, limit) = (String::from_utf8_lossy(name), limit.unwrap_or_default());
    if limit.is_zero() {
        return Error::lock_timeout(format!("{name:?} is already held"));
    }
    Error::lock_timeout(format!("timed out after {limit:?} waiting for {name:?}"))
}

/// Like [`not_free`], with the key that blocked the lock if that is not a holder's.
pub(crate) fn blocked(client: &Client, name: &Bytes, limit: Option<Duration>) -> Error {
    let mut error = not_free(name, limit);
    if let Some(key) = client.get().ok().and_then(|it| it.foreign_key(name)) {
        let key = String::from_utf8_lossy(&key);
        error.message += &format!(
            ": the key {key:?} below its name counts as a holder; rename the lock or that key"
        );
    }
    error
}

pub(crate) fn held_if_free(client: &Client, guard: Option<LockGuard>) -> Option<Guard> {
    guard.map(|guard| Guard::new(client, Held::Lock(guard)))
}

/// A held lock, leadership or claim on a queue item. Dropping the last clone releases it in the
/// background. In a forked child it is lost.
#[derive(Clone)]
pub struct Guard {
    facts: Arc<Facts>,
    held: Arc<ProcessLocal<Held>>,
}

struct Facts {
    /// Keeps the client alive, which revokes its leases when the process exits.
    _client: Client,
    fencing_token: i64,
    key: Bytes,
    lease: i64,
    item: Option<ItemFacts>,
    released: AtomicBool,
}

struct ItemFacts {
    value: Bytes,
    id: String,
    deliveries: i64,
}

pub(crate) enum Held {
    Lock(LockGuard),
    Leadership(Leadership),
    Item(Box<ClaimedItem>),
}

impl Held {
    fn guard(&self) -> &client::Guard {
        match self {
            Held::Lock(guard) => guard,
            Held::Leadership(leadership) => leadership,
            Held::Item(item) => item,
        }
    }
}

impl Guard {
    pub(crate) fn new(client: &Client, held: Held) -> Guard {
        let guard = held.guard();
        Guard {
            facts: Arc::new(Facts {
                _client: client.clone(),
                fencing_token: guard.fencing_token(),
                key: guard.key().clone(),
                lease: guard.lease(),
                item: match &held {
                    Held::Item(item) => Some(ItemFacts {
                        value: item.value().clone(),
                        id: item.id().to_owned(),
                        deliveries: item.deliveries().cast_signed(),
                    }),
                    _ => None,
                },
                released: AtomicBool::new(false),
            }),
            held: Arc::new(ProcessLocal::new(held)),
        }
    }

    /// A number that is higher for each later holder. For a leadership it is the term.
    pub fn fencing_token(&self) -> i64 {
        self.facts.fencing_token
    }

    /// The key that represents the lock.
    pub fn key(&self) -> &Bytes {
        &self.facts.key
    }

    /// The lease that the key is attached to.
    pub fn lease(&self) -> i64 {
        self.facts.lease
    }

    /// Whether the lock is held, according to the local clock. Sends no request.
    pub fn state(&self) -> SessionState {
        let forked = SessionState::Lost(Loss::Forked);
        self.held.get().map_or(forked, |held| held.guard().state())
    }

    /// Whether this process released it.
    pub fn is_released(&self) -> bool {
        self.facts.released.load(Ordering::Relaxed)
    }

    /// Fails if the lock is no longer held, according to the local clock.
    ///
    /// # Errors
    /// `LockLost`: it is no longer held.
    pub fn check(&self) -> Result<()> {
        match self.state() {
            SessionState::Lost(_) if self.is_released() => Err(Error::lock_lost("it was released")),
            SessionState::Lost(loss) => Err(Error::lock_lost(format!("the lock was lost: {loss}"))),
            SessionState::Active | SessionState::Suspect => Ok(()),
        }
    }

    /// Waits until the lock is lost or released.
    ///
    /// # Errors
    /// `DeadlineExceeded`: it was still held after `limit`.
    pub fn lost(&self, limit: Option<Duration>) -> Call<Loss> {
        let this = self.clone();
        Call::new(async move {
            Ok(match this.held.get() {
                Some(held) => held.guard().lost().await,
                None => Loss::Forked,
            })
        })
        .within(limit, |limit| {
            Error::deadline_exceeded(format!("not lost within {limit:?}"))
        })
    }

    /// Writes one key if the lock is still held, atomically.
    ///
    /// # Errors
    /// `LockLost`: the lock is no longer held; nothing was written.
    pub fn put(&self, put: Put) -> Call<PutResult> {
        let this = self.clone();
        Call::new(async move { Ok(this.get()?.guard().put_with(put).await?) })
    }

    /// Runs a transaction if the lock is still held, atomically.
    ///
    /// # Errors
    /// `LockLost`: the lock is no longer held; neither branch ran.
    pub fn txn(&self, txn: Txn) -> Call<TxnResult> {
        let this = self.clone();
        Call::new(async move { Ok(this.get()?.guard().txn(txn).await?) })
    }

    /// Changes the value that observers of the election see.
    ///
    /// # Errors
    /// `LockLost`: this candidate no longer leads. `InvalidArgument`: this guard is a lock's, not a
    /// leadership's.
    pub fn proclaim(&self, value: Bytes) -> Call<()> {
        let this = self.clone();
        Call::new(async move {
            match this.get()? {
                Held::Leadership(leadership) => leadership.proclaim(value).await?,
                _ => return Err(Error::invalid("only a leader can proclaim a value")),
            }
            Ok(())
        })
    }

    /// The value of the claimed queue item.
    ///
    /// # Errors
    /// `InvalidArgument`: this guard is not a claim.
    pub fn item(&self) -> Result<Bytes> {
        Ok(self.item_facts()?.value.clone())
    }

    /// The id of the claimed queue item.
    ///
    /// # Errors
    /// See [`Guard::item`].
    pub fn item_id(&self) -> Result<String> {
        Ok(self.item_facts()?.id.clone())
    }

    /// How often the queue item has been delivered, including this time.
    ///
    /// # Errors
    /// See [`Guard::item`].
    pub fn deliveries(&self) -> Result<i64> {
        Ok(self.item_facts()?.deliveries)
    }

    /// Says whether a claimed item has reached the application. Only then does the claim count as
    /// an attempt. A cancellation can cross a call's result, so only the binding knows.
    pub fn set_delivered(&self, is_delivered: bool) {
        if let Some(Held::Item(item)) = self.held.get() {
            item.set_delivered(is_delivered);
        }
    }

    fn item_facts(&self) -> Result<&ItemFacts> {
        self.facts.item.as_ref().ok_or_else(no_claim)
    }

    /// Acknowledges the claimed item, which removes it from its queue and ends the claim.
    ///
    /// # Errors
    /// `InvalidArgument`: this guard is not a claim. Otherwise see [`ClaimedItem::ack`].
    pub fn ack(&self) -> Call<()> {
        let this = self.clone();
        Call::new(async move { Ok(this.end_claim()?.ack().await?) })
    }

    /// Ends the claim. The item returns after `delay`, or moves to the dead-letter queue after its
    /// last attempt.
    ///
    /// # Errors
    /// `InvalidArgument`: this guard is not a claim. Otherwise see [`ClaimedItem::retry`].
    pub fn retry(&self, delay: Duration) -> Call<()> {
        let this = self.clone();
        Call::new(async move { Ok(this.end_claim()?.retry(delay).await?) })
    }

    fn end_claim(&self) -> Result<&ClaimedItem> {
        let Held::Item(item) = self.get()? else {
            return Err(no_claim());
        };
        self.facts.released.store(true, Ordering::Relaxed);
        Ok(item)
    }

    /// Releases the lock or resigns the leadership. Releasing it again does nothing. If the call is
    /// cancelled or dropped, the release continues in the background.
    ///
    /// # Errors
    /// `LockLost`: it had been lost before. `DeadlineExceeded`: the server has not responded yet;
    /// the release continues in the background.
    pub fn release(&self) -> Call<()> {
        let releasing = ReleaseOnDrop(self.clone());
        Call::new(async move {
            let this = releasing.guard();
            let held = this.get_held()?;
            if !this.facts.released.swap(true, Ordering::Relaxed) {
                match held {
                    Held::Lock(guard) => guard.unlock().await?,
                    Held::Leadership(leadership) => leadership.resign().await?,
                    Held::Item(item) => item.unlock().await?,
                }
            }
            Ok(())
        })
    }

    /// Releases the lock or resigns the leadership without waiting. Releasing it again does
    /// nothing.
    pub fn release_in_background(&self) {
        if let Some(held) = self.held.get()
            && !self.facts.released.swap(true, Ordering::Relaxed)
        {
            held.guard().release_in_background();
        }
    }

    fn get(&self) -> Result<&Held> {
        if self.is_released() {
            return Err(Error::lock_lost("it was released"));
        }
        self.get_held()
    }

    fn get_held(&self) -> Result<&Held> {
        let lost = || Error::lock_lost(format!("the lock was lost: {}", Loss::Forked));
        self.held.get().ok_or_else(lost)
    }
}

fn no_claim() -> Error {
    Error::invalid("this guard is not the claim of a queue item")
}

/// Releases a guard whose release was cancelled before it began.
struct ReleaseOnDrop(Guard);

impl ReleaseOnDrop {
    fn guard(&self) -> &Guard {
        &self.0
    }
}

impl Drop for ReleaseOnDrop {
    fn drop(&mut self) {
        self.0.release_in_background();
    }
}

impl fmt::Debug for Guard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Guard")
            .field("fencing_token", &self.facts.fencing_token)
            .finish_non_exhaustive()
    }
}
