//! Service discovery. Metadata passes between Rust and Python as JSON text.

use std::sync::Arc;

use keystead_facade as facade;
use keystead_facade::words::Word as _;
use keystead_facade::{Endpoint, Loss, Pick, Register, RegistrationState, arguments};
use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use pyo3::types::PyBytes;

use crate::answer::answers;
use crate::args::{Data, Ttl, refused};
use crate::call::Call;
use crate::client::Client;
use crate::errors::to_exception;
use crate::lock::name;

/// A registered endpoint.
#[pyclass(frozen, module = "keystead._native")]
pub(crate) struct Registration(facade::Registration);

/// The current endpoints of a service.
#[pyclass(frozen, module = "keystead._native")]
pub(crate) struct Resolver(facade::Resolver);

impl From<facade::Registration> for Registration {
    fn from(registration: facade::Registration) -> Registration {
        Registration(registration)
    }
}

impl From<facade::Resolver> for Resolver {
    fn from(resolver: facade::Resolver) -> Resolver {
        Resolver(resolver)
    }
}

#[pymethods]
impl Client {
    #[pyo3(signature = (service, address, metadata, ttl))]
    fn register(
        &self,
        service: Data,
        address: String,
        metadata: &str,
        ttl: Option<Ttl>,
    ) -> PyResult<Call> {
        let register = Register::new(name(service)?, endpoint((address, metadata.to_owned()))?);
        let ttl = ttl.map_or(register.ttl, |ttl| ttl.0);
        Ok(self.0.register(Register { ttl, ..register }).into())
    }

    fn resolve(&self, service: Data) -> PyResult<Call> {
        Ok(self.0.resolve(name(service)?).into())
    }
}

#[pymethods]
impl Registration {
    #[getter]
    fn key<'py>(&self, py: Python<'py>) -> Bound<'py, PyBytes> {
        PyBytes::new(py, self.0.key())
    }

    #[getter]
    fn state(&self) -> (&'static str, Option<i64>, Option<&'static str>) {
        registration_state(self.0.state())
    }

    fn changed(&self, seen: SeenState) -> PyResult<Call> {
        Ok(self.0.changed(seen_state(seen)?).into())
    }

    fn withdraw(&self) -> Call {
        self.0.withdraw().into()
    }
}

/// A state in the form that [`registration_state`] returns.
type SeenState = (String, Option<i64>, Option<String>);

/// Addresses with their metadata as JSON.
type Found = Vec<(String, String)>;

#[pymethods]
impl Resolver {
    fn endpoints(&self, py: Python<'_>) -> PyResult<Found> {
        let found = self
            .0
            .endpoints()
            .map_err(|error| to_exception(py, error))?;
        Ok(endpoints(&found))
    }

    fn pick(&self, py: Python<'_>, random: bool) -> PyResult<Option<(String, String)>> {
        let how = if random {
            Pick::Random
        } else {
            Pick::RoundRobin
        };
        let found = self.0.pick(how).map_err(|error| to_exception(py, error))?;
        Ok(found.map(|endpoint| (endpoint.address, endpoint.metadata.to_string())))
    }

    fn changed(&self, seen: Found) -> PyResult<Call> {
        let seen: PyResult<Vec<Endpoint>> = seen.into_iter().map(endpoint).collect();
        Ok(self.0.changed(seen?).into())
    }

    fn sync(&self) -> Call {
        self.0.sync().into()
    }

    fn close(&self) {
        self.0.close();
    }
}

fn endpoints(found: &[Endpoint]) -> Found {
    let each = found.iter();
    each.map(|it| (it.address.clone(), it.metadata.to_string()))
        .collect()
}

fn endpoint((address, metadata): (String, String)) -> PyResult<Endpoint> {
    arguments::endpoint(address, &metadata).map_err(refused)
}

/// A registration's state: its name, the revision of the registration, and the loss before it.
fn registration_state(
    state: RegistrationState,
) -> (&'static str, Option<i64>, Option<&'static str>) {
    match state {
        RegistrationState::Registered { revision, after } => {
            ("registered", Some(revision), after.map(Loss::word))
        }
        RegistrationState::Lost(why) => ("lost", None, Some(why.word())),
        // A state that a newer client adds.
        _ => ("unknown", None, None),
    }
}

fn seen_state((name, revision, why): SeenState) -> PyResult<RegistrationState> {
    let why = why.map(|name| Loss::from_word(&name)).transpose();
    let why = why.map_err(refused)?;
    match (name.as_str(), revision, why) {
        ("registered", Some(revision), after) => {
            Ok(RegistrationState::Registered { revision, after })
        }
        ("lost", None, Some(why)) => Ok(RegistrationState::Lost(why)),
        _ => Err(PyValueError::new_err(
            "expected a state from Registration.state or changed()",
        )),
    }
}

answers! {
    facade::Registration => |_, it| Registration::from(it);
    facade::Resolver => |_, it| Resolver::from(it);
    facade::RegistrationState => |_, it| registration_state(it);
    Arc<[facade::Endpoint]> => |_, it| endpoints(&it);
}
