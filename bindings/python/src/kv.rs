//! Reads and writes of keys.

use keystead_facade::enum_names::EnumName as _;
use keystead_facade::{KeyRange, Put, Range, Scan, Sort, SortBy, arguments};
use pyo3::prelude::*;

use crate::args::{Data, LeaseId, Natural, condition, keys, refused};
use crate::call::Call;
use crate::objects::{Client, Scanner};
use crate::records::WithKeys;

#[pymethods]
impl Client {
    /// Takes the arguments of `range_of`.
    #[expect(
        clippy::too_many_arguments,
        reason = "Python callers pass them by keyword"
    )]
    fn range(
        &self,
        key: Option<Data>,
        end: Option<Data>,
        prefix: Option<Data>,
        from_key: Option<Data>,
        limit: Natural,
        revision: Natural,
        sort_by: Option<&str>,
        descending: bool,
        serializable: bool,
        keys_only: bool,
        count_only: bool,
        min_mod_revision: Natural,
        max_mod_revision: Natural,
        min_create_revision: Natural,
        max_create_revision: Natural,
    ) -> PyResult<Call> {
        let range = Range {
            keys: keys(key, end, prefix, from_key)?,
            limit: limit.0,
            revision: revision.0,
            sort: sort(sort_by, descending)?,
            serializable,
            keys_only,
            count_only,
            min_mod_revision: min_mod_revision.0,
            max_mod_revision: max_mod_revision.0,
            min_create_revision: min_create_revision.0,
            max_create_revision: max_create_revision.0,
        };
        let call = self.0.range(range);
        Ok(if count_only {
            call.into()
        } else {
            call.map(WithKeys).into()
        })
    }

    #[expect(
        clippy::too_many_arguments,
        reason = "Python callers pass them by keyword"
    )]
    fn scan(
        &self,
        key: Option<Data>,
        end: Option<Data>,
        prefix: Option<Data>,
        from_key: Option<Data>,
        revision: Natural,
        page: Natural,
        keys_only: bool,
        serializable: bool,
    ) -> PyResult<Scanner> {
        let scan = Scan {
            keys: keys(key, end, prefix, from_key)?,
            revision: revision.0,
            page: page.0,
            keys_only,
            serializable,
        };
        Ok(Scanner(self.0.scan(scan)))
    }

    #[expect(
        clippy::too_many_arguments,
        reason = "Python callers pass them by keyword"
    )]
    fn put(
        &self,
        key: Data,
        value: Option<Data>,
        lease: Option<LeaseId>,
        prev_kv: bool,
        ignore_value: bool,
        ignore_lease: bool,
        if_mod_revision: Option<Natural>,
        if_value: Option<Data>,
        if_missing: bool,
        if_present: bool,
    ) -> PyResult<Call> {
        let put = put(key, value, lease, prev_kv, ignore_value, ignore_lease)?;
        Ok(
            match condition(if_mod_revision, if_value, if_missing, if_present)? {
                None => self.0.put(put).into(),
                Some(expected) => self.0.put_if(put, expected).into(),
            },
        )
    }

    #[expect(
        clippy::too_many_arguments,
        reason = "Python callers pass them by keyword"
    )]
    fn delete(
        &self,
        key: Option<Data>,
        end: Option<Data>,
        prefix: Option<Data>,
        from_key: Option<Data>,
        prev_kv: bool,
        if_mod_revision: Option<Natural>,
        if_value: Option<Data>,
    ) -> PyResult<Call> {
        let keys = keys(key, end, prefix, from_key)?;
        let expected = condition(if_mod_revision, if_value, false, false)?;
        let delete = arguments::delete(keys, prev_kv, expected.as_ref()).map_err(refused)?;
        Ok(match expected {
            None => self.0.delete(delete).into(),
            Some(expected) => self.0.delete_if(delete, expected).into(),
        })
    }
}

/// Builds a put from Python's arguments.
pub(crate) fn put(
    key: Data,
    value: Option<Data>,
    lease: Option<LeaseId>,
    prev_kv: bool,
    ignore_value: bool,
    ignore_lease: bool,
) -> PyResult<Put> {
    let value = value.map(|Data(value)| value);
    let lease = lease.map(|LeaseId(lease)| lease);
    arguments::put(key.0, value, lease, prev_kv, ignore_value, ignore_lease).map_err(refused)
}

/// Builds a read inside a transaction from Python's arguments.
pub(crate) fn read(
    keys: KeyRange,
    limit: Natural,
    sort_by: Option<&str>,
    descending: bool,
    keys_only: bool,
    count_only: bool,
) -> PyResult<Range> {
    Ok(Range {
        limit: limit.0,
        sort: sort(sort_by, descending)?,
        keys_only,
        count_only,
        ..Range::new(keys)
    })
}

fn sort(by: Option<&str>, descending: bool) -> PyResult<Option<Sort>> {
    let by = by
        .map(SortBy::from_enum_name)
        .transpose()
        .map_err(refused)?;
    Ok(arguments::sort(by, descending))
}
