//! The loop of a candidate that does its work whenever it leads.

use std::error::Error as StdError;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;

use bytes::Bytes;
use tokio::time::sleep;

use super::retry::{CampaignFailure, RetryPolicy};
use super::{Election, Leadership};
use crate::lease::session_source::SessionSource;
use crate::types::error::{Kind, Result};

type WorkResult = Result<(), Box<dyn StdError + Send + Sync>>;

impl Election {
    /// Runs `work` whenever this candidate leads, and returns when the client
    /// [shuts down](crate::Client::shutdown).
    ///
    /// A loss of the leadership drops the future of `work`; tasks that it has spawned must stop by
    /// themselves. When `work` has ended in any way, the candidate resigns, waits a second and
    /// campaigns again. Errors and panics of `work` are logged, and so are outages. Dropping this
    /// future stops `work` and then resigns. The manual's page on locks has the rules for
    /// long-running candidates, which all languages share.
    ///
    /// ```no_run
    /// # fn example(client: keystead_client::Client) {
    /// let election = client.election("elections/scheduler");
    /// tokio::spawn(async move {
    ///     election.lead("10.0.0.1:8080", |leadership| async move {
    ///         loop {
    ///             leadership.put("schedule", "written by the leader").await?;
    ///             tokio::time::sleep(std::time::Duration::from_secs(60)).await;
    ///         }
    ///     }).await
    /// });
    /// # }
    /// ```
    ///
    /// # Errors
    /// Another campaign cannot succeed: the server refuses the arguments, or the session of
    /// [`Election::with_session`] has ended. Without [`Election::with_retry_refusals`], also when
    /// the server refuses the user.
    pub async fn lead<F>(
        &self,
        value: impl Into<Bytes>,
        mut work: impl FnMut(Arc<Leadership>) -> F,
    ) -> Result<()>
    where
        F: Future<Output = Result<(), Box<dyn StdError + Send + Sync>>>,
    {
        let (election, value) = (&self.name, value.into());
        let policy = RetryPolicy {
            has_own_session: matches!(self.session_source, SessionSource::Own(_)),
            retry_refusals: self.retry_refusals,
        };
        loop {
            let error = match self.campaign(value.clone()).await {
                Ok(leadership) => {
                    let term = Term(Arc::new(leadership));
                    let mut must_stop = self.client.sessions().ledger().leader_stop_signal();
                    // In a block, so that a panic before the work's first `await` is caught too.
                    let working = async { work(term.0.clone()).await };
                    tokio::select! {
                        biased;
                        _ = must_stop.wait_for(|it| *it) => {}
                        _ = term.0.lost() => {}
                        ended = panic_as_error(working) => if let Err(error) = ended {
                            tracing::warn!(?election, %error, "the leader's work failed; resigning");
                        },
                    }
                    None
                }
                Err(error) if error.kind == Kind::Closed => return Ok(()),
                Err(error) => Some(error),
            };
            if self.is_stopping() {
                return Ok(());
            }

            let failure = error.as_ref().map(|it| CampaignFailure {
                kind: it.kind,
                retryable: it.retryable,
            });
            let Some(pause) = policy.pause_after(failure) else {
                return error.map_or(Ok(()), Err);
            };
            if let Some(error) = error {
                tracing::warn!(?election, %error, "a campaign failed; retrying");
            }
            sleep(pause).await;
        }
    }

    fn is_stopping(&self) -> bool {
        !self.client.tasks().admits_caller()
    }
}

async fn panic_as_error(work: impl Future<Output = WorkResult>) -> WorkResult {
    let mut work = pin!(work);
    poll_fn(|context| {
        let polled = catch_unwind(AssertUnwindSafe(|| work.as_mut().poll(context)));
        polled.unwrap_or_else(|_| Poll::Ready(Err("it panicked".into())))
    })
    .await
}

/// Resigns when it is dropped, even if the work has kept a reference to the leadership.
struct Term(Arc<Leadership>);

impl Drop for Term {
    fn drop(&mut self) {
        self.0.release_in_background();
    }
}
