//! Reads and writes of keys.

use keystead_facade as facade;
use keystead_facade::{Compact, Error, Range, Result, Scan, Sort, SortBy, arguments};

use crate::arguments::{Options, flag, ks_bytes, ks_keys, numbered, options};
use crate::call::{ks_call, prepare, prepare_read};
use crate::client::ks_client;
use crate::error::{ks_error, now};
use crate::handles::{self, handle};

/// By which field a result is sorted.
#[repr(C)]
pub enum ks_sort {
    /// In the order of the keys, which costs nothing.
    None = 0,
    /// By key, for `descending`.
    Key = 1,
    /// By the number of writes.
    Version = 2,
    /// By the revision at which the keys were created.
    CreateRevision = 3,
    /// By the revision of the last write.
    ModRevision = 4,
    /// By value.
    Value = 5,
}
numbered!(ks_sort: None Key Version CreateRevision ModRevision Value);

fn sort(by: i32, descending: flag) -> Result<Option<Sort>> {
    let by = match ks_sort::read(by)? {
        ks_sort::None => None,
        ks_sort::Key => Some(SortBy::Key),
        ks_sort::Version => Some(SortBy::Version),
        ks_sort::CreateRevision => Some(SortBy::CreateRevision),
        ks_sort::ModRevision => Some(SortBy::ModRevision),
        ks_sort::Value => Some(SortBy::Value),
    };
    Ok(arguments::sort(by, descending.is_set()))
}

/// The options of a read. What is 0 has its default.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_range_options {
    /// `sizeof(ks_range_options)`.
    pub size: usize,
    /// The highest number of keys in the result. By default all.
    pub limit: i64,
    /// Reads the keys as they were at this revision. By default as they are now.
    pub revision: i64,
    /// A `ks_sort`.
    pub sort: i32,
    /// The highest first.
    pub descending: flag,
    /// Any member responds with what it knows, which may be old.
    pub serializable: flag,
    /// The result has no values.
    pub keys_only: flag,
    /// The result has only the number of keys.
    pub count_only: flag,
    /// Leaves out keys that were last written before this revision.
    pub min_mod_revision: i64,
    /// Leaves out keys that were last written after this revision.
    pub max_mod_revision: i64,
    /// Leaves out keys that were created before this revision.
    pub min_create_revision: i64,
    /// Leaves out keys that were created after this revision.
    pub max_create_revision: i64,
}

// SAFETY: it begins with its size, and has only numbers and flags.
unsafe impl Options for ks_range_options {
    const NAME: &'static str = "ks_range_options";
}

/// # Safety
/// The pointers are valid.
pub(crate) unsafe fn range(keys: ks_keys, given: *const ks_range_options) -> Result<Range> {
    // SAFETY: the caller promises it.
    let (keys, given) = unsafe { (keys.read()?, options(given)?) };
    Ok(Range {
        keys,
        limit: arguments::natural(given.limit)?,
        revision: arguments::natural(given.revision)?,
        sort: sort(given.sort, given.descending)?,
        serializable: given.serializable.is_set(),
        keys_only: given.keys_only.is_set(),
        count_only: given.count_only.is_set(),
        min_mod_revision: arguments::natural(given.min_mod_revision)?,
        max_mod_revision: arguments::natural(given.max_mod_revision)?,
        min_create_revision: arguments::natural(given.min_create_revision)?,
        max_create_revision: arguments::natural(given.max_create_revision)?,
    })
}

/// Reads a range of keys, all at one revision. `options` may be NULL. Result: a `ks_range_result`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_range(
    client: *mut ks_client,
    keys: ks_keys,
    options: *const ks_range_options,
) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare_read(|| unsafe { Ok(handles::get(client)?.range(range(keys, options)?)) })
}

/// The options of a scan. What is 0 has its default.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_scan_options {
    /// `sizeof(ks_scan_options)`.
    pub size: usize,
    /// Reads the keys as they were at this revision. By default as they are when the scan begins.
    pub revision: i64,
    /// The highest number of keys of a page. By default the client chooses it.
    pub page: i64,
    /// The result has no values.
    pub keys_only: flag,
    /// Any member responds with what it knows, which may be old.
    pub serializable: flag,
}

// SAFETY: it begins with its size, and has only numbers and flags.
unsafe impl Options for ks_scan_options {
    const NAME: &'static str = "ks_scan_options";
}

/// A read of any size in pages, all at one revision.
pub struct ks_scanner(());
handle!(ks_scanner => facade::Scanner, "scanner");

/// Prepares a scan. Sends no request. `options` may be NULL. NULL, with an error, if an argument is wrong.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_scan(
    client: *mut ks_client,
    keys: ks_keys,
    options: *const ks_scan_options,
    error: *mut *mut ks_error,
) -> *mut ks_scanner {
    // SAFETY: the program passes valid pointers, as the header says.
    unsafe {
        now(error, std::ptr::null_mut(), || {
            let given = crate::arguments::options(options)?;
            let keys = keys.read()?;
            let scan = Scan {
                revision: arguments::natural(given.revision)?,
                keys_only: given.keys_only.is_set(),
                serializable: given.serializable.is_set(),
                page: arguments::natural(given.page)?,
                keys,
            };
            Ok(handles::add(handles::get(client)?.scan(scan)))
        })
    }
}

/// The options of a write. What is 0 has its default.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_put_options {
    /// `sizeof(ks_put_options)`.
    pub size: usize,
    /// Attaches the key to this lease, which deletes it when it ends.
    pub lease: i64,
    /// The result has the key as it was before.
    pub prev_kv: flag,
    /// Keeps the key's value, and only changes its lease. The call's value must be NULL.
    pub ignore_value: flag,
    /// Keeps the key's lease.
    pub ignore_lease: flag,
    /// Writes only if the key does not exist.
    pub if_missing: flag,
    /// Writes only if the key exists.
    pub if_present: flag,
    /// Writes only if the last write to the key was at this revision. 0 is no condition: use `ks_put_if` if the key may be missing.
    pub if_mod_revision: i64,
    /// Writes only if the key has this value. Not compared if NULL.
    pub if_value: ks_bytes,
}

// SAFETY: it begins with its size, and has only numbers, flags and pointers.
unsafe impl Options for ks_put_options {
    const NAME: &'static str = "ks_put_options";
}

impl ks_put_options {
    /// Refuses options with a condition, where the call cannot have one.
    pub(crate) fn without_condition(&self) -> Result<()> {
        let has_condition = self.if_missing.is_set()
            || self.if_present.is_set()
            || self.if_mod_revision != 0
            || !self.if_value.data.is_null();
        match has_condition {
            true => Err(Error::invalid(
                "this write takes no condition; use a transaction",
            )),
            false => Ok(()),
        }
    }
}

/// # Safety
/// The pointers are valid.
pub(crate) unsafe fn put(
    key: ks_bytes,
    value: ks_bytes,
    given: &ks_put_options,
) -> Result<facade::Put> {
    let ignore_value = given.ignore_value.is_set();
    // SAFETY: the caller promises it.
    let (key, value) = unsafe { (key.read()?, value.optional()?) };
    // An empty value needs no pointer.
    let value = value.or_else(|| (!ignore_value).then(facade::Bytes::new));
    let lease = Some(crate::arguments::lease(given.lease)?).filter(|&lease| lease != 0);
    let ignore_lease = given.ignore_lease.is_set();
    let put = arguments::put(
        key,
        value,
        lease,
        given.prev_kv.is_set(),
        ignore_value,
        ignore_lease,
    );
    Ok(put?)
}

/// Writes one key. `options` may be NULL. Result: a `ks_put_result`.
///
/// If a condition of the options does not hold, nothing is written, and the error is `KS_ERROR_KIND_COMPARE_FAILED` with the current key.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_put(
    client: *mut ks_client,
    key: ks_bytes,
    value: ks_bytes,
    options: *const ks_put_options,
) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare(|| unsafe { put_call(client, key, value, None, options) })
}

/// Writes one key if its last write was at `mod_revision`; 0 means that the key must not exist. `options` must have no condition. Otherwise like
/// `ks_put`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_put_if(
    client: *mut ks_client,
    key: ks_bytes,
    value: ks_bytes,
    mod_revision: i64,
    options: *const ks_put_options,
) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare(|| unsafe { put_call(client, key, value, Some(mod_revision), options) })
}

/// # Safety
/// The pointers are valid.
unsafe fn put_call(
    client: *mut ks_client,
    key: ks_bytes,
    value: ks_bytes,
    mod_revision: Option<i64>,
    given: *const ks_put_options,
) -> Result<facade::Call<facade::PutResult>> {
    let client = handles::get(client)?;
    // SAFETY: the caller promises it.
    unsafe {
        let given = options(given)?;
        let condition = arguments::condition(
            expected_revision(mod_revision, given.if_mod_revision)?,
            given.if_value.optional()?,
            given.if_missing.is_set(),
            given.if_present.is_set(),
        )?;
        let put = put(key, value, &given)?;
        Ok(match condition {
            None => client.put(put),
            Some(condition) => client.put_if(put, condition),
        })
    }
}

/// The revision that a call compares with: its argument, or the option unless that is 0.
fn expected_revision(argument: Option<i64>, option: i64) -> Result<Option<i64>> {
    let revision = match (argument, option) {
        (argument, 0) => argument,
        (None, option) => Some(option),
        (Some(_), _) => {
            let text = "give the revision as an argument or as if_mod_revision, not both";
            return Err(Error::invalid(text));
        }
    };
    Ok(revision.map(arguments::natural).transpose()?)
}

/// The options of a deletion. What is 0 has its default.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_delete_options {
    /// `sizeof(ks_delete_options)`.
    pub size: usize,
    /// The result has the deleted keys.
    pub prev_kv: flag,
    /// Deletes only if the last write to the key was at this revision. Needs a single key. 0 is no condition: see `ks_delete_if`.
    pub if_mod_revision: i64,
    /// Deletes only if the key has this value. Not compared if NULL. Needs a single key.
    pub if_value: ks_bytes,
}

// SAFETY: it begins with its size, and has only numbers, flags and pointers.
unsafe impl Options for ks_delete_options {
    const NAME: &'static str = "ks_delete_options";
}

/// Deletes keys. `options` may be NULL. Result: a `ks_delete_result`.
///
/// If a condition of the options does not hold, nothing is deleted, and the error is `KS_ERROR_KIND_COMPARE_FAILED` with the current key.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_delete(
    client: *mut ks_client,
    keys: ks_keys,
    options: *const ks_delete_options,
) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare(|| unsafe { delete_call(client, keys, None, options) })
}

/// Deletes one key if its last write was at `mod_revision`; with 0 it never deletes anything. `options` must have no condition. Otherwise like
/// `ks_delete`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_delete_if(
    client: *mut ks_client,
    keys: ks_keys,
    mod_revision: i64,
    options: *const ks_delete_options,
) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare(|| unsafe { delete_call(client, keys, Some(mod_revision), options) })
}

/// # Safety
/// The pointers are valid.
unsafe fn delete_call(
    client: *mut ks_client,
    keys: ks_keys,
    mod_revision: Option<i64>,
    given: *const ks_delete_options,
) -> Result<facade::Call<facade::DeleteResult>> {
    let client = handles::get(client)?;
    // SAFETY: the caller promises it.
    unsafe {
        let given = options(given)?;
        let revision = expected_revision(mod_revision, given.if_mod_revision)?;
        let condition = arguments::condition(revision, given.if_value.optional()?, false, false)?;
        let keys = keys.read_explicit()?;
        let delete = arguments::delete(keys, given.prev_kv.is_set(), condition.as_ref())?;
        Ok(match condition {
            None => client.delete(delete),
            Some(condition) => client.delete_if(delete, condition),
        })
    }
}

// From here on, bindings/generate writes the code.

use keystead_facade::arguments::natural;

/// Reads one key. Result: a `ks_kv`, or NULL without an error if the key does not exist.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_get(client: *mut ks_client, key: ks_bytes) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare_read(|| unsafe { Ok(handles::get(client)?.get_key(key.one_key()?)) })
}

/// Compacts the history before `revision`. With `physical` the call waits until the space is free. Result: a `ks_header`.
#[unsafe(no_mangle)]
pub extern "C" fn ks_compact(
    client: *mut ks_client,
    revision: i64,
    physical: flag,
) -> *mut ks_call {
    prepare(|| {
        Ok(handles::get(client)?.compact(Compact {
            revision: natural(revision)?,
            physical: physical.is_set(),
        }))
    })
}

/// Reads the next page. Result: a `ks_kvs`, or NULL without an error after the last page.
#[unsafe(no_mangle)]
pub extern "C" fn ks_scan_next(scanner: *mut ks_scanner) -> *mut ks_call {
    prepare_read(|| Ok(handles::get(scanner)?.next_batch()))
}
