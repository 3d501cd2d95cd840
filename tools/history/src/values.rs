//! The values before and after a change, for `--diff`. They may be secrets, so a listing or a report
//! has them only on request.

use bytes::Bytes;
use keystead_client::{Client, Error, KeyRange, Range};
use keystead_proto::history::Change;

/// The two values of a changed key. `None` means that the key does not exist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Values {
    /// The value before the change.
    pub before: Option<Bytes>,
    /// The value after it.
    pub after: Option<Bytes>,
}

impl Values {
    /// A put that has survived a compaction is readable only from the revision `compacted` on.
    pub(crate) async fn read(
        client: &Client,
        change: &Change,
        compacted: i64,
        serializable: bool,
    ) -> Result<Values, Error> {
        let value_at = async |revision| {
            let range = Range {
                revision,
                serializable,
                ..Range::new(KeyRange::key(change.key.clone()))
            };
            Ok::<_, Error>(client.range(range).await?.kvs.pop().map(|kv| kv.value))
        };
        let before = match change.deleted || change.version > 1 {
            true => value_at(change.revision - 1).await?,
            false => None,
        };
        let after = match change.deleted {
            true => None,
            false => value_at(change.revision.max(compacted)).await?,
        };
        Ok(Values { before, after })
    }
}
