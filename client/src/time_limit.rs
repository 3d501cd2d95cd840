//! The time limit of a wait for a lock, a barrier or a queue item. "Held" and "empty" are facts
//! about the store, and a watch is silent during an outage too. So a wait ends at its limit only
//! with a read, or else with `Unavailable`.

use std::future::pending;
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tonic::Code;

use crate::client::Client;
use crate::types::backoff::ATTEMPTS;
use crate::types::error::{Error, Kind, Result, is_transient};

/// How long after its limit a wait still waits for the cluster's response. It is enough for a
/// leader election, and lets a short limit succeed on a slow cluster.
pub(crate) const OVERTIME: Duration = Duration::from_secs(3);

/// A time limit that has started.
#[derive(Clone, Copy)]
pub(crate) struct TimeLimit {
    /// `None` for an unlimited wait.
    deadline: Option<Instant>,
    /// How long the cluster may take to respond after the deadline.
    overtime: Duration,
    /// A transient failure is not retried.
    tries_once: bool,
}

impl TimeLimit {
    pub(crate) const NONE: TimeLimit = TimeLimit {
        deadline: None,
        overtime: OVERTIME,
        tries_once: false,
    };

    /// Starts a limit. One beyond the clock's range is unlimited.
    pub(crate) fn after(limit: Duration) -> TimeLimit {
        TimeLimit {
            deadline: Instant::now().checked_add(limit),
            overtime: OVERTIME,
            tries_once: false,
        }
    }

    /// Like [`TimeLimit::after`], but zero checks once, within the client's deadline.
    pub(crate) fn after_or_once(limit: Duration, client: &Client) -> TimeLimit {
        if !limit.is_zero() {
            return TimeLimit::after(limit);
        }
        TimeLimit {
            overtime: client.call_options().deadline,
            tries_once: true,
            ..TimeLimit::after(limit)
        }
    }

    /// The rest of this limit for a task of `runtime`. Its clock differs from the caller's once a
    /// test has paused time.
    pub(crate) fn on_clock_of(self, runtime: &Handle) -> TimeLimit {
        let deadline = self.deadline.and_then(|deadline| {
            let left = deadline.saturating_duration_since(Instant::now());
            let _entered = runtime.enter();
            Instant::now().checked_add(left)
        });
        TimeLimit { deadline, ..self }
    }

    pub(crate) fn has_passed(self) -> bool {
        self.deadline.is_some_and(|it| it <= Instant::now())
    }

    pub(crate) async fn passed(self) {
        match self.deadline {
            Some(deadline) => sleep_until(deadline).await,
            None => pending().await,
        }
    }

    /// Repeats `step` until it returns a result, with a backoff after transient failures.
    ///
    /// # Errors
    /// An error of `step` that is not transient. Otherwise see [`TimeLimit::enforce`].
    pub(crate) async fn repeat<T, F: Future<Output = Result<Option<T>>>>(
        self,
        client: &Client,
        question: &str,
        mut step: impl FnMut() -> F,
    ) -> Result<T> {
        let steps = async {
            let mut failures = 0_u32;
            loop {
                match step().await {
                    Ok(Some(result)) => return Ok(result),
                    Ok(None) => failures = 0,
                    Err(error) if is_transient(&error) && !self.tries_once => {
                        failures = failures.saturating_add(1);
                        sleep(ATTEMPTS.after(failures)).await;
                    }
                    Err(error) => return Err(error),
                }
            }
        };
        self.enforce(client, question, steps).await
    }

    /// Runs `wait`, which must end by itself at the limit if the cluster responds. If the limit has
    /// passed, the overtime starts now.
    ///
    /// # Errors
    /// `Unavailable`: the cluster did not respond in time, so `question` is open. It is never
    /// `DeadlineExceeded`, which callers report for a lock that is held or a queue that is empty.
    pub(crate) async fn enforce<T>(
        self,
        client: &Client,
        question: &str,
        wait: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        let Some(deadline) = self.deadline else {
            return wait.await;
        };
        let left = deadline.saturating_duration_since(Instant::now());
        let cause = match timeout(left.saturating_add(self.overtime), wait).await {
            Ok(Err(error)) if error.kind == Kind::DeadlineExceeded => error,
            Ok(result) => return result,
            Err(_) => client.channel().timeout_error(),
        };
        Err(Error {
            kind: Kind::Unavailable,
            code: Code::Unavailable,
            message: format!("cannot determine whether {question}: {}", cause.message),
            ..cause
        })
    }
}
