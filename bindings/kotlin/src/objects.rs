//! The objects that an application holds, such as clients and locks, by their handles. The handle
//! of a closed object is an error and not a crash.

use std::any::Any;
use std::sync::LazyLock;

use keystead_facade::mutex::Mutex;
use keystead_facade::{Error, Result};
use slotmap::{DefaultKey, Key as _, KeyData, SlotMap};

type Objects = SlotMap<DefaultKey, Box<dyn Any + Send + Sync>>;

static OBJECTS: LazyLock<Mutex<Objects>> = LazyLock::new(Mutex::default);

/// Adds an object, and returns its handle, which is never 0.
pub(crate) fn add(object: impl Send + Sync + 'static) -> i64 {
    let key = OBJECTS.lock().insert(Box::new(object));
    key.data().as_ffi().cast_signed()
}

/// The object of a handle.
///
/// # Errors
/// `Closed`: the application has closed it.
pub(crate) fn get<T: Clone + 'static>(handle: i64) -> Result<T> {
    let objects = OBJECTS.lock();
    let object = objects.get(key(handle));
    let object = object.and_then(|object| object.downcast_ref::<T>());
    object.cloned().ok_or_else(Error::closed)
}

/// Removes an object. What it does ends in the background: a lock is released, a watch ends.
pub(crate) fn remove(handle: i64) {
    // Dropped after the table is unlocked: that may take other locks.
    let removed = OBJECTS.lock().remove(key(handle));
    drop(removed);
}

/// The number of objects.
pub(crate) fn count() -> usize {
    OBJECTS.lock().len()
}

fn key(handle: i64) -> DefaultKey {
    KeyData::from_ffi(handle.cast_unsigned()).into()
}
