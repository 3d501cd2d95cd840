//! The memory of results. Each result owns an arena with everything that it points to, which
//! `ks_free` releases.

use std::collections::HashMap;
use std::ffi::{c_char, c_void};

use bumpalo::Bump;
use keystead_facade::fork::OnePerProcess;
use keystead_facade::mutex::Mutex;

use crate::arguments::ks_bytes;
use crate::handles;
use crate::panics::caught;

/// The results that were not freed, by address.
static RESULTS: OnePerProcess<Mutex<HashMap<usize, Bump>>> = OnePerProcess::new();

/// The memory of a result that is being built.
pub(crate) struct Arena(Bump);

impl Arena {
    /// Copies bytes and adds a zero byte.
    pub(crate) fn bytes(&self, bytes: &[u8]) -> ks_bytes {
        let copy = self.0.alloc_slice_fill_copy(bytes.len() + 1, 0_u8);
        copy[..bytes.len()].copy_from_slice(bytes);
        ks_bytes {
            data: copy.as_ptr().cast(),
            len: bytes.len(),
        }
    }

    /// Copies a text. It ends at the first zero byte.
    pub(crate) fn text(&self, text: &str) -> *const c_char {
        self.bytes(text.as_bytes()).data
    }

    /// Stores a struct. NULL for `None`.
    pub(crate) fn optional<T: Copy>(&self, value: Option<T>) -> *const T {
        value.map_or(std::ptr::null(), |value| self.0.alloc(value))
    }

    /// Stores an array.
    pub(crate) fn array<T: Copy>(
        &self,
        items: impl IntoIterator<Item = T, IntoIter: ExactSizeIterator>,
    ) -> *const T {
        self.0.alloc_slice_fill_iter(items).as_ptr()
    }
}

/// Builds a result, which the application must free.
pub(crate) fn result<T: Copy>(build: impl FnOnce(&Arena) -> T) -> *mut T {
    let arena = Arena(Bump::new());
    let value = build(&arena);
    let result: *mut T = arena.0.alloc(value);
    RESULTS.with(|results| results.lock().insert(result.addr(), arena.0));
    result
}

/// Frees a result, an error or a handle. Freeing a session, a lock, a watch or another object that does something ends that, in the
/// background and at once for all its users: a lock is released, a session's keys are deleted, and calls that wait for a change return. A
/// client's connections stay while others use them.
///
/// Returns false if there is nothing to free: for NULL, for a handle that was freed before, and in a forked child for what belongs to its
/// parent. Free a result or an error only once: a later one may have the same address.
#[unsafe(no_mangle)]
pub extern "C" fn ks_free(what: *mut c_void) -> bool {
    let free = || {
        let freed = RESULTS.with(|results| results.lock().remove(&what.addr()));
        Ok(freed.is_some() || handles::remove(what))
    };
    caught(free).unwrap_or(false)
}
