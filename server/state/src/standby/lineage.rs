//! Stores the cluster's `Lineage`: its timeline, the switchover that it takes part in, and what
//! protects a standby's data.
//!
//! ```text
//! table LINEAGE   key:   "state"; absent until one of these is needed
//!                 value: version 1, 1 byte | Lineage, as protobuf
//! ```

use keystead_mvcc::{Store, Writer};
use keystead_proto::internal::{Promotion, Stage, Timeline};
use prost::Message;

use crate::OpenError;
use crate::table::{LINEAGE, MalformedEntry};

pub(crate) const KEY: &[u8] = b"state";
const VERSION: u8 = 1;

/// What a cluster stores about its timeline and about changes of its role. It extends the message
/// `keystead.internal.Lineage`, whose public Rust type cannot gain a field.
#[derive(Clone, PartialEq, Message)]
pub struct Lineage {
    /// A standby has the timeline of its source.
    #[prost(message, optional, tag = "1")]
    pub timeline: Option<Timeline>,
    /// The last promotion of a standby of this cluster.
    #[prost(message, optional, tag = "2")]
    pub successor: Option<Promotion>,
    /// This standby's own promotion, until it is over.
    #[prost(message, optional, tag = "3")]
    pub promotion: Option<Promotion>,
    /// Why this standby follows nothing. Empty if it may follow.
    #[prost(string, tag = "4")]
    pub hold: String,
    /// The last revision before the current load, at which the store is whole. 0 if there is none.
    #[prost(int64, tag = "5")]
    pub whole_revision: i64,
    /// The log position after the last recovery. 0 if there was none.
    #[prost(uint64, tag = "6")]
    pub recovered_at: u64,
    /// The highest revision that the source has reported while this standby could not follow it. A
    /// forced promotion continues above it. 0 if there is none.
    #[prost(int64, tag = "7")]
    pub source_revision: i64,
}

impl Lineage {
    /// Whether the standby keeps its data and follows nothing, until an operator decides.
    pub fn is_held(&self) -> bool {
        !self.hold.is_empty()
    }

    /// Whether a standby has reported that it was promoted by force in this cluster's place.
    pub fn has_forced_successor(&self) -> bool {
        let stage = self.successor.as_ref().map(Promotion::stage);
        stage == Some(Stage::Forced)
    }
}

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_message_of_earlier_formats_keeps_its_meaning() {
        let promotion = |id| Promotion {
            id,
            ..Promotion::default()
        };
        let earlier = keystead_proto::internal::Lineage {
            timeline: Some(Timeline::default()),
            successor: Some(promotion(1)),
            promotion: Some(promotion(2)),
            hold: "held".into(),
            whole_revision: 3,
        };
        let stored = earlier.encode_to_vec();
        let expected = Lineage {
            timeline: earlier.timeline,
            successor: earlier.successor,
            promotion: earlier.promotion,
            hold: earlier.hold,
            whole_revision: earlier.whole_revision,
            recovered_at: 0,
            source_revision: 0,
        };
        assert_eq!(Lineage::decode(&*stored), Ok(expected));
    }
}
