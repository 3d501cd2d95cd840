//! Health checks, and the thread that runs a check's function. Each function has a thread of its
//! own, because it may hang.

use std::cell::Cell;
use std::ffi::{CStr, c_char, c_void};
use std::sync::Arc;

use keystead_facade::mutex::Mutex;
use keystead_facade::{Check, CheckOptions, CheckRunner, Error, Op, Result, runtime};

use crate::arguments::{Options, flag, optional_text, options, path, time};
use crate::exit::{self, Permit};

/// Checks the application's health. Returns NULL if it is healthy, and otherwise the reason, which must stay valid until the function's next
/// call or the `release` of its check.
pub type ks_check_function = Option<unsafe extern "C" fn(user: *mut c_void) -> *const c_char>;

/// Receives a `user` that the library no longer needs.
pub type ks_release_function = Option<unsafe extern "C" fn(user: *mut c_void)>;

/// A health check, with either a `url` or a `function`. What is 0 has its default.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_check {
    /// `sizeof(ks_check)`.
    pub size: usize,
    /// `http://` and `https://` pass with a status from 200 to 399, `tcp://HOST:PORT` if the port accepts a connection,
    /// `grpc://HOST:PORT[/SERVICE]` and `grpcs://` if gRPC's health service says SERVING.
    pub url: *const c_char,
    /// Runs on a thread of its own. While a call hangs, every run fails by the timeout and the function is not called again.
    pub function: ks_check_function,
    /// The argument of `function`. It must stay valid until `ks_free` of the registration has returned, which waits for a running function.
    /// If the registration's call fails or is cancelled, it must stay valid until `release`.
    pub user: *mut c_void,
    /// Optional. Called once, on any thread, when `function` will not run again, also after an error. Not called at the process's exit.
    pub release: ks_release_function,
    /// The time from the start of one run to the start of the next. By default two seconds.
    pub interval_ms: i64,
    /// A run that takes longer has failed. By default two seconds.
    pub timeout_ms: i64,
    /// After this many failed runs in a row the endpoint leaves the registry. By default 3.
    pub failure_threshold: i64,
    /// After this many passed runs in a row it returns. By default 1.
    pub success_threshold: i64,
    /// For a URL with TLS: a PEM file with the certificate authorities for the server's certificate. By default those of the system.
    pub ca: *const c_char,
    /// A PEM file with the client's certificate, with `key`.
    pub cert: *const c_char,
    /// A PEM file with the key of the client's certificate.
    pub key: *const c_char,
    /// The name expected in the server's certificate. By default the URL's host.
    pub server_name: *const c_char,
    /// Accepts any server certificate.
    pub insecure_skip_verify: flag,
}

// SAFETY: it begins with its size, and has only numbers and pointers.
unsafe impl Options for ks_check {
    const NAME: &'static str = "ks_check";
}

/// Reads a check. Starts the thread of a function, which ends with the check.
///
/// # Safety
/// `check` is NULL or valid, as the header says.
pub(crate) unsafe fn start(check: *const ks_check) -> Result<(Check, Option<CheckThread>)> {
    // SAFETY: the caller promises it.
    let check = unsafe { options(check) }?;
    // Made first, so that an error releases it.
    let function = check.function.map(|function| Function {
        function,
        user: check.user,
        release: check.release,
    });
    // SAFETY: the caller promises it.
    let (url, options) = unsafe { (optional_text(check.url)?, check.options()?) };
    match (url, function) {
        (Some(url), None) => Ok((Check::url(&url, &options)?, None)),
        (None, Some(function)) => {
            let (check, runner) = Check::function(&options)?;
            Ok((check, Some(CheckThread::start(function, runner)?)))
        }
        _ => Err(Error::invalid("a check needs either a url or a function")),
    }
}

impl ks_check {
    /// # Safety
    /// Its texts are NULL or end with a zero byte.
    unsafe fn options(&self) -> Result<CheckOptions> {
        let given = |runs: i64| Some(runs).filter(|&runs| runs != 0);
        // SAFETY: the caller promises it.
        unsafe {
            Ok(CheckOptions {
                interval: time(self.interval_ms)?,
                timeout: time(self.timeout_ms)?,
                failure_threshold: given(self.failure_threshold),
                success_threshold: given(self.success_threshold),
                ca: path(self.ca)?,
                cert: path(self.cert)?,
                key: path(self.key)?,
                server_name: optional_text(self.server_name)?,
                insecure_skip_verify: self.insecure_skip_verify.is_set(),
            })
        }
    }
}

/// The thread that runs a function.
#[derive(Clone)]
pub(crate) struct CheckThread(Arc<Slot>);

/// Locked while the function runs or is released. `None` after that.
type Slot = Mutex<Option<Function>>;

thread_local! {
    /// The slot that this thread serves.
    static OWN_SLOT: Cell<*const Slot> = const { Cell::new(std::ptr::null()) };
}

impl CheckThread {
    fn start(function: Function, runner: CheckRunner) -> Result<CheckThread> {
        exit::prepare();
        let slot = Arc::new(Mutex::new(Some(function)));
        let (served, permit) = (slot.clone(), Permit::new());
        runtime::spawn("keystead-check", move || serve(&served, &runner, permit))?;
        Ok(CheckThread(slot))
    }

    /// Waits until the function has returned, and releases it. On its own thread, the end of the registration does that later.
    pub(crate) fn stop(&self) {
        if OWN_SLOT.get() != Arc::as_ptr(&self.0) {
            *self.0.lock() = None;
        }
    }
}

fn serve(slot: &Slot, runner: &CheckRunner, permit: Permit) {
    OWN_SLOT.set(slot);
    while let Ok(Some(_)) = runner.next().wait_unless_cancelled(None, Op::default()) {
        permit.run(|| {
            if let Some(function) = &*slot.lock() {
                runner.respond(function.call());
            }
        });
    }
    permit.run(|| *slot.lock() = None);
    // The function is still there if the process is exiting, and then `release` must not run.
    std::mem::forget(slot.lock().take());
}

/// A function with its argument, which it releases when it is dropped.
struct Function {
    function: unsafe extern "C" fn(*mut c_void) -> *const c_char,
    user: *mut c_void,
    release: ks_release_function,
}

// SAFETY: the program passes `user` for use on other threads, as the header says.
unsafe impl Send for Function {}

impl Function {
    fn call(&self) -> Result<(), String> {
        // SAFETY: the program passed a function of this type.
        let reason = unsafe { (self.function)(self.user) };
        if reason.is_null() {
            return Ok(());
        }
        // SAFETY: the function returns a text that stays valid, as the header says.
        let reason = unsafe { CStr::from_ptr(reason) };
        Err(reason.to_string_lossy().into_owned())
    }
}

impl Drop for Function {
    fn drop(&mut self) {
        if let Some(release) = self.release {
            // SAFETY: the program passed a function of this type.
            unsafe { release(self.user) };
        }
    }
}
