//! A run of a job: it claims the period, keeps a lease alive while the job runs, and records the result.

use std::time::{Duration, Instant};

use bytes::Bytes;
use keystead_proto::mvccpb::KeyValue;
use tokio::time::sleep;

use super::key;
use super::record::{JobResult, Record};
use super::tick::Ticks;
use crate::backoff::ATTEMPTS;
use crate::client::Client;
use crate::error::{Error, Outcome, Result};
use crate::kv::swap::{Change, Expected, Swap};
use crate::lock::queue_entry::{is_transient, lost};
use crate::lock::tenure::{KeyChange, Tenure};
use crate::session::Session;
use crate::session::state::{Loss, SessionState};

/// How long [`JobRun::finish`] waits for a server that does not answer.
const FINISH_LIMIT: Duration = Duration::from_secs(60);

/// How often a write with an unknown outcome is repeated.
const MAX_REPEATS: u32 = 3;

/// A run of a [`Job`](super::Job), which this process has to itself. Finish it with its result. If it is dropped
/// instead, or the process dies, the job counts as died. Stop its work when [`JobRun::lost`] returns.
pub struct JobRun {
    client: Client,
    key: Bytes,
    /// The revision of the record.
    revision: i64,
    record: Record,
    session: Session,
    tenure: Tenure,
    began: Instant,
}

impl JobRun {
    /// How long the run of a dead process counts as running. A process that is cut off for this long loses its run.
    pub const TTL: Duration = Duration::from_secs(60);

    /// Begins a run and its period, if the record is still that of `revision`.
    pub(super) async fn claim(
        client: &Client,
        name: &[u8],
        every: Duration,
        ticks: Option<Ticks>,
        revision: i64,
    ) -> Result<Option<JobRun>> {
        let session = client.session(JobRun::TTL).await?;
        let period = client.grant(every).await?;
        let record = Record {
            process: client.process(),
            every_secs: every.as_secs(),
            period: period.lease,
            term: period.header.raft_term,
            alive: session.lease(),
            ticks,
            result: None,
        };
        let key = key(name);
        let claimed = if period.ttl > every && record.ticks.is_none() {
            let message = format!("the shortest period on this server is {:?}", period.ttl);
            Err(Error::invalid(message))
        } else {
            write(client, &key, revision, &record).await
        };
        match claimed {
            Ok(Some(revision)) => {
                let run = JobRun {
                    client: client.clone(),
                    key,
                    revision,
                    record,
                    tenure: Tenure::new(session.handle().clone()),
                    session,
                    began: Instant::now(),
                };
                run.watch_record();
                Ok(Some(run))
            }
            not_claimed => {
                // The record may still be written late. Without its leases it does not hold up the next caller.
                let _ = tokio::join!(client.revoke(period.lease), session.close());
                not_claimed.map(|_| None)
            }
        }
    }

    /// Ends the run when its record is deleted or replaced, because another run may then begin.
    fn watch_record(&self) {
        let revision = self.revision;
        let judge = move |kv: &KeyValue| {
            (kv.mod_revision != revision).then_some(KeyChange::Gone(Loss::Revoked))
        };
        let (client, key) = (self.client.clone(), self.key.clone());
        let watch = self.tenure.clone().watch(client, key, judge);
        self.session.handle().run(watch);
    }

    /// Whether this process still has the job to itself, judged by the local clock. Makes no call to the server.
    pub fn held(&self) -> bool {
        self.state().loss().is_none()
    }

    /// The state of the run now, judged by the local clock. Makes no call to the server.
    pub fn state(&self) -> SessionState {
        self.tenure.state()
    }

    /// Waits until another run may begin: this process was cut off for almost a minute, the job's record was deleted or
    /// replaced, or the run was finished.
    pub async fn lost(&self) -> Loss {
        self.tenure.lost().await
    }

    /// The time until another run may begin, if no further renewal succeeds. See [`Guard::time_left`](crate::Guard::time_left).
    pub fn time_left(&self) -> Duration {
        self.tenure.time_left()
    }

    /// Records the result: the exit code, 0 for success, and the end of the output. Waits up to a minute for a server
    /// that does not answer.
    ///
    /// # Errors
    /// `LockLost`: the process was cut off from the servers for more than a minute, and another run has begun since.
    /// Otherwise see [`Client::txn`].
    pub async fn finish(&self, exit_code: i32, output: impl AsRef<[u8]>) -> Result<()> {
        let result = JobResult::new(exit_code, self.began.elapsed(), output.as_ref());
        let record = Record {
            result: Some(result),
            ..self.record.clone()
        };
        self.tenure.end();
        let recorded = self.store(&record).await;
        // Without a result the run counts as died, which it does only once its lease has ended.
        let _ = self.session.close().await;
        recorded
    }

    async fn store(&self, record: &Record) -> Result<()> {
        let ended = Instant::now();
        let mut failures = 0;
        loop {
            match write(&self.client, &self.key, self.revision, record).await {
                Ok(Some(_)) => return Ok(()),
                Ok(None) => return Err(lost("another run of this job has begun")),
                Err(error) if is_transient(&error) && ended.elapsed() < FINISH_LIMIT => {
                    failures += 1;
                    sleep(ATTEMPTS.after(failures)).await;
                }
                Err(error) => return Err(error),
            }
        }
    }
}

impl Drop for JobRun {
    fn drop(&mut self) {
        // The watch of the record would keep the session alive.
        self.tenure.end();
    }
}

/// Replaces the record of `revision`, and returns the new revision. `None` if another client has replaced it. A write
/// with an unknown outcome is repeated: the stored record then shows whether it was applied.
async fn write(
    client: &Client,
    key: &Bytes,
    revision: i64,
    record: &Record,
) -> Result<Option<i64>> {
    let value = record.value();
    let mut repeats = 0;
    loop {
        let swap = Swap {
            key: key.clone(),
            expected: Expected::ModRevision(revision),
            change: Change::Put(value.clone()),
        };
        match client.compare_and_swap(swap).await {
            Ok(done) if done.succeeded => return Ok(Some(done.header.revision)),
            Ok(done) => {
                let own = done.current.filter(|kv| kv.value == value);
                return Ok(own.map(|kv| kv.mod_revision));
            }
            Err(error) if error.outcome == Outcome::Unknown && repeats < MAX_REPEATS => {
                repeats += 1;
                sleep(ATTEMPTS.after(repeats)).await;
            }
            Err(error) => return Err(error),
        }
    }
}
