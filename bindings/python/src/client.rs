//! The client: connecting, views with other options, closing.

use std::path::PathBuf;

use keystead_facade as facade;
use keystead_facade::{Connect, call_options};
use pyo3::prelude::*;

use crate::args::{Data, DurationArg, length, refused};
use crate::call::Call;
use crate::errors::to_exception;
use crate::objects::Client;
use crate::output::timestamp;

/// The fields of Python's `ConnectionStatus`, with the counts together.
type ConnectionStatus = (bool, f64, Option<String>, Option<String>, [u64; 4]);

#[pymethods]
impl Client {
    /// Creates a client. The call returns it.
    #[staticmethod]
    #[pyo3(signature = (endpoints, *, user, password, ca, cert, key, server_name, insecure_skip_verify, namespace, deadline,
        requires_leader, dial_timeout, sync_interval, nameservers, profile, from_env, lazy, offline_start = false,
        spare_connection = true))]
    #[expect(
        clippy::too_many_arguments,
        reason = "Python callers pass them by keyword"
    )]
    fn open(
        py: Python<'_>,
        endpoints: Option<Vec<String>>,
        user: Option<String>,
        password: Option<String>,
        ca: Option<PathBuf>,
        cert: Option<PathBuf>,
        key: Option<PathBuf>,
        server_name: Option<String>,
        insecure_skip_verify: Option<bool>,
        namespace: Option<Data>,
        deadline: Option<DurationArg>,
        requires_leader: Option<bool>,
        dial_timeout: Option<DurationArg>,
        sync_interval: Option<DurationArg>,
        nameservers: Option<Vec<String>>,
        profile: Option<PathBuf>,
        from_env: bool,
        lazy: bool,
        offline_start: bool,
        spare_connection: bool,
    ) -> PyResult<Call> {
        let connect = Connect {
            endpoints,
            from_env,
            profile,
            user,
            password,
            ca,
            cert,
            key,
            server_name,
            insecure_skip_verify,
            namespace: namespace.map(|Data(prefix)| prefix),
            deadline: length(deadline),
            requires_leader,
            dial_timeout: length(dial_timeout),
            sync_interval: length(sync_interval),
            spare_connection: Some(spare_connection),
            nameservers: nameservers.unwrap_or_default(),
        };
        let builder = connect.builder(script(py)).map_err(refused)?;
        let open = facade::Client::open(builder, !lazy && !offline_start);
        Ok(open
            .map(move |client| client.with_offline_start(offline_start))
            .into())
    }

    /// The same client, limited to the keys that start with a prefix.
    fn namespace(&self, prefix: Data) -> Client {
        Client(self.0.namespace(&prefix.0))
    }

    /// The same client with other call options.
    fn with_options(
        &self,
        deadline: Option<DurationArg>,
        requires_leader: Option<bool>,
    ) -> PyResult<Client> {
        let options = call_options(self.0.call_options(), length(deadline), requires_leader);
        Ok(Client(self.0.with_options(options.map_err(refused)?)))
    }

    fn connection_status(&self, py: Python<'_>) -> PyResult<ConnectionStatus> {
        let it = self
            .0
            .connection_status()
            .map_err(|error| to_exception(py, error))?;
        let counts = [it.calls, it.failures, it.reconnections, it.lost_sessions];
        Ok((
            it.connected,
            timestamp(it.since),
            it.cause,
            it.endpoint,
            counts,
        ))
    }

    #[getter]
    fn endpoints(&self) -> Vec<String> {
        self.0.endpoints().to_vec()
    }

    /// Equal for clients that see the same keys: the endpoints and the namespace.
    #[getter]
    fn key_space(&self) -> (String, Vec<u8>) {
        (self.0.endpoints().join(","), self.0.key_prefix())
    }

    #[getter]
    fn deadline(&self) -> f64 {
        self.0.call_options().deadline().as_secs_f64()
    }

    #[getter]
    fn closed(&self) -> bool {
        self.0.is_closed()
    }
}

/// The name of the script or module that the interpreter runs, if there is one.
fn script(py: Python<'_>) -> Option<String> {
    let argv = py.import("sys").ok()?.getattr("argv").ok()?;
    let path: PathBuf = argv.get_item(0).ok()?.extract().ok()?;
    let name = match path.file_name()? {
        name if name == "__main__.py" => path.parent()?.file_name()?,
        name => name,
    };
    (name != "-c").then(|| name.to_string_lossy().into_owned())
}
