//! The structs of results, and how the facade's values become them.

use std::ffi::{c_char, c_void};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use keystead_facade as facade;
use keystead_facade::{Bytes, OpResult, Result};

use crate::arguments::{ks_bytes, ms};
use crate::memory::{Arena, result};

/// The result of a call.
pub(crate) trait Output: Send + 'static {
    /// The pointer that the application gets, or the error that a reservation holds.
    fn into_pointer(self) -> Result<*mut c_void>;
}

impl Output for () {
    fn into_pointer(self) -> Result<*mut c_void> {
        Ok(std::ptr::null_mut())
    }
}

impl<T: Output> Output for Option<T> {
    fn into_pointer(self) -> Result<*mut c_void> {
        self.map_or(Ok(std::ptr::null_mut()), Output::into_pointer)
    }
}

impl Output for facade::Reservation<Vec<facade::KeyValue>> {
    fn into_pointer(self) -> Result<*mut c_void> {
        self.first()?.into_pointer()
    }
}

impl Output for facade::Delivery {
    fn into_pointer(self) -> Result<*mut c_void> {
        self.accept().into_pointer()
    }
}

/// A value with a struct in C.
pub(crate) trait Record {
    /// The struct.
    type C: Copy;

    fn record(&self, arena: &Arena) -> Self::C;
}

/// Makes the records of these types results of calls.
macro_rules! responses {
    ($($type:ty),+ $(,)?) => {$(
        impl $crate::records::Output for $type {
            fn into_pointer(self) -> keystead_facade::Result<*mut std::ffi::c_void> {
                use $crate::records::Record as _;
                Ok($crate::memory::result(|arena| self.record(arena)).cast())
            }
        }
    )+};
}
pub(crate) use responses;

/// Makes these objects results of calls, with their handles.
macro_rules! returns_handle {
    ($($type:ty => $handle:ty),+ $(,)?) => {$(
        impl $crate::records::Output for $type {
            fn into_pointer(self) -> keystead_facade::Result<*mut std::ffi::c_void> {
                Ok($crate::handles::add::<$handle>(self.into()).cast())
            }
        }
    )+};
}
pub(crate) use returns_handle;

/// An array of records.
pub(crate) fn records<R: Record>(arena: &Arena, all: &[R]) -> *const R::C {
    arena.array(all.iter().map(|one| one.record(arena)))
}

/// A `time_t`.
pub(crate) fn unix_time(time: SystemTime) -> i64 {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_secs()).unwrap_or(i64::MAX)
}

/// The member and revision of a response.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_header {
    /// The cluster's id.
    pub cluster_id: u64,
    /// The id of the member that responded.
    pub member_id: u64,
    /// The store's revision.
    pub revision: i64,
    /// The term of the cluster's leader.
    pub raft_term: u64,
}

impl From<facade::Header> for ks_header {
    fn from(header: facade::Header) -> ks_header {
        ks_header {
            cluster_id: header.cluster_id,
            member_id: header.member_id,
            revision: header.revision,
            raft_term: header.raft_term,
        }
    }
}

impl Record for facade::Header {
    type C = ks_header;

    fn record(&self, _: &Arena) -> ks_header {
        (*self).into()
    }
}

/// A key with its value.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_kv {
    /// The key.
    pub key: ks_bytes,
    /// The value.
    pub value: ks_bytes,
    /// The revision at which the key was created.
    pub create_revision: i64,
    /// The revision of the last write to the key.
    pub mod_revision: i64,
    /// The number of writes since the key was created.
    pub version: i64,
    /// The lease that the key is attached to; 0 for none.
    pub lease: i64,
}

impl Record for facade::KeyValue {
    type C = ks_kv;

    fn record(&self, arena: &Arena) -> ks_kv {
        ks_kv {
            key: arena.bytes(&self.key),
            value: arena.bytes(&self.value),
            create_revision: self.create_revision,
            mod_revision: self.mod_revision,
            version: self.version,
            lease: self.lease,
        }
    }
}

/// Several keys with their values.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_kvs {
    /// The keys.
    pub kvs: *const ks_kv,
    /// The number of elements in `kvs`.
    pub len: usize,
}

impl Record for Vec<facade::KeyValue> {
    type C = ks_kvs;

    fn record(&self, arena: &Arena) -> ks_kvs {
        ks_kvs {
            kvs: records(arena, self),
            len: self.len(),
        }
    }
}

/// The result of a read.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_range_result {
    /// The member and revision of the response.
    pub header: ks_header,
    /// The keys that were found.
    pub kvs: *const ks_kv,
    /// The number of elements in `kvs`.
    pub len: usize,
    /// The number of keys in the range, whatever the limit was.
    pub count: i64,
    /// The limit left out some keys.
    pub more: bool,
}

impl Record for facade::RangeResult {
    type C = ks_range_result;

    fn record(&self, arena: &Arena) -> ks_range_result {
        ks_range_result {
            header: self.header.into(),
            kvs: records(arena, &self.kvs),
            len: self.kvs.len(),
            count: self.count,
            more: self.more,
        }
    }
}

/// The result of a write.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_put_result {
    /// The member and revision of the response. `header.revision` is the revision of the write.
    pub header: ks_header,
    /// The key before the write, if `prev_kv` asked for it. NULL if it did not exist.
    pub prev_kv: *const ks_kv,
}

impl Record for facade::PutResult {
    type C = ks_put_result;

    fn record(&self, arena: &Arena) -> ks_put_result {
        let before = self.prev_kv.as_ref().map(|kv| kv.record(arena));
        ks_put_result {
            header: self.header.into(),
            prev_kv: arena.optional(before),
        }
    }
}

/// The result of a deletion.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_delete_result {
    /// The member and revision of the response.
    pub header: ks_header,
    /// The number of deleted keys.
    pub deleted: i64,
    /// The deleted keys, if `prev_kv` asked for them.
    pub prev_kvs: *const ks_kv,
    /// The number of `prev_kvs`.
    pub len: usize,
}

impl Record for facade::DeleteResult {
    type C = ks_delete_result;

    fn record(&self, arena: &Arena) -> ks_delete_result {
        ks_delete_result {
            header: self.header.into(),
            deleted: self.deleted,
            prev_kvs: records(arena, &self.prev_kvs),
            len: self.prev_kvs.len(),
        }
    }
}

/// The result of one operation of a transaction. One pointer is set: that for the kind of the operation.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_op_result {
    /// The result of a read.
    pub range: *const ks_range_result,
    /// The result of a write.
    pub put: *const ks_put_result,
    /// The result of a deletion.
    pub deletion: *const ks_delete_result,
    /// The result of a transaction inside this one.
    pub txn: *const ks_txn_result,
}

impl Record for OpResult {
    type C = ks_op_result;

    fn record(&self, arena: &Arena) -> ks_op_result {
        let nothing = ks_op_result {
            range: std::ptr::null(),
            put: std::ptr::null(),
            deletion: std::ptr::null(),
            txn: std::ptr::null(),
        };
        match self {
            OpResult::Range(range) => ks_op_result {
                range: arena.optional(Some(range.record(arena))),
                ..nothing
            },
            OpResult::Put(put) => ks_op_result {
                put: arena.optional(Some(put.record(arena))),
                ..nothing
            },
            OpResult::Delete(delete) => ks_op_result {
                deletion: arena.optional(Some(delete.record(arena))),
                ..nothing
            },
            OpResult::Txn(txn) => ks_op_result {
                txn: arena.optional(Some(txn.record(arena))),
                ..nothing
            },
        }
    }
}

/// The result of a transaction.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_txn_result {
    /// The member and revision of the response.
    pub header: ks_header,
    /// Whether all compares held, so that `then` ran and not `otherwise`.
    pub succeeded: bool,
    /// One result for each operation that ran. NULL if they are unknown, which can happen with `once`.
    pub results: *const ks_op_result,
    /// The number of results.
    pub len: usize,
}

impl Record for facade::TxnResult {
    type C = ks_txn_result;

    fn record(&self, arena: &Arena) -> ks_txn_result {
        ks_txn_result {
            header: self.header.into(),
            succeeded: self.succeeded,
            results: records(arena, &self.results),
            len: self.results.len(),
        }
    }
}

impl Record for facade::OnceResult {
    type C = ks_txn_result;

    fn record(&self, arena: &Arena) -> ks_txn_result {
        let results = self.results.as_deref();
        ks_txn_result {
            header: self.header.into(),
            succeeded: self.succeeded,
            results: results.map_or(std::ptr::null(), |results| records(arena, results)),
            len: results.map_or(0, <[OpResult]>::len),
        }
    }
}

/// Several texts.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_texts {
    /// The texts. Each ends with a zero byte.
    pub texts: *const *const c_char,
    /// The number of elements in `texts`.
    pub len: usize,
}

impl Record for Vec<String> {
    type C = ks_texts;

    fn record(&self, arena: &Arena) -> ks_texts {
        ks_texts {
            texts: arena.array(self.iter().map(|text| arena.text(text))),
            len: self.len(),
        }
    }
}

impl Record for Bytes {
    type C = ks_bytes;

    fn record(&self, arena: &Arena) -> ks_bytes {
        arena.bytes(self)
    }
}

responses! {
    facade::Header, facade::KeyValue, Vec<facade::KeyValue>, facade::RangeResult, facade::PutResult, facade::DeleteResult,
    facade::TxnResult, facade::OnceResult, Vec<String>, Bytes,
}

/// A process that holds a lock, waits for one, runs a job or has registered an endpoint.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_process {
    /// The name of its host.
    pub host: *const c_char,
    /// The name of its program.
    pub program: *const c_char,
    /// The process's id on that host.
    pub pid: u32,
    /// When it asked for the lock, started the job or registered the endpoint, by the clock of its host: a `time_t`, in seconds since 1970.
    pub since: i64,
}

impl Record for facade::Process {
    type C = ks_process;

    fn record(&self, arena: &Arena) -> ks_process {
        ks_process {
            host: arena.text(&self.host),
            program: arena.text(&self.program),
            pid: self.pid,
            since: unix_time(self.since),
        }
    }
}

/// Several endpoints of a service.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_service_endpoints {
    /// The endpoints, in the order of their keys.
    pub endpoints: *const ks_service_endpoint,
    /// The number of elements in `endpoints`.
    pub len: usize,
}

/// An endpoint of a service.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_service_endpoint {
    /// The endpoint's address, as it was registered.
    pub address: *const c_char,
    /// The endpoint's metadata as JSON.
    pub metadata: *const c_char,
}

impl Record for facade::Endpoint {
    type C = ks_service_endpoint;

    fn record(&self, arena: &Arena) -> ks_service_endpoint {
        ks_service_endpoint {
            address: arena.text(&self.address),
            metadata: arena.text(&self.metadata),
        }
    }
}

impl Record for Arc<[facade::Endpoint]> {
    type C = ks_service_endpoints;

    fn record(&self, arena: &Arena) -> ks_service_endpoints {
        ks_service_endpoints {
            endpoints: records(arena, self),
            len: self.len(),
        }
    }
}

responses!(facade::Endpoint, Arc<[facade::Endpoint]>);

/// A number is returned as a pointer to an `int64_t`: a revision, a time in milliseconds, or 1 for yes and 0 for no.
fn number(number: i64) -> *mut c_void {
    result(|_| number).cast()
}

impl Output for i64 {
    fn into_pointer(self) -> Result<*mut c_void> {
        Ok(number(self))
    }
}

impl Output for bool {
    fn into_pointer(self) -> Result<*mut c_void> {
        Ok(number(self.into()))
    }
}

impl Output for Duration {
    fn into_pointer(self) -> Result<*mut c_void> {
        Ok(number(ms(self)))
    }
}

impl Output for facade::Loss {
    fn into_pointer(self) -> Result<*mut c_void> {
        Ok(number(self as i64))
    }
}
