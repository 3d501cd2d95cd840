//! Stores the cluster's `Lineage`: its timeline, the switchover that it takes part in, and what
//! protects a standby's data.
//!
//! ```text
//! table LINEAGE   key:   "state"; absent until one of these is needed
//!                 value: version 1, 1 byte | keystead.internal.Lineage
//! ```

use keystead_mvcc::{Store, Writer};
use keystead_proto::internal::Lineage;
use prost::Message;

use crate::OpenError;
use crate::table::{LINEAGE, MalformedEntry};

pub(crate) const KEY: &[u8] = b"state";
const VERSION: u8 = 1;

pub(crate) fn load(store: &Store) -> Result<Lineage, OpenError> {
    let Some((key, value)) = store.table(LINEAGE)?.pop() else {
        return Ok(Lineage::default());
    };
    let message = value.strip_prefix(&[VERSION]);
    let lineage = message.and_then(|message| Lineage::decode(message).ok());
    Ok(lineage.ok_or_else(|| MalformedEntry::new(LINEAGE, &key))?)
}

pub(crate) fn store(lineage: &Lineage, writer: &mut Writer) {
    writer.set(LINEAGE, KEY, Some(&encode(lineage)));
}

pub(crate) fn encode(lineage: &Lineage) -> Vec<u8> {
    [vec![VERSION], lineage.encode_to_vec()].concat()
}
