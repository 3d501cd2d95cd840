//! Sessions.

use keystead_facade as facade;
use keystead_facade::enum_names::{self, EnumName as _};
use keystead_facade::{Loss, SessionState};
use pyo3::prelude::*;

use crate::objects::Session;
use crate::output::responses;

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
}

/// The name of a state, and the cause of the loss if it is lost.
pub(crate) fn state(state: SessionState) -> (&'static str, Option<&'static str>) {
    (
        enum_names::session_state(state),
        state.loss().map(Loss::enum_name),
    )
}

responses! {
    facade::Loss => |_, it| it.enum_name();
}
