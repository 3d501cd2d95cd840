//! Reads the arguments of a packed request, in the order in which `Request.kt` writes them.

use std::time::Duration;

use keystead_facade::enum_names::EnumName;
use keystead_facade::{Bytes, Error, KeyRange, Result, arguments};

use crate::objects;

/// What is left of a request.
pub(crate) struct Arguments<'a>(&'a [u8]);

impl<'a> Arguments<'a> {
    pub(crate) fn new(request: &'a [u8]) -> Arguments<'a> {
        Arguments(request)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn take(&mut self, length: usize) -> Result<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(length).ok_or_else(cut_off)?;
        self.0 = rest;
        Ok(taken)
    }

    pub(crate) fn flag(&mut self) -> Result<bool> {
        Ok(self.take(1)? != [0])
    }

    pub(crate) fn long(&mut self) -> Result<i64> {
        let bytes = self.take(size_of::<i64>())?;
        Ok(i64::from_le_bytes(bytes.try_into().map_err(|_| cut_off())?))
    }

    /// A revision, a version, a limit or a lease's id.
    pub(crate) fn natural(&mut self) -> Result<i64> {
        Ok(arguments::natural(self.long()?)?)
    }

    pub(crate) fn int(&mut self) -> Result<i32> {
        i32::try_from(self.long()?).map_err(|error| Error::invalid(error.to_string()))
    }

    pub(crate) fn size(&mut self) -> Result<usize> {
        Ok(usize::try_from(self.natural()?).unwrap_or(usize::MAX))
    }

    pub(crate) fn batch_size(&mut self) -> Result<usize> {
        Ok(arguments::batch_size(self.size()?)?)
    }

    pub(crate) fn member_id(&mut self) -> Result<u64> {
        Ok(self.long()?.cast_unsigned())
    }

    fn length(&mut self) -> Result<usize> {
        let bytes = self.take(size_of::<u32>())?;
        let length = u32::from_le_bytes(bytes.try_into().map_err(|_| cut_off())?);
        Ok(length as usize)
    }

    /// A part with a length, read where it is.
    pub(crate) fn part(&mut self) -> Result<&'a [u8]> {
        let length = self.length()?;
        self.take(length)
    }

    pub(crate) fn bytes(&mut self) -> Result<Bytes> {
        self.part().map(Bytes::copy_from_slice)
    }

    pub(crate) fn str(&mut self) -> Result<&'a str> {
        std::str::from_utf8(self.part()?).map_err(|error| Error::invalid(error.to_string()))
    }

    /// The variant of an enum, by its name.
    pub(crate) fn variant<T: EnumName>(&mut self) -> Result<T> {
        Ok(T::from_enum_name(self.str()?)?)
    }

    pub(crate) fn text(&mut self) -> Result<String> {
        self.str().map(str::to_owned)
    }

    /// A duration in nanoseconds.
    pub(crate) fn duration(&mut self) -> Result<Duration> {
        let nanos = u64::try_from(self.long()?);
        let nanos = nanos.map_err(|_| Error::invalid("a duration must not be negative"))?;
        Ok(Duration::from_nanos(nanos))
    }

    pub(crate) fn ttl(&mut self) -> Result<Duration> {
        Ok(arguments::ttl(self.duration()?)?)
    }

    /// How long a call may take. `None` for a call without a limit.
    pub(crate) fn limit(&mut self) -> Result<Option<Duration>> {
        self.optional(Arguments::duration)
    }

    pub(crate) fn optional<T>(
        &mut self,
        read: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<Option<T>> {
        self.flag()?.then(|| read(self)).transpose()
    }

    pub(crate) fn list<T>(
        &mut self,
        mut read: impl FnMut(&mut Self) -> Result<T>,
    ) -> Result<Vec<T>> {
        let length = self.length()?;
        (0..length).map(|_| read(self)).collect()
    }

    pub(crate) fn object<T: Clone + 'static>(&mut self) -> Result<T> {
        objects::get(self.long()?)
    }

    /// The keys of a call, named in one of four ways.
    pub(crate) fn keys(&mut self) -> Result<KeyRange> {
        let key = self.optional(Arguments::bytes)?;
        let end = self.optional(Arguments::bytes)?;
        let prefix = self.optional(Arguments::bytes)?;
        let from_key = self.optional(Arguments::bytes)?;
        Ok(arguments::keys(key, end, prefix, from_key)?)
    }

    pub(crate) fn one_key(&mut self) -> Result<Bytes> {
        Ok(arguments::one_key(self.bytes()?)?)
    }

    pub(crate) fn name(&mut self) -> Result<Bytes> {
        Ok(arguments::name(self.bytes()?)?)
    }
}

fn cut_off() -> Error {
    Error::invalid("the request is cut off: the jar and its native library do not match")
}
