//! Prepares a record for the log, which must hold only what this release understands.

use bytes::Bytes;
use keystead_proto::internal::Record;
use prost::Message;

use super::request::{self, Inspect};
use crate::error::Fatal;

/// Checks that this release can apply `record`, and removes the fields of its request that this
/// release does not know. A later release might obey them, and its state would differ from that of
/// the other members.
///
/// # Errors
/// The error with which the record would stop every member that applies it.
pub fn keep_known_fields(record: &mut Record) -> Result<(), Fatal> {
    let mut known = KnownFields {
        payload_bytes: record.payload.len(),
        encoded: None,
    };
    request::request(record, &mut known)?;
    if let Some(encoded) = known.encoded {
        record.payload = encoded;
    }
    Ok(())
}

/// Encodes a request again if its payload holds more than the fields that were decoded.
struct KnownFields {
    payload_bytes: usize,
    encoded: Option<Bytes>,
}

impl Inspect for KnownFields {
    fn decoded(&mut self, request: &impl Message) {
        if request.encoded_len() != self.payload_bytes {
            self.encoded = Some(request.encode_to_vec().into());
        }
    }
}
