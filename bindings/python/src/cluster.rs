//! Converts the members of a cluster.

use keystead_facade as facade;
use keystead_facade::Member;
use pyo3::IntoPyObjectExt;
use pyo3::prelude::*;

use crate::output::{list, responses};

fn members(py: Python<'_>, members: Vec<Member>) -> PyResult<Py<PyAny>> {
    let each = members.into_iter().map(|it| member(py, it));
    list(py, each.collect::<PyResult<_>>()?)
}

fn member(py: Python<'_>, member: Member) -> PyResult<Py<PyAny>> {
    let Member {
        id,
        name,
        peer_urls,
        client_urls,
        is_learner,
    } = member;
    (id, name, peer_urls, client_urls, is_learner).into_py_any(py)
}

responses! {
    facade::Members => |py, it| members(py, it.members)?;
    facade::AddedMember => |py, it| member(py, it.member)?;
}
