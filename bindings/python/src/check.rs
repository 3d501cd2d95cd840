//! Health checks. `_check.py` runs the application's function.

use std::path::PathBuf;

use keystead_facade as facade;
use keystead_facade::CheckOptions;
use pyo3::prelude::*;
use pyo3::types::PyString;

use crate::args::{Data, DurationArg, Ttl, Whole, refused};
use crate::call::Call;
use crate::objects::{CheckRunner, Client};
use crate::registry::register;

#[pymethods]
impl Client {
    /// Without a `url` the check is a function, and the call comes with its runner.
    #[pyo3(signature = (service, address, metadata, tags, ttl, *, url, interval, timeout, failure_threshold, success_threshold, ca, cert, key,
        server_name, insecure_skip_verify))]
    #[expect(clippy::too_many_arguments, reason = "they are Python's keywords")]
    fn register_checked(
        &self,
        service: Data,
        address: String,
        metadata: &str,
        tags: Vec<String>,
        ttl: Option<Ttl>,
        url: Option<&str>,
        interval: Option<DurationArg>,
        timeout: Option<DurationArg>,
        failure_threshold: Option<Whole>,
        success_threshold: Option<Whole>,
        ca: Option<PathBuf>,
        cert: Option<PathBuf>,
        key: Option<PathBuf>,
        server_name: Option<String>,
        insecure_skip_verify: bool,
    ) -> PyResult<(Call, Option<CheckRunner>)> {
        let register = register(service, address, metadata, tags, ttl)?;
        let options = CheckOptions {
            interval: interval.map(|interval| interval.0),
            timeout: timeout.map(|timeout| timeout.0),
            failure_threshold: failure_threshold.map(|runs| runs.0),
            success_threshold: success_threshold.map(|runs| runs.0),
            ca,
            cert,
            key,
            server_name,
            insecure_skip_verify,
        };
        let (check, runner) = match url {
            Some(url) => (facade::Check::url(url, &options).map_err(refused)?, None),
            None => {
                let (check, runner) = facade::Check::function(&options).map_err(refused)?;
                (check, Some(CheckRunner(runner)))
            }
        };
        Ok((self.0.register_checked(register, check).into(), runner))
    }
}

#[pymethods]
impl CheckRunner {
    fn next(&self) -> Call {
        self.0.next().into()
    }

    /// Blocks until the function is due, and returns false once the check has ended. Unlike `next().wait()` it does not wake up to look for
    /// signals, which only the main thread handles.
    fn wait(&self, py: Python<'_>) -> bool {
        let next = self.0.next();
        let due = py.detach(|| next.wait_unless_cancelled(None, facade::Op::default()));
        matches!(due, Ok(Some(_)))
    }

    /// `reason` is None if the check has passed.
    fn respond(&self, reason: Option<Bound<'_, PyString>>) {
        // The text of an exception may have lone surrogates, from a file name that is not UTF-8.
        let reason = reason.map(|reason| reason.to_string_lossy().into_owned());
        self.0.respond(reason.map_or(Ok(()), Err));
    }
}
