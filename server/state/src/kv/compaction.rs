//! The replicated part of compaction: from which revision on the history can be read.
//!
//! The store removes older versions later, at its own pace.

use keystead_mvcc::{ReadError, Writer};
use keystead_proto::etcdserverpb::{CompactionRequest, CompactionResponse};

use crate::Refusal;
use crate::error::ApplyError;
use crate::header::header;

/// Makes all revisions before `request.revision` unreadable. The store's current revision is
/// allowed. A revision that is compacted already is refused, so the second of two equal requests
/// fails.
pub(crate) fn compact(
    writer: &mut Writer,
    request: &CompactionRequest,
) -> Result<CompactionResponse, ApplyError> {
    match writer.compact(request.revision) {
        Ok(()) => Ok(CompactionResponse {
            header: Some(header(writer.revision())),
        }),
        Err(ReadError::Compacted) => Err(Refusal::Compacted.into()),
        Err(ReadError::Future) => Err(Refusal::FutureRevision.into()),
        Err(error) => Err(error.into()),
    }
}
