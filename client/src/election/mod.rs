//! Elections. Candidates join a queue like that of a lock. Each candidate's key holds a value, and
//! the oldest key belongs to the leader.

mod lead;
pub(crate) mod observe;
pub(crate) mod retry;

use std::ops::Deref;
use std::time::Duration;

use bytes::Bytes;
use keystead_proto::mvccpb::KeyValue;

use crate::client::Client;
use crate::kv::put::Put;
use crate::kv::range::{Order, Range};
use crate::lease::session::Session;
use crate::lease::session_source::SessionSource;
use crate::lock::acquisition::{AcquireRequest, WhenHeld, acquire};
use crate::lock::guard::Guard;
use crate::lock::queue;
use crate::lock::queue_entry::oldest_entries;
use crate::txn::Txn;
use crate::types::error::{Error, Result};

/// A named election. Candidates become leader in the order in which they campaigned. Candidates of
/// a Go `concurrency.Election` with the same name are in the same queue.
///
/// ```no_run
/// # async fn example(client: keystead_client::Client) -> keystead_client::Result<()> {
/// let election = client.election("elections/scheduler");
/// let leadership = election.campaign("10.0.0.1:8080").await?;
/// leadership.put("schedule", "written by the leader").await?;
/// leadership.proclaim("10.0.0.1:8081").await?;
/// leadership.resign().await?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
#[must_use = "an election does nothing until `campaign` or `lead` is awaited"]
pub struct Election {
    client: Client,
    name: Bytes,
    session_source: SessionSource,
    retry_refusals: bool,
}

debug_fields!(Election, |it| name: it.name);

impl Client {
    /// Returns an election by name, without a call to the server. By default candidates use the
    /// session with a TTL of ten seconds that this client shares between its locks and elections.
    pub fn election(&self, name: impl Into<Bytes>) -> Election {
        Election {
            client: self.until_sessions_end(),
            name: name.into(),
            session_source: SessionSource::default(),
            retry_refusals: false,
        }
    }
}

impl Election {
    /// The same election, with the client's shared session of this TTL. If a leader dies, the next
    /// candidate waits this long.
    pub fn with_ttl(self, ttl: Duration) -> Election {
        Election {
            session_source: SessionSource::Shared(ttl),
            ..self
        }
    }

    /// The same election, with `session` for candidates.
    pub fn with_session(self, session: &Session) -> Election {
        Election {
            session_source: SessionSource::Own(Box::new(session.clone())),
            ..self
        }
    }

    /// The same election, whose [`Election::lead`] keeps campaigning after a refusal that an
    /// operator can repair, such as a missing permission or a wrong password. By default it returns
    /// that error.
    pub fn with_retry_refusals(self, retry_refusals: bool) -> Election {
        Election {
            retry_refusals,
            ..self
        }
    }

    /// Becomes a candidate with `value`, and waits until it is the leader. Dropping the future
    /// withdraws the candidate; it cannot become leader later.
    ///
    /// # Errors
    /// See [`Lock::lock`](crate::Lock::lock).
    pub async fn campaign(&self, value: impl Into<Bytes>) -> Result<Leadership> {
        let won = self.acquire(value.into(), WhenHeld::Wait).await?;
        won.ok_or_else(|| {
            Error::invalid_response("a waiting candidate returned without the leadership")
        })
    }

    /// Becomes the leader if there is none. Otherwise returns `None`.
    ///
    /// # Errors
    /// See [`Election::campaign`].
    pub async fn try_campaign(&self, value: impl Into<Bytes>) -> Result<Option<Leadership>> {
        self.acquire(value.into(), WhenHeld::GiveUp).await
    }

    /// Campaigns for `limit`. `None` if another candidate still leads. See
    /// [`Lock::try_lock_for`](crate::Lock::try_lock_for), also for the errors.
    pub async fn try_campaign_for(
        &self,
        value: impl Into<Bytes>,
        limit: Duration,
    ) -> Result<Option<Leadership>> {
        self.acquire(value.into(), WhenHeld::WaitFor(limit)).await
    }

    async fn acquire(&self, value: Bytes, when_held: WhenHeld) -> Result<Option<Leadership>> {
        let request = AcquireRequest {
            prefix: queue(&self.name),
            contenders: queue(&self.name),
            permits: 1,
            value,
            when_held,
            with: Txn::default(),
        };
        let acquired = acquire(&self.client, &self.session_source, request).await?;
        Ok(acquired.map(Leadership))
    }

    /// The key of the current leader with the latest proclaimed value; `None` when there is no
    /// leader.
    ///
    /// # Errors
    /// See [`Client::range`].
    pub async fn leader(&self) -> Result<Option<KeyValue>> {
        let range = Range {
            keys_only: false,
            ..oldest_entries(&queue(&self.name), 1, Order::Ascending)
        };
        let read = self.client.range(range).await?;
        Ok(read.kvs.into_iter().next())
    }
}

/// A leadership that was won. See [`Guard`] for its other methods.
#[derive(Debug)]
#[must_use = "dropping it resigns at once; keep it in a variable while leading"]
pub struct Leadership(Guard);

impl Leadership {
    /// The number of this term, which is higher for every later leader. It is the same as the
    /// fencing token.
    pub fn term(&self) -> i64 {
        self.0.fencing_token()
    }

    /// Changes the value that observers see.
    ///
    /// # Errors
    /// `LockLost`: this candidate is not the leader any more, and the value was not changed.
    /// Otherwise see [`Client::txn`].
    pub async fn proclaim(&self, value: impl Into<Bytes>) -> Result<()> {
        let put = Put {
            // An operator may have moved the key to the lease of a handover.
            ignore_lease: true,
            ..Put::new(self.0.key().clone(), value)
        };
        self.0.put_with(put).await?;
        Ok(())
    }

    /// Resigns, so that the next candidate becomes leader.
    ///
    /// # Errors
    /// `LockLost`: this candidate was not the leader any more. `DeadlineExceeded`: no response yet;
    /// resigning continues in the background.
    pub async fn resign(&self) -> Result<()> {
        self.0.release().await
    }
}

impl Deref for Leadership {
    type Target = Guard;

    fn deref(&self) -> &Guard {
        &self.0
    }
}
