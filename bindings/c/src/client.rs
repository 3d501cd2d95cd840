//! Clients.

use std::ffi::c_char;

use keystead_facade as facade;
use keystead_facade::{Connect, Error, Result, call_options};

use crate::arguments::{Options, duration, flag, ks_bytes, optional_text, path, text, texts, time};
use crate::call::{ks_call, prepare, prepare_read};
use crate::error::{ks_error, now};
use crate::handles::{self, Handle};
use crate::memory::result;
use crate::records::{Record as _, ks_texts, returns_handle, unix_time};

/// A client of one cluster. Every thread may use it. Freeing it closes its connections once nothing else uses them.
pub struct ks_client(());
returns_handle!(facade::Client => ks_client);

impl Handle for ks_client {
    type Object = facade::Client;
    const NAME: &'static str = "client";
    const IS_INHERITED: bool = true;
}

/// The options of a new client. What is NULL or 0 has its default.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_connect_options {
    /// `sizeof(ks_connect_options)`.
    pub size: usize,
    /// Takes what is not given here from `KEYSTEAD_PROFILE` and the `ETCDCTL_*` variables.
    pub from_env: flag,
    /// The user, with `password`.
    pub user: *const c_char,
    /// The user's password.
    pub password: *const c_char,
    /// A PEM file with the certificate authorities for the server's certificate. By default those of the system.
    pub ca: *const c_char,
    /// A PEM file with the client's certificate, with `key`.
    pub cert: *const c_char,
    /// A PEM file with the key of the client's certificate.
    pub key: *const c_char,
    /// The name expected in the server's certificate. By default the endpoint's host.
    pub server_name: *const c_char,
    /// Accepts any server certificate. An attacker in the network can then read and change everything.
    pub insecure_skip_verify: flag,
    /// A prefix that is added to all keys and taken from those in results.
    pub namespace_prefix: ks_bytes,
    /// How long a call may take, including repetitions. By default ten seconds.
    pub deadline_ms: i64,
    /// A member without a leader refuses calls at once.
    pub requires_leader: flag,
    /// How long connecting to one endpoint may take.
    pub dial_timeout_ms: i64,
    /// How often to read the members' URLs and use them as endpoints. By default never.
    pub sync_interval_ms: i64,
    /// The addresses of name servers for `srv://` endpoints, such as `10.0.0.2:53`.
    pub nameservers: *const *const c_char,
    /// The number of name servers.
    pub nameservers_len: usize,
    /// Connects with the first call instead of at once.
    pub lazy: flag,
    /// A directory with endpoints and certificates, for what is not given here. With it, no variable is read.
    pub profile: *const c_char,
    /// Like `lazy`, and registrations, resolvers, caches and watches also start while the cluster is down. Reading a
    /// resolver or a cache fails with `KS_ERROR_KIND_UNAVAILABLE` until it is loaded.
    pub offline_start: flag,
    /// Unless it is 0, a client with a session keeps no spare connection to a second member, for a proxy with a connection
    /// limit. A `bool` would lie in bytes that programs for earlier releases do not initialise.
    pub no_spare_connection: u64,
}

// SAFETY: it begins with its size, and has only numbers, flags and pointers.
unsafe impl Options for ks_connect_options {
    const NAME: &'static str = "ks_connect_options";
}

/// Creates a client. Result: a `ks_client`.
///
/// `endpoints` are URLs with commas between them, such as `http://127.0.0.1:2379`. NULL stands for the `ETCDCTL_*` variables. `options` may be
/// NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_connect(
    endpoints: *const c_char,
    options: *const ks_connect_options,
) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare_read(|| unsafe {
        let given = crate::arguments::options(options)?;
        let endpoints = optional_text(endpoints)?.map(|endpoints| vec![endpoints]);
        let connect = connect(endpoints, &given)?;
        crate::exit::prepare();
        crate::logs::start()?;

        let offline_start = given.offline_start.is_set();
        let open = facade::Client::open(
            connect.builder(None)?,
            !given.lazy.is_set() && !offline_start,
        );
        Ok(open.map(move |client| client.with_offline_start(offline_start)))
    })
}

/// # Safety
/// The pointers of `given` are valid.
unsafe fn connect(endpoints: Option<Vec<String>>, given: &ks_connect_options) -> Result<Connect> {
    // SAFETY: the caller promises it.
    unsafe {
        Ok(Connect {
            from_env: given.from_env.is_set() || endpoints.is_none(),
            endpoints,
            profile: path(given.profile)?,
            user: optional_text(given.user)?,
            password: optional_text(given.password)?,
            ca: path(given.ca)?,
            cert: path(given.cert)?,
            key: path(given.key)?,
            server_name: optional_text(given.server_name)?,
            insecure_skip_verify: given.insecure_skip_verify.is_set().then_some(true),
            namespace: given.namespace_prefix.optional()?,
            deadline: time(given.deadline_ms)?,
            requires_leader: given.requires_leader.is_set().then_some(true),
            dial_timeout: time(given.dial_timeout_ms)?,
            sync_interval: time(given.sync_interval_ms)?,
            nameservers: texts(given.nameservers, given.nameservers_len)?,
            spare_connection: Some(given.no_spare_connection == 0),
        })
    }
}

/// The same client, limited to the keys that begin with `prefix`, which must not be NULL. Free both.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_namespace(
    client: *mut ks_client,
    prefix: ks_bytes,
    error: *mut *mut ks_error,
) -> *mut ks_client {
    // SAFETY: the program passes valid pointers, as the header says.
    unsafe {
        now(error, std::ptr::null_mut(), || {
            Ok(handles::add(
                handles::get(client)?.namespace(&prefix.required("the prefix")?),
            ))
        })
    }
}

/// A client for a forked child, with the options of `inherited`, which its parent had at the fork. It connects with its first call.
/// `offline_start` replaces that option of `ks_connect_options`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_after_fork(
    inherited: *mut ks_client,
    offline_start: bool,
    error: *mut *mut ks_error,
) -> *mut ks_client {
    let client = || {
        let client = handles::inherited(inherited)?;
        crate::logs::start()?;
        Ok(handles::add(client.with_offline_start(offline_start)))
    };
    // SAFETY: `error` is NULL or may be written to, as the header says.
    unsafe { now(error, std::ptr::null_mut(), client) }
}

/// How calls behave. What is 0 stays as it is.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_call_options {
    /// `sizeof(ks_call_options)`.
    pub size: usize,
    /// How long a call may take, including repetitions.
    pub deadline_ms: i64,
    /// A member without a leader refuses calls at once.
    pub requires_leader: flag,
}

// SAFETY: it begins with its size, and has only numbers and flags.
unsafe impl Options for ks_call_options {
    const NAME: &'static str = "ks_call_options";
}

/// The same client with other options for its calls. Free both.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_with_options(
    client: *mut ks_client,
    options: *const ks_call_options,
    error: *mut *mut ks_error,
) -> *mut ks_client {
    // SAFETY: the program passes valid pointers, as the header says.
    unsafe {
        now(error, std::ptr::null_mut(), || {
            let client = handles::get(client)?;
            let given = crate::arguments::options(options)?;
            let requires_leader = given.requires_leader.is_set().then_some(true);
            let options = call_options(
                client.call_options(),
                time(given.deadline_ms)?,
                requires_leader,
            )?;
            Ok(handles::add(client.with_options(options)))
        })
    }
}

/// The endpoints that the client was created with. NULL, with an error, if there is no such client.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_endpoints(
    client: *mut ks_client,
    error: *mut *mut ks_error,
) -> *mut ks_texts {
    let endpoints = || {
        let endpoints = handles::get(client)?.endpoints().to_vec();
        Ok(result(|arena| endpoints.record(arena)))
    };
    // SAFETY: `error` is NULL or may be written to, as the header says.
    unsafe { now(error, std::ptr::null_mut(), endpoints) }
}

/// The state of a client's connection, and counts that only increase.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_connection_status {
    /// False before the first connection, while every endpoint is unreachable or has no quorum, and while the credentials are rejected.
    pub connected: bool,
    /// Since when the client has been connected, or the cluster unavailable: a `time_t`.
    pub since: i64,
    /// Why the cluster is unavailable; empty while connected.
    pub cause: *const c_char,
    /// The endpoint of the latest connection; empty before the first.
    pub endpoint: *const c_char,
    /// The requests that have ended, without retries, watches and lease renewals.
    pub calls: u64,
    /// The calls that ended with an error.
    pub failures: u64,
    /// The connections that replaced a lost one.
    pub reconnections: u64,
    /// The sessions that ended although the application had not closed them.
    pub lost_sessions: u64,
}

/// What the client last knew of the cluster, with counts for metrics. It never waits. For a readiness probe, use `ks_ready`.
/// NULL, with an error, if there is no such client or it is closed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_client_status(
    client: *mut ks_client,
    error: *mut *mut ks_error,
) -> *mut ks_connection_status {
    let status = || {
        let status = handles::get(client)?.connection_status()?;
        Ok(result(|arena| ks_connection_status {
            connected: status.connected,
            since: unix_time(status.since),
            cause: arena.text(&status.cause.unwrap_or_default()),
            endpoint: arena.text(&status.endpoint.unwrap_or_default()),
            calls: status.calls,
            failures: status.failures,
            reconnections: status.reconnections,
            lost_sessions: status.lost_sessions,
        }))
    };
    // SAFETY: `error` is NULL or may be written to, as the header says.
    unsafe { now(error, std::ptr::null_mut(), status) }
}

/// Whether the client was closed or freed.
#[unsafe(no_mangle)]
pub extern "C" fn ks_is_closed(client: *mut ks_client) -> bool {
    handles::with(client, |client| client.is_closed()).unwrap_or(true)
}

/// Sets the number of threads that do input and output, one by default. Call it before anything else. Returns false, with an error, if the
/// number is wrong or the threads are running already.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_set_threads(threads: i64, error: *mut *mut ks_error) -> bool {
    let set = || {
        if facade::runtime::set_threads(facade::arguments::threads(threads)?) {
            return Ok(true);
        }
        Err(Error::invalid("the I/O threads are already running"))
    };
    // SAFETY: `error` is NULL or may be written to, as the header says.
    unsafe { now(error, false, set) }
}

/// The version of the library that runs. `KS_VERSION` is that of the header.
#[unsafe(no_mangle)]
pub extern "C" fn ks_version() -> *const c_char {
    concat!(env!("CARGO_PKG_VERSION"), "\0").as_ptr().cast()
}

// From here on, bindings/generate writes the code.

/// Checks that the cluster serves this client now, for a readiness probe: one authenticated request that needs a quorum, but no permission.
/// No result. Fails with the cause after `timeout_ms` at most, so wait for it with -1.
#[unsafe(no_mangle)]
pub extern "C" fn ks_ready(client: *mut ks_client, timeout_ms: i64) -> *mut ks_call {
    prepare_read(|| Ok(handles::get(client)?.ready(duration(timeout_ms)?)))
}

/// A client of one endpoint only, with the same options. Result: a `ks_client`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_at(client: *mut ks_client, endpoint: *const c_char) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare_read(|| unsafe { Ok(handles::get(client)?.at(text(endpoint, "the endpoint")?)) })
}

/// Closes the client, also for its other handles, and releases its sessions and locks, which takes one second at most. Later calls fail with
/// `KS_ERROR_KIND_CLOSED`. The handles must still be freed. No result.
#[unsafe(no_mangle)]
pub extern "C" fn ks_close(client: *mut ks_client) -> *mut ks_call {
    prepare(|| Ok(handles::get(client)?.close()))
}

/// Reads the members' client URLs from the cluster and uses them as endpoints from now on. Result: a `ks_texts` with them.
#[unsafe(no_mangle)]
pub extern "C" fn ks_sync_endpoints(client: *mut ks_client) -> *mut ks_call {
    prepare_read(|| Ok(handles::get(client)?.sync_endpoints()))
}
