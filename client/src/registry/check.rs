//! Health checks: runs a function of the application at intervals, and turns its results into a
//! verdict. This file does not talk to the cluster.

use std::convert::Infallible;
use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tokio::runtime::Handle;
use tokio::sync::{Mutex, oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::entry::{CheckFailure, MAX_REASON_BYTES};
use crate::types::error::{Error, Result};

const PANICKED: &str = "the check panicked";

/// A health check for [`Client::register_checked`](crate::Client::register_checked).
///
/// ```
/// # use keystead_client::Check;
/// # use std::time::Duration;
/// let check = Check {
///     interval: Duration::from_secs(1),
///     ..Check::new(|| async { Err("the queue is full".to_owned()) })
/// };
/// ```
#[derive(Clone, Debug)]
#[expect(clippy::exhaustive_structs)]
pub struct Check {
    /// The function to run.
    pub probe: Probe,
    /// The time from the start of one run to the start of the next; 2 s by default. Runs never
    /// overlap.
    pub interval: Duration,
    /// A run that takes longer has failed; 2 s by default.
    pub timeout: Duration,
    /// After this many failed runs in a row, a healthy endpoint leaves the registry; 3 by default.
    pub failure_threshold: u32,
    /// After this many passed runs in a row, a failing endpoint returns; 1 by default.
    pub success_threshold: u32,
}

/// The function of a [`Check`].
#[derive(Clone)]
pub struct Probe(Arc<dyn Fn() -> Run + Send + Sync>);

type Run = Pin<Box<dyn Future<Output = Result<(), String>> + Send>>;

/// Whether an endpoint counts as healthy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Healthy,
    Failing(CheckFailure),
}

impl Check {
    /// A check that calls `probe`, which returns the reason if the endpoint is not healthy. A panic
    /// counts as a failure. At the timeout the future is dropped. It must not block its thread: see
    /// [`Check::blocking`].
    ///
    /// It runs on the runtime that registered the endpoint, so it also fails while that runtime is
    /// blocked.
    pub fn new<F>(probe: impl Fn() -> F + Send + Sync + 'static) -> Check
    where
        F: Future<Output = Result<(), String>> + Send + 'static,
    {
        Check {
            probe: Probe(Arc::new(move || Box::pin(probe()))),
            interval: Duration::from_secs(2),
            timeout: Duration::from_secs(2),
            failure_threshold: 3,
            success_threshold: 1,
        }
    }

    /// Like [`Check::new`] for a function that may block, for example on a mutex. It runs on a
    /// thread of its own. While a call hangs, every run fails by the timeout and the function is
    /// not called again.
    pub fn blocking(probe: impl Fn() -> Result<(), String> + Send + 'static) -> Check {
        let probe = Arc::new(Mutex::new(probe));
        Check::new(move || {
            let probe = probe.clone();
            async move {
                let probe = probe.lock_owned().await;
                let (response, responded) = oneshot::channel();
                // Not `spawn_blocking`: a runtime that shuts down would wait for a call that hangs.
                let thread = std::thread::Builder::new().name("keystead-check".to_owned());
                let started = thread.spawn(move || response.send(probe()));
                started
                    .map_err(|error| format!("could not start a thread for the check: {error}"))?;
                responded.await.unwrap_or_else(|_| Err(PANICKED.to_owned()))
            }
        })
    }

    /// Checks the options.
    ///
    /// # Errors
    /// `InvalidArgument`: the interval, the timeout or a threshold is 0.
    pub fn validate(&self) -> Result<()> {
        let options = [
            ("interval", self.interval.is_zero()),
            ("timeout", self.timeout.is_zero()),
            ("failure threshold", self.failure_threshold == 0),
            ("success threshold", self.success_threshold == 0),
        ];
        match options.into_iter().find(|&(_, is_zero)| is_zero) {
            Some((name, _)) => Err(Error::invalid(format!(
                "a check's {name} must be greater than 0"
            ))),
            None => Ok(()),
        }
    }

    /// Runs the check once, within its timeout.
    ///
    /// # Errors
    /// The reason of the failure, in at most 512 bytes.
    pub async fn run(&self) -> Result<(), String> {
        self.run_on(&Handle::current()).await
    }

    async fn run_on(&self, runtime: &Handle) -> Result<(), String> {
        // The task contains a panic, and dropping the set aborts it.
        let mut task = JoinSet::new();
        let Probe(probe) = self.probe.clone();
        task.spawn_on(async move { probe().await }, runtime);
        match timeout(self.timeout, task.join_next()).await {
            Ok(Some(Ok(result))) => result.map_err(shorten),
            Ok(Some(Err(error))) if error.is_cancelled() => {
                Err("the runtime of the check has shut down".to_owned())
            }
            Ok(_) => Err(PANICKED.to_owned()),
            Err(_) => Err(format!(
                "the check did not finish within {:?}",
                self.timeout
            )),
        }
    }

    /// Runs the check at its interval. It publishes every change of the verdict, and every failure
    /// while failing.
    pub(super) async fn repeat(
        &self,
        runtime: &Handle,
        verdicts: &watch::Sender<Verdict>,
    ) -> Infallible {
        let mut streak = 0;
        let mut started = Instant::now();
        loop {
            sleep(self.interval.saturating_sub(started.elapsed())).await;
            started = Instant::now();
            let result = self.run_on(runtime).await;
            verdicts.send_if_modified(|verdict| self.count(result, verdict, &mut streak));
        }
    }

    /// Applies a result to `verdict`, and returns whether to publish that. `streak` counts the
    /// results in a row that contradict the verdict.
    fn count(&self, result: Result<(), String>, verdict: &mut Verdict, streak: &mut u32) -> bool {
        let threshold = match (&mut *verdict, &result) {
            (Verdict::Healthy, Ok(())) => {
                *streak = 0;
                return false;
            }
            (Verdict::Failing(failure), Err(reason)) => {
                *streak = 0;
                failure.reason.clone_from(reason);
                return true;
            }
            (Verdict::Healthy, Err(_)) => self.failure_threshold,
            (Verdict::Failing(_), Ok(())) => self.success_threshold,
        };
        *streak += 1;
        if *streak < threshold {
            return false;
        }
        *streak = 0;
        *verdict = Verdict::of(result);
        true
    }
}

fn shorten(mut reason: String) -> String {
    let mut ends = (0..=MAX_REASON_BYTES).rev();
    reason.truncate(ends.find(|&end| reason.is_char_boundary(end)).unwrap_or(0));
    reason
}

impl Verdict {
    /// The verdict that begins now with `result`.
    pub(super) fn of(result: Result<(), String>) -> Verdict {
        match result {
            Ok(()) => Verdict::Healthy,
            Err(reason) => Verdict::Failing(CheckFailure {
                reason,
                since: SystemTime::now(),
                maintenance: false,
            }),
        }
    }
}

impl fmt::Debug for Probe {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Probe")
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    #[test]
    fn the_verdict_changes_only_after_enough_results_in_a_row() {
        let check = Check {
            failure_threshold: 3,
            success_threshold: 2,
            ..Check::new(|| async { Ok(()) })
        };
        let (mut verdict, mut streak) = (Verdict::Healthy, 0);
        let verdicts = "--+---+-++--+".chars().map(|result| {
            let result = if result == '+' {
                Ok(())
            } else {
                Err(String::new())
            };
            check.count(result, &mut verdict, &mut streak);
            if verdict == Verdict::Healthy {
                '+'
            } else {
                '-'
            }
        });
        assert_eq!(verdicts.collect::<String>(), "+++++----++++");
    }

    #[tokio::test]
    async fn a_panic_fails_and_a_long_reason_is_cut_between_characters() {
        for (check, reason) in [
            (
                Check::new(|| async { panic!("expected") }),
                PANICKED.to_owned(),
            ),
            (
                Check::new(|| -> Run { panic!("expected") }),
                PANICKED.to_owned(),
            ),
            (Check::blocking(|| panic!("expected")), PANICKED.to_owned()),
            (Check::blocking(|| Err("€".repeat(1000))), "€".repeat(170)),
        ] {
            let timeout = Duration::MAX;
            assert_eq!(Check { timeout, ..check }.run().await, Err(reason));
        }
    }

    #[tokio::test]
    async fn a_function_that_hangs_fails_and_is_not_called_again_meanwhile() {
        let calls = Arc::new(AtomicUsize::new(0));
        let (release, released) = std::sync::mpsc::channel::<()>();
        let counted = calls.clone();
        let mut check = Check::blocking(move || {
            counted.fetch_add(1, Ordering::Relaxed);
            let _ = released.recv();
            Ok(())
        });
        check.timeout = Duration::from_millis(10);
        for _ in 0..3 {
            assert_eq!(
                check.run().await,
                Err("the check did not finish within 10ms".to_owned())
            );
        }
        assert!(calls.load(Ordering::Relaxed) <= 1);
        drop(release);
        check.timeout = Duration::from_secs(60);
        assert_eq!(check.run().await, Ok(()));
    }
}
