//! Sessions.

use keystead_facade as facade;
use keystead_facade::words::{self, Word as _};
use keystead_facade::{Loss, SessionState};
use pyo3::prelude::*;

use crate::answer::answers;
use crate::args::{Data, Length, Ttl, one_key};
use crate::call::Call;
use crate::client::Client;

/// A lease that is kept alive.
#[pyclass(frozen, module = "keystead._native")]
pub(crate) struct Session(pub(crate) facade::Session);

impl From<facade::Session> for Session {
    fn from(session: facade::Session) -> Session {
        Session(session)
    }
}

#[pymethods]
impl Client {
    fn session(&self, ttl: Ttl) -> Call {
        self.0.session(ttl.0).into()
    }
}

#[pymethods]
impl Session {
    #[getter]
    fn lease(&self) -> i64 {
        self.0.lease()
    }

    #[getter]
    fn ttl(&self) -> f64 {
        self.0.ttl().as_secs_f64()
    }

    #[getter]
    fn state(&self) -> (&'static str, Option<&'static str>) {
        state(self.0.state())
    }

    #[getter]
    fn remaining(&self) -> f64 {
        self.0.remaining().as_secs_f64()
    }

    #[pyo3(signature = (timeout))]
    fn lost(&self, timeout: Option<Length>) -> Call {
        self.0.lost(timeout.map(|limit| limit.0)).into()
    }

    fn put(&self, key: Data, value: Data) -> PyResult<Call> {
        Ok(self.0.put(one_key(key)?, value.0).into())
    }

    fn close(&self) -> Call {
        self.0.close().into()
    }
}

/// The name of a state, and the cause of the loss if it is lost.
pub(crate) fn state(state: SessionState) -> (&'static str, Option<&'static str>) {
    (words::session_state(state), state.loss().map(Loss::word))
}

answers! {
    facade::Session => |_, it| Session::from(it);
    facade::Loss => |_, it| it.word();
}
