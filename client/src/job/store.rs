//! What a job needs from the cluster and the host. The client implements it, and so does the
//! simulation, which therefore runs the real protocol.

use std::time::{Duration, SystemTime};

use bytes::Bytes;
use tokio::time::{Instant, sleep_until};

use super::record::Record;
use crate::client::Client;
use crate::lease::grant::Granted;
use crate::lease::session::Session;
use crate::lease::time_to_live::TimeToLive;
use crate::process::Process;
use crate::txn::swap::{Change, Expected, Swap};
use crate::types::backoff::ATTEMPTS;
use crate::types::error::Result;

pub(super) trait Store {
    /// A lease that is kept alive until it is closed or dropped.
    type Session;

    fn now(&self) -> SystemTime;

    fn process(&self) -> Process;

    /// Whether connections fail because a certificate is not accepted.
    fn is_untrusted(&self) -> bool;

    /// The revision of the key, and its record.
    async fn read(&self, key: &Bytes) -> Result<(i64, Option<Record>)>;

    /// Writes the record if the key still has `revision`, and returns whether it had.
    async fn replace(&self, key: &Bytes, revision: i64, record: &Record) -> Result<bool>;

    async fn grant(&self, ttl: Duration) -> Result<Granted>;

    async fn revoke(&self, lease: i64) -> Result<()>;

    async fn time_to_live(&self, lease: i64) -> Result<TimeToLive>;

    async fn open_session(&self, ttl: Duration) -> Result<Self::Session>;

    /// The lease of the session, unless the session is lost.
    fn lease(session: &Self::Session) -> Option<i64>;

    async fn close_session(session: Self::Session);

    /// Waits before the next poll, at most until `limit`. `polls` have seen no change. A process
    /// that dies changes no key, so a watch would not do.
    async fn pause(&self, polls: u32, limit: Instant);

    async fn is_alive(&self, lease: i64) -> Result<bool> {
        Ok(self.time_to_live(lease).await?.remaining.is_some())
    }

    /// Whether the run of `record` has failed or died. `None` while it goes on.
    async fn has_failed(&self, record: &Record) -> Result<Option<bool>> {
        Ok(match &record.result {
            Some(result) => Some(result.exit_code != 0),
            None if self.is_alive(record.alive).await? && !failpoint!(OverlapJobRuns) => None,
            None => Some(true),
        })
    }
}

impl Store for Client {
    type Session = Session;

    fn now(&self) -> SystemTime {
        SystemTime::now()
    }

    fn is_untrusted(&self) -> bool {
        self.channel().balancer.is_untrusted()
    }

    fn process(&self) -> Process {
        Client::process(self)
    }

    async fn read(&self, key: &Bytes) -> Result<(i64, Option<Record>)> {
        let stored = self.get(key.clone()).await?;
        Ok(stored.map_or((0, None), |kv| (kv.mod_revision, Record::read(&kv.value))))
    }

    async fn replace(&self, key: &Bytes, revision: i64, record: &Record) -> Result<bool> {
        let swap = Swap {
            key: key.clone(),
            expected: Expected::ModRevision(revision),
            change: Change::Put(record.value()),
        };
        Ok(self.compare_and_swap(swap).await?.succeeded)
    }

    async fn grant(&self, ttl: Duration) -> Result<Granted> {
        Client::grant(self, ttl).await
    }

    async fn revoke(&self, lease: i64) -> Result<()> {
        Client::revoke(self, lease).await.map(drop)
    }

    async fn time_to_live(&self, lease: i64) -> Result<TimeToLive> {
        Client::time_to_live(self, lease).await
    }

    async fn open_session(&self, ttl: Duration) -> Result<Session> {
        self.session(ttl).await
    }

    fn lease(session: &Session) -> Option<i64> {
        session.state().loss().is_none().then(|| session.lease())
    }

    async fn close_session(session: Session) {
        // A lease that cannot be revoked expires.
        let _ = session.close().await;
    }

    async fn pause(&self, polls: u32, limit: Instant) {
        sleep_until(limit.min(Instant::now() + ATTEMPTS.after(polls))).await;
    }
}
