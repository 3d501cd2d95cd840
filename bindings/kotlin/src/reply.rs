//! Writes packed replies, which `Reply.kt` reads.

use std::sync::Arc;
use std::time::Duration;

use keystead_facade::enum_names::EnumName;
use keystead_facade::{Bytes, Error, Result};

use crate::objects;

/// A reply under construction: its length, the token of its call, whether it failed, the handle of the object in it or 0, and the response.
pub(crate) struct Reply<'a> {
    replies: &'a mut Vec<u8>,
    start: usize,
}

const TOKEN: usize = 4;
const FAILED: usize = 12;
const HANDLE: usize = 13;
const RESPONSE: usize = 21;

/// A result that a reply can have.
pub(crate) trait Output: Send + 'static {
    fn write(&self, reply: &mut Reply<'_>);
}

impl Reply<'_> {
    /// Adds a reply to `replies`: what `respond` writes, or the error that it returns.
    pub(crate) fn write(
        replies: &mut Vec<u8>,
        token: i64,
        respond: impl FnOnce(&mut Reply<'_>) -> Result<()>,
    ) {
        let start = replies.len();
        replies.resize(start + RESPONSE, 0);
        replies[start + TOKEN..start + FAILED].copy_from_slice(&token.to_le_bytes());
        let mut reply = Reply { replies, start };
        if let Err(error) = respond(&mut reply) {
            reply.replies.truncate(start + RESPONSE);
            reply.replies[start + FAILED] = 1;
            error.write(&mut reply);
        }
        let length =
            u32::try_from(replies.len() - start).expect("the client refuses responses of 4 GiB");
        replies[start..start + TOKEN].copy_from_slice(&length.to_le_bytes());
    }

    /// Adds an object to the table. A reply has one at most.
    pub(crate) fn object(&mut self, object: impl Send + Sync + 'static) {
        let handle = objects::add(object).to_le_bytes();
        let at = self.start + HANDLE;
        self.replies[at..at + handle.len()].copy_from_slice(&handle);
    }

    pub(crate) fn flag(&mut self, flag: bool) {
        self.replies.push(u8::from(flag));
    }

    pub(crate) fn long(&mut self, number: i64) {
        self.replies.extend_from_slice(&number.to_le_bytes());
    }

    pub(crate) fn length(&mut self, length: usize) {
        let length = u32::try_from(length).expect("the client refuses responses of 4 GiB");
        self.replies.extend_from_slice(&length.to_le_bytes());
    }

    pub(crate) fn bytes(&mut self, bytes: &[u8]) {
        self.length(bytes.len());
        self.replies.extend_from_slice(bytes);
    }

    pub(crate) fn variant(&mut self, value: impl EnumName) {
        self.bytes(value.enum_name().as_bytes());
    }

    pub(crate) fn duration(&mut self, duration: Duration) {
        self.long(i64::try_from(duration.as_nanos()).unwrap_or(i64::MAX));
    }
}

impl Output for () {
    fn write(&self, _: &mut Reply<'_>) {}
}

impl Output for bool {
    fn write(&self, reply: &mut Reply<'_>) {
        reply.flag(*self);
    }
}

impl Output for i64 {
    fn write(&self, reply: &mut Reply<'_>) {
        reply.long(*self);
    }
}

impl Output for Bytes {
    fn write(&self, reply: &mut Reply<'_>) {
        reply.bytes(self);
    }
}

impl Output for String {
    fn write(&self, reply: &mut Reply<'_>) {
        reply.bytes(self.as_bytes());
    }
}

impl Output for Duration {
    fn write(&self, reply: &mut Reply<'_>) {
        reply.duration(*self);
    }
}

impl<T: Output> Output for Option<T> {
    fn write(&self, reply: &mut Reply<'_>) {
        reply.flag(self.is_some());
        if let Some(response) = self {
            response.write(reply);
        }
    }
}

impl<T: Output> Output for Vec<T> {
    fn write(&self, reply: &mut Reply<'_>) {
        reply.length(self.len());
        self.iter().for_each(|response| response.write(reply));
    }
}

impl<T: Output + Sync> Output for Arc<[T]> {
    fn write(&self, reply: &mut Reply<'_>) {
        reply.length(self.len());
        self.iter().for_each(|response| response.write(reply));
    }
}

impl Output for (Bytes, Bytes) {
    fn write(&self, reply: &mut Reply<'_>) {
        reply.bytes(&self.0);
        reply.bytes(&self.1);
    }
}

impl Output for Error {
    fn write(&self, reply: &mut Reply<'_>) {
        reply.long(self.kind as i64);
        reply.long(self.code.into());
        reply.bytes(self.to_string().as_bytes());
        reply.variant(self.outcome);
        reply.flag(self.retryable);
        reply.bytes(self.endpoint.as_bytes());
        self.current.as_deref().cloned().write(reply);
    }
}
