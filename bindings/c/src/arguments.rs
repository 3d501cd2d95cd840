//! Reads arguments: bytes, texts, key ranges and option structs. Every pointer that an application
//! passes is read here.

use std::ffi::{CStr, c_char};
use std::mem::MaybeUninit;
use std::path::PathBuf;
use std::time::Duration;

use keystead_facade::{Bytes, Error, KeyRange, Result, arguments, platform};

/// Bytes with their length, which may contain zeros. In a result they are followed by a zero byte that `len` does not count, so that text can
/// be printed with `%s`.
///
/// As an argument, `data` may be NULL for an optional value that is not given.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_bytes {
    /// The first byte.
    pub data: *const c_char,
    /// The number of bytes.
    pub len: usize,
}

/// gRPC cannot send more in one message. A longer length is a mistake, such as -1.
const MAX_BYTES: usize = i32::MAX as usize;

impl ks_bytes {
    /// Copies the bytes. `None` for NULL.
    ///
    /// # Safety
    /// `data` is NULL or points to `len` bytes.
    pub(crate) unsafe fn optional(self) -> Result<Option<Bytes>> {
        if self.data.is_null() {
            return match self.len {
                0 => Ok(None),
                len => Err(Error::invalid(format!("{len} bytes at NULL"))),
            };
        }
        if self.len > MAX_BYTES {
            let text = format!("a length of {} bytes is too large", self.len);
            return Err(Error::invalid(text));
        }
        // SAFETY: the caller promises it.
        let bytes = unsafe { std::slice::from_raw_parts(self.data.cast::<u8>(), self.len) };
        Ok(Some(Bytes::copy_from_slice(bytes)))
    }

    /// Copies the bytes. NULL means none.
    ///
    /// # Safety
    /// As for [`ks_bytes::optional`].
    pub(crate) unsafe fn read(self) -> Result<Bytes> {
        // SAFETY: the caller promises it.
        unsafe { self.optional() }.map(Option::unwrap_or_default)
    }

    /// Copies the bytes. NULL is an error.
    ///
    /// # Safety
    /// As for [`ks_bytes::optional`].
    pub(crate) unsafe fn required(self, what: &str) -> Result<Bytes> {
        // SAFETY: the caller promises it.
        let bytes = unsafe { self.optional() }?;
        bytes.ok_or_else(|| Error::invalid(format!("{what} is NULL")))
    }

    /// Copies a single key.
    ///
    /// # Safety
    /// As for [`ks_bytes::optional`].
    pub(crate) unsafe fn one_key(self) -> Result<Bytes> {
        // SAFETY: the caller promises it.
        Ok(arguments::one_key(unsafe { self.read() }?)?)
    }

    /// Copies the name of a lock or another object.
    ///
    /// # Safety
    /// As for [`ks_bytes::optional`].
    pub(crate) unsafe fn name(self) -> Result<Bytes> {
        // SAFETY: the caller promises it.
        Ok(arguments::name(unsafe { self.read() }?)?)
    }
}

/// The bytes of a text that ends with a zero byte. They are not copied.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_text(text: *const c_char) -> ks_bytes {
    let len = if text.is_null() {
        0
    } else {
        // SAFETY: the program passes a text that ends with a zero byte.
        unsafe { CStr::from_ptr(text) }.count_bytes()
    };
    ks_bytes { data: text, len }
}

/// Which keys a call is about. Make one with `ks_key`, `ks_prefix`, `ks_from_key` or `ks_between`.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_keys {
    /// A `ks_keys_kind`.
    pub kind: i32,
    /// The key, the first key, or the prefix.
    pub key: ks_bytes,
    /// Only for `KS_KEYS_KIND_BETWEEN`: the key after the last one.
    pub end: ks_bytes,
}

/// The forms of a `ks_keys`.
#[repr(C)]
pub enum ks_keys_kind {
    /// One key.
    Key = 0,
    /// All keys that begin with `key`. An empty one stands for every key.
    Prefix = 1,
    /// `key` and all keys after it.
    FromKey = 2,
    /// The keys from `key` up to `end`, which is not one of them.
    Between = 3,
}

numbered!(ks_keys_kind: Key Prefix FromKey Between);

fn keys(kind: ks_keys_kind, key: ks_bytes, end: ks_bytes) -> ks_keys {
    ks_keys {
        kind: kind as i32,
        key,
        end,
    }
}

const NOTHING: ks_bytes = ks_bytes {
    data: std::ptr::null(),
    len: 0,
};

/// One key.
#[unsafe(no_mangle)]
pub extern "C" fn ks_key(key: ks_bytes) -> ks_keys {
    keys(ks_keys_kind::Key, key, NOTHING)
}

/// All keys that begin with `prefix`. An empty one stands for every key.
/// A prefix whose `data` is NULL is an error in a deletion or a grant of a permission, so that an
/// unset variable cannot select every key.
#[unsafe(no_mangle)]
pub extern "C" fn ks_prefix(prefix: ks_bytes) -> ks_keys {
    keys(ks_keys_kind::Prefix, prefix, NOTHING)
}

/// `key` and all keys after it.
#[unsafe(no_mangle)]
pub extern "C" fn ks_from_key(key: ks_bytes) -> ks_keys {
    keys(ks_keys_kind::FromKey, key, NOTHING)
}

/// The keys from `key` up to `end`, which is not one of them.
#[unsafe(no_mangle)]
pub extern "C" fn ks_between(key: ks_bytes, end: ks_bytes) -> ks_keys {
    keys(ks_keys_kind::Between, key, end)
}

impl ks_keys {
    /// # Safety
    /// As for [`ks_bytes::optional`].
    pub(crate) unsafe fn read(self) -> Result<KeyRange> {
        // SAFETY: the caller promises it.
        let (key, end) = unsafe { (Some(self.key.read()?), Some(self.end.read()?)) };
        let keys = match ks_keys_kind::read(self.kind)? {
            ks_keys_kind::Key => arguments::keys(key, None, None, None),
            ks_keys_kind::Prefix => arguments::keys(None, None, key, None),
            ks_keys_kind::FromKey => arguments::keys(None, None, None, key),
            ks_keys_kind::Between => arguments::keys(key, end, None, None),
        };
        Ok(keys?)
    }

    /// For calls that delete keys or grant access to them. NULL, as from an unset variable, must not stand for every key there.
    ///
    /// # Safety
    /// As for [`ks_bytes::optional`].
    pub(crate) unsafe fn read_explicit(self) -> Result<KeyRange> {
        // SAFETY: the caller promises it.
        unsafe {
            self.key.required("the key or prefix")?;
            self.read()
        }
    }
}

/// Reads an enum that an application writes as a number, because any number may arrive.
macro_rules! numbered {
    ($name:ident: $($value:ident)+) => {
        impl $name {
            pub(crate) fn read(number: i32) -> keystead_facade::Result<$name> {
                $(if number == $name::$value as i32 {
                    return Ok($name::$value);
                })+
                let text = format!("{number} is no {}", stringify!($name));
                Err(keystead_facade::Error::invalid(text))
            }
        }
    };
}
pub(crate) use numbered;

/// A `bool` that an application writes. Any bits are valid.
#[repr(transparent)]
#[derive(Clone, Copy)]
pub struct flag(u8);

impl flag {
    pub(crate) fn is_set(self) -> bool {
        self.0 != 0
    }
}

/// A struct of options, which begins with its size so that later versions can add fields.
///
/// # Safety
/// The struct is `repr(C)`, its first field is `size: usize`, and any bits are valid for all its fields.
pub(crate) unsafe trait Options: Copy {
    /// Its name in C.
    const NAME: &'static str;
}

/// Copies options. Fields that the application does not know are zero, as are all for NULL.
///
/// # Safety
/// `given` is NULL or points to as many bytes as its first field says.
pub(crate) unsafe fn options<T: Options>(given: *const T) -> Result<T> {
    let mut read = MaybeUninit::<T>::zeroed();
    if !given.is_null() {
        // SAFETY: the struct begins with its size, as the trait promises, and the caller passes at
        // least that.
        let size = unsafe { given.cast::<usize>().read_unaligned() };
        let known = size_of::<T>();
        if size < size_of::<usize>() || size > MAX_OPTIONS_BYTES {
            let name = T::NAME;
            return Err(Error::invalid(format!(
                "{name} must begin with its size: set .size = sizeof({name})"
            )));
        }
        // SAFETY: the caller promises `size` bytes.
        let bytes = unsafe { std::slice::from_raw_parts(given.cast::<u8>(), size) };
        if bytes.iter().skip(known).any(|&byte| byte != 0) {
            let text = "the program uses options that this older library does not have";
            return Err(Error::invalid(text));
        }
        let common = size.min(known);
        // SAFETY: both have at least `common` bytes.
        unsafe { std::ptr::copy_nonoverlapping(bytes.as_ptr(), read.as_mut_ptr().cast(), common) };
    }
    // SAFETY: any bits are valid, as the trait promises.
    Ok(unsafe { read.assume_init() })
}

/// No struct of options will ever be longer.
const MAX_OPTIONS_BYTES: usize = 4096;

/// A text. `None` for NULL.
///
/// # Safety
/// `text` is NULL or ends with a zero byte.
pub(crate) unsafe fn optional_text(text: *const c_char) -> Result<Option<String>> {
    if text.is_null() {
        return Ok(None);
    }
    // SAFETY: the caller promises it.
    let text = unsafe { CStr::from_ptr(text) }.to_str();
    text.map(|text| Some(text.to_owned()))
        .map_err(|_| Error::invalid("a text is not UTF-8"))
}

/// A text.
///
/// # Safety
/// As for [`optional_text`].
pub(crate) unsafe fn text(given: *const c_char, what: &str) -> Result<String> {
    // SAFETY: the caller promises it.
    let text = unsafe { optional_text(given) }?;
    text.ok_or_else(|| Error::invalid(format!("{what} is NULL")))
}

/// The path of a file. `None` for NULL.
///
/// # Safety
/// As for [`optional_text`].
pub(crate) unsafe fn path(path: *const c_char) -> Result<Option<PathBuf>> {
    if path.is_null() {
        return Ok(None);
    }
    // SAFETY: the caller promises it.
    let path = unsafe { CStr::from_ptr(path) };
    let read = platform::path_from_bytes(path.to_bytes()).map(Some);
    read.ok_or_else(|| Error::invalid(format!("the path {path:?} is not UTF-8")))
}

/// The path of a file.
///
/// # Safety
/// As for [`optional_text`].
pub(crate) unsafe fn required_path(given: *const c_char) -> Result<PathBuf> {
    // SAFETY: the caller promises it.
    unsafe { path(given) }?.ok_or_else(|| Error::invalid("the path is NULL"))
}

/// An array of texts.
///
/// # Safety
/// `texts` points to `len` texts, each of which ends with a zero byte.
pub(crate) unsafe fn texts(texts: *const *const c_char, len: usize) -> Result<Vec<String>> {
    // SAFETY: the caller promises it.
    let texts = unsafe { array(texts, len) }?;
    // SAFETY: the caller promises it.
    let texts = texts.iter().map(|&one| unsafe { text(one, "a text") });
    texts.collect()
}

/// An array of an application.
///
/// # Safety
/// `items` points to `len` items, which stay unchanged for as long as the slice is used.
pub(crate) unsafe fn array<'a, T>(items: *const T, len: usize) -> Result<&'a [T]> {
    if len == 0 {
        return Ok(&[]);
    }
    if items.is_null() || !items.is_aligned() || len > MAX_BYTES / size_of::<T>() {
        return Err(Error::invalid(format!("an array of {len} is not valid")));
    }
    // SAFETY: the caller promises it, and the length fits.
    Ok(unsafe { std::slice::from_raw_parts(items, len) })
}

/// The lease of a session or a guard that does not exist. With 0, a write would make a permanent key.
pub(crate) const NO_LEASE: i64 = -1;

/// The lease of a write; 0 for none.
pub(crate) fn lease(lease: i64) -> Result<i64> {
    if lease == NO_LEASE {
        let text = "the lease is -1: its session or lock was not acquired, or was freed";
        return Err(Error::invalid(text));
    }
    Ok(arguments::natural(lease)?)
}

/// A time in milliseconds. `None` for 0.
pub(crate) fn time(ms: i64) -> Result<Option<Duration>> {
    let ms = u64::try_from(ms).map_err(|_| Error::invalid(format!("a time of {ms} ms")))?;
    Ok(Some(Duration::from_millis(ms)).filter(|time| !time.is_zero()))
}

/// A time in milliseconds that may be 0.
pub(crate) fn duration(ms: i64) -> Result<Duration> {
    time(ms).map(Option::unwrap_or_default)
}

/// The TTL of a lease in milliseconds.
pub(crate) fn ttl(ms: i64) -> Result<Duration> {
    Ok(arguments::ttl(duration(ms)?)?)
}

/// A time in milliseconds, rounded up so that it is 0 only at the end.
pub(crate) fn ms(time: Duration) -> i64 {
    let ms = time.as_nanos().div_ceil(1_000_000);
    i64::try_from(ms).unwrap_or(i64::MAX)
}
