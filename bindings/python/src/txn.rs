//! Transactions: compares and operations.

use keystead_facade as facade;
use keystead_facade::{Delete, Operand, Range, Txn};
use pyo3::exceptions::PyTypeError;
use pyo3::prelude::*;

use crate::args::{Data, LeaseId, Natural, keys, variant};
use crate::call::Call;
use crate::kv::{put, read};
use crate::objects::Client;

/// One compare of a transaction.
#[pyclass(frozen, module = "keystead", from_py_object)]
#[derive(Clone)]
pub(crate) struct Compare(pub(crate) facade::Compare);

#[pymethods]
impl Compare {
    /// `field` and `relation` are names. `operand` is a number, or bytes for the field `value`.
    #[new]
    #[pyo3(signature = (key, end, prefix, field, relation, operand, from_key=None))]
    fn new(
        key: Option<Data>,
        end: Option<Data>,
        prefix: Option<Data>,
        field: &str,
        relation: &str,
        operand: &Bound<'_, PyAny>,
        from_key: Option<Data>,
    ) -> PyResult<Compare> {
        let number = || operand.extract::<Natural>().map(|number| number.0);
        let operand = match field {
            "value" => Operand::Value(operand.extract::<Data>()?.0),
            "lease" => Operand::Lease(operand.extract::<LeaseId>()?.0),
            "version" => Operand::Version(number()?),
            "create_revision" => Operand::CreateRevision(number()?),
            "mod_revision" => Operand::ModRevision(number()?),
            other => return Err(PyTypeError::new_err(format!("a key has no field {other}"))),
        };
        let relation = variant(relation)?;
        Ok(Compare(facade::Compare {
            keys: keys(key, end, prefix, from_key)?,
            relation,
            operand,
        }))
    }

    fn __bool__(&self) -> PyResult<bool> {
        let text =
            "a compare has no truth value: pass it to a transaction, which the server evaluates";
        Err(PyTypeError::new_err(text))
    }
}

/// One operation of a transaction.
#[pyclass(frozen, module = "keystead", from_py_object)]
#[derive(Clone)]
pub(crate) struct Op(pub(crate) facade::TxnOp);

#[pymethods]
impl Op {
    #[staticmethod]
    fn put(
        key: Data,
        value: Option<Data>,
        lease: Option<LeaseId>,
        prev_kv: bool,
        ignore_value: bool,
        ignore_lease: bool,
    ) -> PyResult<Op> {
        let put = put(key, value, lease, prev_kv, ignore_value, ignore_lease)?;
        Ok(Op(facade::TxnOp::Put(put)))
    }

    #[staticmethod]
    #[expect(
        clippy::too_many_arguments,
        reason = "Python callers pass them by keyword"
    )]
    #[pyo3(signature = (
        key, end, prefix, from_key, limit, sort_by, descending, keys_only, count_only,
        revision = Natural(0), min_mod_revision = Natural(0), max_mod_revision = Natural(0),
        min_create_revision = Natural(0), max_create_revision = Natural(0), serializable = false,
    ))]
    fn get(
        key: Option<Data>,
        end: Option<Data>,
        prefix: Option<Data>,
        from_key: Option<Data>,
        limit: Natural,
        sort_by: Option<&str>,
        descending: bool,
        keys_only: bool,
        count_only: bool,
        revision: Natural,
        min_mod_revision: Natural,
        max_mod_revision: Natural,
        min_create_revision: Natural,
        max_create_revision: Natural,
        serializable: bool,
    ) -> PyResult<Op> {
        let keys = keys(key, end, prefix, from_key)?;
        let range = Range {
            revision: revision.0,
            min_mod_revision: min_mod_revision.0,
            max_mod_revision: max_mod_revision.0,
            min_create_revision: min_create_revision.0,
            max_create_revision: max_create_revision.0,
            serializable,
            ..read(keys, limit, sort_by, descending, keys_only, count_only)?
        };
        Ok(Op(facade::TxnOp::Range(range)))
    }

    #[staticmethod]
    fn delete(
        key: Option<Data>,
        end: Option<Data>,
        prefix: Option<Data>,
        from_key: Option<Data>,
        prev_kv: bool,
    ) -> PyResult<Op> {
        let keys = keys(key, end, prefix, from_key)?;
        Ok(Op(facade::TxnOp::Delete(Delete { keys, prev_kv })))
    }

    /// A nested transaction.
    #[staticmethod]
    fn txn(when: Vec<Compare>, then: Vec<Op>, otherwise: Vec<Op>) -> Op {
        Op(facade::TxnOp::Txn(txn(when, then, otherwise)))
    }
}

#[pymethods]
impl Client {
    fn txn(&self, when: Vec<Compare>, then: Vec<Op>, otherwise: Vec<Op>, once: bool) -> Call {
        let txn = txn(when, then, otherwise);
        if once {
            self.0.once(txn).into()
        } else {
            self.0.txn(txn).into()
        }
    }
}

/// Builds a transaction.
pub(crate) fn txn(when: Vec<Compare>, then: Vec<Op>, otherwise: Vec<Op>) -> Txn {
    Txn {
        when: when.into_iter().map(|compare| compare.0).collect(),
        then: then.into_iter().map(|op| op.0).collect(),
        otherwise: otherwise.into_iter().map(|op| op.0).collect(),
    }
}
