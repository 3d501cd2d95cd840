//! Leases that the application keeps alive itself.

use keystead_facade as facade;

use crate::arguments::{flag, ks_bytes, ms};
use crate::call::{ks_call, prepare, prepare_read};
use crate::client::ks_client;
use crate::handles;
use crate::memory::Arena;
use crate::records::{Record, ks_header, records, responses};

/// A lease that was granted.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_lease {
    /// The member and revision of the response.
    pub header: ks_header,
    /// The lease's id.
    pub id: i64,
    /// The lifetime that the server granted.
    pub ttl_ms: i64,
}

impl Record for facade::Granted {
    type C = ks_lease;

    fn record(&self, _: &Arena) -> ks_lease {
        ks_lease {
            header: self.header.into(),
            id: self.lease,
            ttl_ms: ms(self.ttl),
        }
    }
}

/// The remaining time of a lease.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_lease_status {
    /// The lease's id.
    pub id: i64,
    /// The remaining time; -1 if the lease does not exist.
    pub remaining_ms: i64,
    /// The lifetime that the server granted.
    pub ttl_ms: i64,
    /// The attached keys, if they were asked for.
    pub keys: *const ks_bytes,
    /// The number of elements in `keys`.
    pub len: usize,
}

impl Record for facade::TimeToLive {
    type C = ks_lease_status;

    fn record(&self, arena: &Arena) -> ks_lease_status {
        ks_lease_status {
            id: self.lease,
            remaining_ms: self.remaining.map_or(-1, ms),
            ttl_ms: ms(self.granted),
            keys: records(arena, &self.keys),
            len: self.keys.len(),
        }
    }
}

/// Several leases.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_leases {
    /// The lease ids.
    pub ids: *const i64,
    /// The number of elements in `ids`.
    pub len: usize,
}

impl Record for Vec<i64> {
    type C = ks_leases;

    fn record(&self, arena: &Arena) -> ks_leases {
        ks_leases {
            ids: arena.array(self.iter().copied()),
            len: self.len(),
        }
    }
}

responses!(facade::Granted, facade::TimeToLive, Vec<i64>);

// From here on, bindings/generate writes the code.

use keystead_facade::arguments::natural;

use crate::arguments::ttl;

/// Grants a lease of `ttl_ms`, at least a second. It expires unless `ks_lease_keep_alive` renews it; `ks_session_open` does that by itself.
/// Result: a `ks_lease`.
#[unsafe(no_mangle)]
pub extern "C" fn ks_lease_grant(client: *mut ks_client, ttl_ms: i64) -> *mut ks_call {
    prepare(|| Ok(handles::get(client)?.grant(ttl(ttl_ms)?)))
}

/// Like `ks_lease_grant`, with an id that the application chooses; 0 lets the server choose. Result: a `ks_lease`. Fails with
/// `KS_ERROR_KIND_FAILED_PRECONDITION` if that lease exists.
#[unsafe(no_mangle)]
pub extern "C" fn ks_lease_grant_with_id(
    client: *mut ks_client,
    ttl_ms: i64,
    lease: i64,
) -> *mut ks_call {
    prepare(|| Ok(handles::get(client)?.grant_with_id(ttl(ttl_ms)?, natural(lease)?)))
}

/// Reads the remaining time of a lease, and with `keys` the keys that are attached to it. Result: a `ks_lease_status`.
#[unsafe(no_mangle)]
pub extern "C" fn ks_lease_time_to_live(
    client: *mut ks_client,
    lease: i64,
    keys: flag,
) -> *mut ks_call {
    prepare_read(|| Ok(handles::get(client)?.time_to_live(natural(lease)?, keys.is_set())))
}

/// Lists all leases. Result: a `ks_leases`.
#[unsafe(no_mangle)]
pub extern "C" fn ks_lease_list(client: *mut ks_client) -> *mut ks_call {
    prepare_read(|| Ok(handles::get(client)?.leases()))
}

/// Renews a lease once. Result: an `int64_t` with its remaining time in milliseconds.
#[unsafe(no_mangle)]
pub extern "C" fn ks_lease_keep_alive(client: *mut ks_client, lease: i64) -> *mut ks_call {
    prepare(|| Ok(handles::get(client)?.keep_alive_once(natural(lease)?)))
}

/// Revokes a lease and deletes the keys that are attached to it. Result: a `ks_header`.
#[unsafe(no_mangle)]
pub extern "C" fn ks_lease_revoke(client: *mut ks_client, lease: i64) -> *mut ks_call {
    prepare(|| Ok(handles::get(client)?.revoke(natural(lease)?)))
}
