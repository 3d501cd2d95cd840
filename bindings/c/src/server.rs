//! A server for tests.

use std::ffi::c_char;
use std::sync::Arc;

use keystead_facade::{Bytes, Error, Result, Server, ServerOptions};

use crate::arguments::{Options, ks_bytes, path, texts, time};
use crate::error::{ks_error, now};
use crate::handles::{self, handle};
use crate::memory::result;
use crate::records::Record as _;

/// A Keystead member for scripts and tests: a process on free ports of this machine. Freeing it kills the member and deletes its data. The
/// member also ends with this process, however that ends.
pub struct ks_server(());
handle!(ks_server => Arc<Server>, "server");

/// The options of a server. What is NULL or 0 has its default.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_server_options {
    /// `sizeof(ks_server_options)`.
    pub size: usize,
    /// The data directory, which is kept. By default a temporary one.
    pub directory: *const c_char,
    /// The program to run. By default the one that `KEYSTEAD_BIN` names, or `keystead` on PATH.
    pub binary: *const c_char,
    /// More arguments for `keystead serve`.
    pub arguments: *const *const c_char,
    /// The number of arguments.
    pub arguments_len: usize,
    /// How long the start may take. By default a minute.
    pub start_timeout_ms: i64,
}

// SAFETY: it begins with its size, and has only numbers and pointers.
unsafe impl Options for ks_server_options {
    const NAME: &'static str = "ks_server_options";
}

/// Starts a server and returns when it serves clients. `options` may be NULL. NULL, with an error that has the server's log, if it does not start.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_server_start(
    options: *const ks_server_options,
    error: *mut *mut ks_error,
) -> *mut ks_server {
    // SAFETY: the program passes valid pointers, as the header says.
    unsafe {
        now(error, std::ptr::null_mut(), || {
            let given = crate::arguments::options(options)?;
            let defaults = ServerOptions::default();
            let server = Server::new(ServerOptions {
                directory: path(given.directory)?,
                binary: path(given.binary)?,
                arguments: texts(given.arguments, given.arguments_len)?,
                start_timeout: time(given.start_timeout_ms)?.unwrap_or(defaults.start_timeout),
                ..defaults
            });
            server.start(|| false)?;
            Ok(handles::add(Arc::new(server)))
        })
    }
}

/// The server's URL for clients, which stays the same for its lifetime. NULL, with an error, if there is no such server.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_server_endpoint(
    server: *mut ks_server,
    error: *mut *mut ks_error,
) -> *mut ks_bytes {
    let endpoint = || {
        let endpoint = handles::get(server)?.endpoint().unwrap_or_default();
        Ok(result(|arena| Bytes::from(endpoint).record(arena)))
    };
    // SAFETY: `error` is NULL or may be written to, as the header says.
    unsafe { now(error, std::ptr::null_mut(), endpoint) }
}

/// The server's process id, for signals. 0 if it does not run.
#[unsafe(no_mangle)]
pub extern "C" fn ks_server_pid(server: *mut ks_server) -> i64 {
    let pid = handles::with(server, |server| server.pid()).ok().flatten();
    pid.map_or(0, i64::from)
}

/// Stops the server and waits for its end. Its data and address are kept.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_server_stop(server: *mut ks_server, error: *mut *mut ks_error) -> bool {
    let stop = |server: &Server| {
        server.stop();
        Ok(())
    };
    // SAFETY: `error` is NULL or may be written to, as the header says.
    unsafe { act(server, error, stop) }
}

/// Kills the server, like a crash. Its data and address are kept.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_server_kill(server: *mut ks_server, error: *mut *mut ks_error) -> bool {
    let kill = |server: &Server| {
        server.kill();
        Ok(())
    };
    // SAFETY: `error` is NULL or may be written to, as the header says.
    unsafe { act(server, error, kill) }
}

/// Starts the server again, after stopping it if it runs. Returns false, with an error that has the server's log, if it does not start.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_server_restart(
    server: *mut ks_server,
    error: *mut *mut ks_error,
) -> bool {
    let restart = |server: &Server| {
        server.stop();
        server.start(|| false).map_err(Error::from)
    };
    // SAFETY: `error` is NULL or may be written to, as the header says.
    unsafe { act(server, error, restart) }
}

/// # Safety
/// `error` is NULL or may be written to.
unsafe fn act(
    server: *mut ks_server,
    error: *mut *mut ks_error,
    action: impl FnOnce(&Server) -> Result<()>,
) -> bool {
    // SAFETY: the caller promises it.
    unsafe {
        now(error, false, || {
            action(&*handles::get(server)?).map(|()| true)
        })
    }
}
