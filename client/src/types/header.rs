//! The header of every response: which member responded, and at which revision.

use keystead_proto::etcdserverpb::ResponseHeader;

/// The header of a response.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[expect(clippy::exhaustive_structs)]
pub struct Header {
    /// The id of the cluster.
    pub cluster_id: u64,
    /// The id of the member that responded.
    pub member_id: u64,
    /// The store's revision at the time of the response. In the results inside a transaction this
    /// is the only field that is set.
    pub revision: i64,
    /// The member's Raft term.
    pub raft_term: u64,
}

impl From<Option<ResponseHeader>> for Header {
    fn from(header: Option<ResponseHeader>) -> Header {
        let header = header.unwrap_or_default();
        Header {
            cluster_id: header.cluster_id,
            member_id: header.member_id,
            revision: header.revision,
            raft_term: header.raft_term,
        }
    }
}
