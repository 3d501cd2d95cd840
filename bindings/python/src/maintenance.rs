//! Converts a member's status, hash, alarms and snapshots.

use keystead_facade as facade;
use keystead_facade::enum_names::EnumName as _;
use pyo3::IntoPyObjectExt;
use pyo3::prelude::*;
use pyo3::types::PyBytes;

use crate::output::{list, responses};
use crate::records::Header;

fn status(py: Python<'_>, status: facade::Status) -> PyResult<Py<PyAny>> {
    let sizes = (
        status.db_size_bytes,
        status.db_size_in_use_bytes,
        status.db_size_quota_bytes,
    );
    let raft = (
        status.raft_index,
        status.raft_applied_index,
        status.raft_term,
    );
    let header = Header::from(status.header);
    let versions = (status.version, status.storage_version);
    (
        header,
        versions,
        sizes,
        status.leader,
        raft,
        status.is_learner,
        status.errors,
    )
        .into_py_any(py)
}

fn hash(hash: &facade::Hash) -> (Header, u32, i64, i64) {
    let header = Header::from(hash.header);
    (header, hash.hash, hash.compact_revision, hash.revision)
}

fn alarms(py: Python<'_>, alarms: facade::Alarms) -> PyResult<Py<PyAny>> {
    let each = alarms
        .alarms
        .into_iter()
        .map(|alarm| (alarm.member_id, alarm.kind.enum_name()).into_py_any(py));
    list(py, each.collect::<PyResult<_>>()?)
}

fn snapshot(py: Python<'_>, saved: facade::SavedSnapshot) -> PyResult<Py<PyAny>> {
    let digest = PyBytes::new(py, &saved.digest);
    (saved.size_bytes, digest, saved.version).into_py_any(py)
}

responses! {
    facade::Status => |py, it| status(py, it)?;
    facade::Hash => |_, it| hash(&it);
    facade::Alarms => |py, it| alarms(py, it)?;
    facade::SavedSnapshot => |py, it| snapshot(py, it)?;
}
