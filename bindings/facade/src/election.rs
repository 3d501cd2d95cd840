//! Elections.

use std::sync::Arc;
use std::time::Duration;

use keystead_client as client;
use keystead_client::bytes::Bytes;
use keystead_client::{KeyValue, LeaderEvent};
use tokio::sync::{Mutex, watch};

use crate::call::Call;
use crate::client::Client;
use crate::error::{Error, Result};
use crate::fork::ProcessLocal;
use crate::lock::{Guard, Held, SessionChoice, blocked, with_session_choice};
use crate::prefetch::{Prefetch, Reservation};
use crate::session::Session;

/// An election by name.
#[derive(Clone)]
pub struct Election {
    client: Client,
    name: Bytes,
    by: SessionChoice,
}

impl Client {
    /// An election by name. Candidates use `session`, or the client's shared session with this
    /// `ttl`. Sends no request.
    pub fn election(
        &self,
        name: Bytes,
        session: Option<Session>,
        ttl: Option<Duration>,
    ) -> Election {
        Election {
            client: self.clone(),
            name,
            by: SessionChoice::new(session, ttl),
        }
    }
}

impl Election {
    /// The election's name.
    pub fn name(&self) -> &Bytes {
        &self.name
    }

    /// Campaigns and waits until this candidate is elected. Cancelling the call withdraws the
    /// candidate.
    ///
    /// # Errors
    /// `LockTimeout`: another candidate still led after `limit`. A limit of zero tries once. See
    /// [`client::Election::campaign`].
    pub fn campaign(&self, value: Bytes, limit: Option<Duration>) -> Call<Guard> {
        let this = self.clone();
        Call::new(async move {
            let election = this.get()?;
            let won = match limit {
                None => Some(election.campaign(value).await?),
                Some(Duration::ZERO) => election.try_campaign(value).await?,
                Some(limit) => election.try_campaign_for(value, limit).await?,
            };
            let leadership = won.ok_or_else(|| blocked(&this.client, &this.name, limit))?;
            Ok(Guard::new(&this.client, Held::Leadership(leadership)))
        })
    }

    /// Whether candidates use a session of the application.
    pub fn has_own_session(&self) -> bool {
        matches!(self.by, SessionChoice::Session(_))
    }

    /// Reads the current leader's key, with the value that it proclaimed last.
    pub fn leader(&self) -> Call<Option<KeyValue>> {
        let this = self.clone();
        Call::new(async move { Ok(this.get()?.leader().await?) })
    }

    /// Observes the election: who leads now, and every change. Sends no request.
    pub fn observe(&self) -> LeaderObserver {
        LeaderObserver {
            election: self.clone(),
            begun: Arc::new(ProcessLocal::new((
                Mutex::new(None),
                watch::Sender::new(false),
            ))),
            prefetch: Prefetch::new(),
        }
    }

    fn get(&self) -> Result<client::Election> {
        let election = self.client.get()?.election(self.name.clone());
        Ok(with_session_choice!(election, &self.by))
    }
}

/// The client's observer from the first call on, and whether it was closed.
type Observation = (Mutex<Option<client::Observer>>, watch::Sender<bool>);

/// A stream of the leaders of an election.
#[derive(Clone)]
pub struct LeaderObserver {
    election: Election,
    begun: Arc<ProcessLocal<Observation>>,
    prefetch: Arc<Prefetch<LeaderEvent>>,
}

impl LeaderObserver {
    /// Waits for the next change of leader or value. Cancelling the call loses no change.
    ///
    /// # Errors
    /// `DeadlineExceeded`: there was no change within `limit`. `Closed`: the observer was closed.
    /// See [`client::Observer::next`].
    pub fn next(&self, limit: Option<Duration>) -> Call<Reservation<LeaderEvent>> {
        let this = self.clone();
        Call::new(async move {
            let (begun, is_closed) = this.begun.get().ok_or_else(Error::forked)?;
            let mut is_closed = is_closed.subscribe();
            let next = async {
                let mut begun = begun.lock().await;
                let observer = match &mut *begun {
                    Some(observer) => observer,
                    none => none.insert(this.election.get()?.observe()),
                };
                let fetch = async { Ok(Some(vec![observer.next().await?])) };
                let reserved = this.prefetch.reserve(1, fetch).await;
                Ok(reserved.expect("an observer never ends"))
            };
            tokio::select! {
                biased;
                () = async { drop(is_closed.wait_for(|it| *it).await) } => {}
                next = next => return next,
            }
            begun.lock().await.take();
            Err(Error {
                message: "the observer was closed".to_owned(),
                ..Error::closed()
            })
        })
        .within(limit, |limit| {
            Error::deadline_exceeded(format!("no change within {limit:?}"))
        })
    }

    /// Closes the observer. Waiting and later calls fail with `Closed`. Does nothing in a forked
    /// child.
    pub fn close(&self) {
        if let Some((begun, is_closed)) = self.begun.get() {
            is_closed.send_replace(true);
            // Otherwise a waiting call drops it.
            if let Ok(mut observer) = begun.try_lock() {
                observer.take();
            }
        }
    }
}
