//! A run of a job: it keeps a lease alive while the job runs, and records the result.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use keystead_proto::mvccpb::KeyValue;

use super::protocol;
use super::record::{JobResult, Record};
use crate::client::Client;
use crate::lease::session::Session;
use crate::lease::session_source::DEFAULT_TTL;
use crate::lock::ownership::{KeyChange, Ownership};
use crate::types::error::Result;
use crate::types::session_state::{Loss, SessionState};

/// A run of a [`Job`](super::Job), which this process has to itself. Finish it with its result. If
/// it is dropped instead, or the process dies, the job counts as died. Stop its work when
/// [`JobRun::lost`] returns.
#[must_use = "a run that is dropped without `finish` counts as died"]
pub struct JobRun {
    client: Client,
    key: Bytes,
    session: Session,
    ownership: Ownership,
    began: Instant,
    tick: Option<i64>,
}

debug_fields!(JobRun, |it| key: it.key, lease: it.session.lease());

impl JobRun {
    /// The default of [`Job::with_ttl`](super::Job::with_ttl), the same as that of a lock.
    pub const TTL: Duration = DEFAULT_TTL;

    /// The run that `session` has claimed.
    pub(super) fn new(client: Client, key: Bytes, session: Session, tick: Option<i64>) -> JobRun {
        // Its work may still go on when the client is closed, so the next run must not start at
        // once.
        session.handle().set_expires_on_close(true);
        let run = JobRun {
            client,
            key,
            ownership: Ownership::new(session.handle().clone()),
            session,
            began: Instant::now(),
            tick,
        };
        run.watch_record();
        run
    }

    /// Ends the run when its record is deleted or replaced, because another run may then begin.
    fn watch_record(&self) {
        let alive = self.session.lease();
        let judge = move |kv: &KeyValue| {
            let is_own = Record::read(&kv.value).is_some_and(|record| record.alive == alive);
            (!is_own).then_some(KeyChange::Gone(Loss::Revoked))
        };
        let (client, key) = (self.client.clone(), self.key.clone());
        let watch = self.ownership.clone().watch(client, key, judge);
        self.session.handle().run(watch);
    }

    /// The scheduled time that this run is for. `None` for a job with a period that was started
    /// without a tick.
    pub fn tick(&self) -> Option<SystemTime> {
        Some(UNIX_EPOCH + Duration::from_secs(self.tick?.try_into().ok()?))
    }

    /// Whether this process still has the job to itself, according to the local clock. Makes no
    /// call to the server.
    pub fn held(&self) -> bool {
        self.state().loss().is_none()
    }

    /// The state of the run now, according to the local clock. Makes no call to the server.
    pub fn state(&self) -> SessionState {
        self.ownership.state()
    }

    /// Waits until the work must stop: this process was cut off for almost the TTL, the job's
    /// record was deleted or replaced, the client was closed, or the run was finished.
    pub async fn lost(&self) -> Loss {
        self.ownership.lost().await
    }

    /// The time until another run may begin, if no further renewal succeeds. See
    /// [`Guard::time_left`](crate::Guard::time_left).
    pub fn time_left(&self) -> Duration {
        self.ownership.time_left()
    }

    /// Records the result: the exit code, 0 for success, and the end of the output. Waits up to a
    /// minute for a server that does not respond.
    ///
    /// # Errors
    /// `LockLost`: the process was cut off from the servers for longer than the TTL, and another
    /// run has begun since. Otherwise see [`Client::txn`].
    pub async fn finish(&self, exit_code: i32, output: impl AsRef<[u8]>) -> Result<()> {
        let result = JobResult::new(exit_code, self.began.elapsed(), output.as_ref());
        self.ownership.end();
        let alive = self.session.lease();
        let recorded = protocol::finish(&self.client, &self.key, alive, &result).await;
        // Without a result the run counts as died, which it does only once its lease has ended.
        let _ = self.session.close().await;
        recorded
    }
}

impl Drop for JobRun {
    fn drop(&mut self) {
        self.session.handle().set_expires_on_close(false);
        // The watch of the record would keep the session alive.
        self.ownership.end();
    }
}
