//! The health check of a registration: a URL that the I/O thread asks, or a function that the
//! language runs.
//!
//! ```text
//!   the I/O thread                          a thread or task of the language
//!   interval ─► a run is due ─────────────► runner.next()
//!   timeout  ◄─ passed, or the reason ◄──── runner.answer(function())
//! ```
//!
//! The I/O thread keeps the time. So a check also fails if the language never gets to it, as with a
//! blocked event loop.

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use keystead_client as client;
use keystead_client::Tls;
use keystead_client::mutex::Mutex;
use keystead_probes::Probe;
use tokio::sync::{mpsc, oneshot};

use crate::call::Call;
use crate::connect;
use crate::error::Error;
use crate::fork::ProcessLocal;
use crate::refused::Refused;

/// The reason of a check whose [`CheckRunner`] was dropped.
const ABANDONED: &str = "the thread or task that ran the check has ended";

/// A health check for [`Client::register_checked`](crate::Client::register_checked).
#[derive(Debug)]
pub struct Check(pub(crate) client::Check);

/// What an application says about a check. The rest has the client's defaults.
#[derive(Clone, Debug, Default)]
#[allow(
    missing_docs,
    reason = "they are the fields of the client's Check and Tls"
)]
pub struct CheckOptions {
    pub interval: Option<Duration>,
    pub timeout: Option<Duration>,
    pub failure_threshold: Option<i64>,
    pub success_threshold: Option<i64>,
    /// This and the following options are only for a URL with TLS.
    pub ca: Option<PathBuf>,
    pub cert: Option<PathBuf>,
    pub key: Option<PathBuf>,
    pub server_name: Option<String>,
    pub insecure_skip_verify: bool,
}

impl Check {
    /// A check that asks a server at an `http://`, `https://`, `tcp://`, `grpc://` or `grpcs://`
    /// URL.
    ///
    /// # Errors
    /// The URL or an option is wrong, or a TLS file cannot be used.
    pub fn url(url: &str, options: &CheckOptions) -> Result<Check, Refused> {
        let probe = Probe::with_tls(url, &options.tls()?);
        let probe = probe.map_err(|error| Refused::Value(error.to_string()))?;
        options.apply(probe.into_check())
    }

    /// A check that the language runs. Its loop must have started before the registration, which
    /// waits for the first response.
    ///
    /// # Errors
    /// An option is wrong.
    pub fn function(options: &CheckOptions) -> Result<(Check, CheckRunner), Refused> {
        if options.tls()? != Tls::default() {
            return Err(Refused::Combination(
                "TLS options are for a check with a URL, not with a function",
            ));
        }
        // Runs never overlap, so one place is enough.
        let (due, runs) = mpsc::channel(1);
        let check = options.apply(client::Check::new(move || ask(due.clone())))?;
        let runner = CheckRunner(Arc::new(ProcessLocal::new(Runs {
            timeout: check.0.timeout,
            due: tokio::sync::Mutex::new(runs),
            current: Mutex::default(),
        })));
        Ok((check, runner))
    }
}

/// Takes the response to one run. It is closed once the run has timed out.
type Reply = oneshot::Sender<Result<(), String>>;

async fn ask(due: mpsc::Sender<Reply>) -> Result<(), String> {
    let (reply, response) = oneshot::channel();
    due.send(reply).await.map_err(|_| ABANDONED)?;
    response.await.map_err(|_| ABANDONED)?
}

impl CheckOptions {
    fn apply(&self, check: client::Check) -> Result<Check, Refused> {
        let failures = threshold(self.failure_threshold, "failure")?;
        let successes = threshold(self.success_threshold, "success")?;
        let check = client::Check {
            interval: self.interval.unwrap_or(check.interval),
            timeout: self.timeout.unwrap_or(check.timeout),
            failure_threshold: failures.unwrap_or(check.failure_threshold),
            success_threshold: successes.unwrap_or(check.success_threshold),
            ..check
        };
        check
            .validate()
            .map_err(|error| Refused::Value(error.message))?;
        Ok(Check(check))
    }

    fn tls(&self) -> Result<Tls, Refused> {
        Ok(Tls {
            ca: self.ca.clone(),
            identity: connect::identity(self.cert.clone(), self.key.clone())?,
            server_name: self.server_name.clone(),
            dangerously_skip_verify: self.insecure_skip_verify,
        })
    }
}

fn threshold(runs: Option<i64>, name: &str) -> Result<Option<u32>, Refused> {
    let checked = runs.map(|runs| {
        let refused = |_| {
            format!(
                "a check's {name} threshold must be 1 to {}, not {runs}",
                u32::MAX
            )
        };
        u32::try_from(runs).map_err(refused).map_err(Refused::Value)
    });
    checked.transpose()
}

/// The language's side of [`Check::function`]. One loop waits for `next`, runs the function and
/// calls `response`. So a function that hangs is not started again, while the runs that become due
/// meanwhile fail by their timeout.
#[derive(Clone)]
pub struct CheckRunner(Arc<ProcessLocal<Runs>>);

struct Runs {
    timeout: Duration,
    due: tokio::sync::Mutex<mpsc::Receiver<Reply>>,
    /// The run that `next` returned last, until it gets a response.
    current: Mutex<Option<Reply>>,
}

impl CheckRunner {
    /// Waits until a run is due, and returns the check's timeout, after which the language should
    /// cancel the function if it can. `None` once the registration has ended or failed, or its call
    /// was dropped.
    pub fn next(&self) -> Call<Option<Duration>> {
        let this = self.clone();
        Call::new(async move {
            let runs = this.0.get().ok_or_else(Error::forked)?;
            let mut due = runs.due.lock().await;
            while let Some(reply) = due.recv().await {
                if !reply.is_closed() {
                    *runs.current.lock() = Some(reply);
                    return Ok(Some(runs.timeout));
                }
            }
            Ok(None)
        })
    }

    /// Reports the result of the run that `next` returned last, with the reason if it has failed. A
    /// response after the timeout is ignored. Never waits.
    pub fn respond(&self, result: Result<(), String>) {
        if let Some(reply) = self.0.get().and_then(|runs| runs.current.lock().take()) {
            let _ = reply.send(result);
        }
    }
}

impl fmt::Debug for CheckRunner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("CheckRunner")
    }
}
