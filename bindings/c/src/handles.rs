//! The objects that an application holds: clients, sessions, locks, calls. A handle is not an
//! address but the key of a table, so a handle that was freed, or is of another kind, is an error
//! and not a crash.

use std::any::Any;
use std::collections::BTreeMap;
use std::ffi::c_void;

use keystead_facade::fork::{OnePerProcess, generation, without_fork};
use keystead_facade::mutex::Mutex;
use keystead_facade::{Error, Result};
use slotmap::{DefaultKey, Key as _, KeyData, SlotMap};

/// A type of handle in C, which points to nothing.
pub(crate) trait Handle {
    /// What it stands for.
    type Object: Clone + Send + Sync + 'static;
    /// What a user calls it.
    const NAME: &'static str;
    /// Whether the object works in a forked child, which gets it with [`inherited`].
    const IS_INHERITED: bool = false;

    /// Ends what the object does when its handle is freed. Dropping it is not enough: a call that waits for a lock's loss keeps the lock.
    fn end(_object: &Self::Object) {}
}

/// Says what a handle stands for, and what ends with it. The struct is written out alongside it, because the header is made from the source text.
macro_rules! handle {
    ($handle:ident => $object:ty, $name:literal $(, $end:expr)?) => {
        impl $crate::handles::Handle for $handle {
            type Object = $object;
            const NAME: &'static str = $name;
            $(fn end(object: &$object) {
                let end: fn(&$object) = $end;
                end(object);
            })?
        }
    };
}
pub(crate) use handle;

/// An object of any type.
struct Entry {
    object: Box<dyn Any + Send + Sync>,
    end: fn(&dyn Any),
    is_inherited: bool,
}

type Objects = SlotMap<DefaultKey, Entry>;

/// A forked child begins with an empty table, and never touches its parent's objects.
static OBJECTS: OnePerProcess<Mutex<Objects>> = OnePerProcess::new();

/// A second copy of the objects that forked children inherit, by handle. Lock it only with [`with_inherited`].
static INHERITED: Mutex<Inherited> = Mutex::new(BTreeMap::new());

type Inherited = BTreeMap<usize, Box<dyn Any + Send + Sync>>;

fn with_inherited<T>(work: impl FnOnce(&mut Inherited) -> T) -> T {
    without_fork(|| work(&mut INHERITED.lock()))
}

/// The highest byte tells the handles of a forked child from those of its parent.
const PROCESS_SHIFT: u32 = 56;

fn process() -> u64 {
    generation() << PROCESS_SHIFT
}

/// slotmap's number for a key has the slot in its lower half, and the slot's version, which is always odd, in its upper half. Handles have the
/// halves swapped, so that a handle is an odd number and never the address of a result.
const HALF: u32 = 32;

/// Adds an object, and returns its handle.
pub(crate) fn add<H: Handle>(object: H::Object) -> *mut H {
    let for_children = H::IS_INHERITED.then(|| Box::new(object.clone()));
    let entry = Entry {
        object: Box::new(object),
        end: |object| object.downcast_ref().map_or((), H::end),
        is_inherited: H::IS_INHERITED,
    };
    let key = OBJECTS.with(|objects| objects.lock().insert(entry));
    let number = key.data().as_ffi().rotate_left(HALF);
    let handle = (number ^ process()) as usize;
    if let Some(object) = for_children {
        with_inherited(|inherited| inherited.insert(handle, object));
    }
    std::ptr::without_provenance_mut(handle)
}

/// `None` for a pointer that is no handle.
fn key(handle: *const c_void) -> Option<DefaultKey> {
    let number = handle.addr() as u64 ^ process();
    let is_odd = number & 1 == 1;
    is_odd.then(|| KeyData::from_ffi(number.rotate_right(HALF)).into())
}

/// The object of a handle.
pub(crate) fn get<H: Handle>(handle: *const H) -> Result<H::Object> {
    let found = OBJECTS.with(|objects| {
        let objects = objects.lock();
        let entry = objects.get(key(handle.cast())?)?;
        entry.object.downcast_ref::<H::Object>().cloned()
    });
    found.ok_or_else(|| {
        let name = H::NAME;
        if handle.is_null() {
            Error::invalid(format!("the {name} is NULL"))
        } else if handle.addr() as u64 >> PROCESS_SHIFT != process() >> PROCESS_SHIFT {
            Error::forked()
        } else {
            Error::invalid(format!(
                "this is no {name}: it was freed, or is another kind of handle"
            ))
        }
    })
}

/// Like [`get`], but the handle may also be one that an ancestor of this process had at the fork.
pub(crate) fn inherited<H: Handle>(handle: *const H) -> Result<H::Object> {
    let found = with_inherited(|inherited| {
        let object = inherited.get(&handle.addr())?;
        object.downcast_ref::<H::Object>().cloned()
    });
    found.map_or_else(|| get(handle), Ok)
}

/// Runs `work` on the object of a handle, for a function that reports no errors.
pub(crate) fn with<H: Handle, T>(handle: *const H, work: impl FnOnce(H::Object) -> T) -> Result<T> {
    crate::panics::caught(|| get(handle).map(work))
}

/// Whether an object of type `T` meets `condition`, which must not use handles.
pub(crate) fn any<T: 'static>(condition: impl Fn(&T) -> bool) -> bool {
    let meets = |entry: &Entry| entry.object.downcast_ref().is_some_and(&condition);
    OBJECTS.with(|objects| objects.lock().values().any(meets))
}

/// Ends and removes an object. Returns false for a handle that does not exist.
pub(crate) fn remove(handle: *const c_void) -> bool {
    let remove = |key| OBJECTS.with(|objects| objects.lock().remove(key));
    // Ended and dropped after the table is unlocked: that may take other locks.
    let Some(entry) = key(handle).and_then(remove) else {
        return false;
    };
    if entry.is_inherited {
        with_inherited(|inherited| inherited.remove(&handle.addr()));
    }
    (entry.end)(&*entry.object);
    true
}
