//! The loop of a candidate that does its work whenever it leads.

use std::error::Error as StdError;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::sleep;

use super::{Election, Leadership};
use crate::lease::session_source::SessionSource;
use crate::types::error::{Error, Kind, Result, is_transient};

/// The pause between two campaigns, so that work which fails at once does not flood the cluster.
const PAUSE: Duration = Duration::from_secs(1);

impl Election {
    /// Runs `work` whenever this candidate leads, and returns when the client
    /// [shuts down](crate::Client::shutdown).
    ///
    /// A loss of the leadership drops the future of `work`; tasks that it has spawned must stop by
    /// themselves. When `work` has ended in any way, the candidate resigns, waits a second and
    /// campaigns again. Errors of `work` and outages are logged. Dropping this future stops `work`
    /// and then resigns.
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
    /// Another campaign cannot succeed: the server refuses the user or the arguments, or the
    /// session of [`Election::with_session`] has ended.
    pub async fn lead<F>(
        &self,
        value: impl Into<Bytes>,
        mut work: impl FnMut(Arc<Leadership>) -> F,
    ) -> Result<()>
    where
        F: Future<Output = Result<(), Box<dyn StdError + Send + Sync>>>,
    {
        let (election, value) = (&self.name, value.into());
        loop {
            match self.campaign(value.clone()).await {
                Ok(leadership) => {
                    let term = Term(Arc::new(leadership));
                    let mut must_stop = self.client.sessions().ledger().leader_stop_signal();
                    tokio::select! {
                        biased;
                        _ = must_stop.wait_for(|it| *it) => {}
                        _ = term.0.lost() => {}
                        ended = work(term.0.clone()) => if let Err(error) = ended {
                            tracing::warn!(?election, %error, "the leader's work failed; resigning");
                        },
                    }
                }
                Err(error) if error.kind == Kind::Closed || self.is_stopping() => return Ok(()),
                Err(error) if self.may_succeed_after(&error) => {
                    tracing::warn!(?election, %error, "a campaign failed; retrying");
                }
                Err(error) => return Err(error),
            }
            if self.is_stopping() {
                return Ok(());
            }
            sleep(PAUSE).await;
        }
    }

    fn is_stopping(&self) -> bool {
        !self.client.tasks().admits_caller()
    }

    fn may_succeed_after(&self, error: &Error) -> bool {
        match error.kind {
            Kind::LeaseNotFound => matches!(self.session_source, SessionSource::Shared(_)),
            Kind::LockLost | Kind::NoSpace => true,
            _ => is_transient(error),
        }
    }
}

/// Resigns when it is dropped, even if the work has kept a reference to the leadership.
struct Term(Arc<Leadership>);

impl Drop for Term {
    fn drop(&mut self) {
        self.0.release_in_background();
    }
}
