//! The state machine's response to a record.

use keystead_proto::etcdserverpb::{
    AlarmResponse, AuthenticateResponse, CompactionResponse, DeleteRangeResponse,
    LeaseGrantResponse, LeaseRevokeResponse, PutResponse, TxnResponse,
};

use crate::Refusal;

/// The outcome of one record.
pub type Outcome = Result<Reply, Refusal>;

/// The response to one record. Its header contains only the revision; the server adds the ids and
/// the term.
#[derive(Clone, Debug, PartialEq)]
pub enum Reply {
    /// A key was written.
    Put(PutResponse),
    /// A range was deleted.
    DeleteRange(DeleteRangeResponse),
    /// A transaction ran.
    Txn(TxnResponse),
    /// The history was compacted.
    Compaction(CompactionResponse),
    /// A lease was granted.
    LeaseGrant(LeaseGrantResponse),
    /// A lease was revoked.
    LeaseRevoke(LeaseRevokeResponse),
    /// Alarms were listed, raised or disarmed.
    Alarm(AlarmResponse),
    /// A user logged in. Unless simple tokens are used, the token is empty and the server creates
    /// one.
    Authenticate(AuthenticateResponse),
    /// A record without a response of its own: changes of members, users, roles, checkpoints and
    /// the cluster version.
    Done {
        /// The store's revision after the record.
        revision: i64,
    },
}
