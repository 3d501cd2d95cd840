//! The header of the responses that the replicated state returns.

use keystead_proto::etcdserverpb::ResponseHeader;

/// A header with only the revision. The server adds the cluster id, the member id and the term.
pub(crate) fn header(revision: i64) -> ResponseHeader {
    ResponseHeader {
        revision,
        ..Default::default()
    }
}
