//! The handle to openraft's core. It has a file of its own because it refers to the state machine,
//! which imports the types in `type_config`.

use openraft::async_runtime::WatchReceiver as _;

use crate::applying::machine::Machine;
use crate::types::type_config::TypeConfig;

pub(crate) type Raft = openraft::Raft<TypeConfig, Machine>;

/// The ids of all members in the latest membership.
pub(crate) fn member_ids(raft: &Raft) -> Vec<u64> {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    let members = metrics.membership_config.membership().nodes();
    members.map(|(id, _)| *id).collect()
}
