//! A run of a job: it claims the period, keeps a lease alive while the job runs, and records the result.

use std::time::{Duration, Instant};

use bytes::Bytes;
use tokio::time::sleep;

use super::record::{JobResult, Record};
use super::{ALIVE_TTL, key};
use crate::backoff::ATTEMPTS;
use crate::client::Client;
use crate::error::{Error, Outcome, Result};
use crate::kv::swap::{Change, Expected, Swap};
use crate::lock::queue_entry::{is_transient, lost};
use crate::session::Session;

/// How long [`JobRun::finish`] waits for a server that does not answer.
const FINISH_LIMIT: Duration = Duration::from_secs(60);

/// How often a write with an unknown outcome is repeated.
const MAX_REPEATS: u32 = 3;

/// A run of a [`Job`](super::Job), which this process has to itself. Finish it with its result. If it is dropped
/// instead, or the process dies, the job counts as died.
pub struct JobRun {
    client: Client,
    key: Bytes,
    /// The revision of the record.
    revision: i64,
    record: Record,
    session: Session,
    began: Instant,
}

impl JobRun {
    /// Begins a run and its period, if the record is still that of `revision`.
    pub(super) async fn claim(
        client: &Client,
        name: &[u8],
        every: Duration,
        revision: i64,
    ) -> Result<Option<JobRun>> {
        let session = client.session(ALIVE_TTL).await?;
        let period = client.grant(every).await?;
        let record = Record {
            process: client.process(),
            every_secs: every.as_secs(),
            period: period.lease,
            term: period.header.raft_term,
            alive: session.lease(),
            result: None,
        };
        let key = key(name);
        let claimed = if period.ttl > every {
            let message = format!("the shortest period on this server is {:?}", period.ttl);
            Err(Error::invalid(message))
        } else {
            write(client, &key, revision, &record).await
        };
        match claimed {
            Ok(Some(revision)) => Ok(Some(JobRun {
                client: client.clone(),
                key,
                revision,
                record,
                session,
                began: Instant::now(),
            })),
            not_claimed => {
                // The record may still be written late. Without its leases it does not hold up the next caller.
                let _ = tokio::join!(client.revoke(period.lease), session.close());
                not_claimed.map(|_| None)
            }
        }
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
        let ended = Instant::now();
        let mut failures = 0;
        loop {
            match write(&self.client, &self.key, self.revision, &record).await {
                Ok(Some(_)) => break,
                Ok(None) => return Err(lost("another run of this job has begun")),
                Err(error) if is_transient(&error) && ended.elapsed() < FINISH_LIMIT => {
                    failures += 1;
                    sleep(ATTEMPTS.after(failures)).await;
                }
                Err(error) => return Err(error),
            }
        }
        // The result is recorded, so no client asks for this lease any more.
        let _ = self.session.close().await;
        Ok(())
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
