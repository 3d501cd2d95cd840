//! The last step that a client waits for: the `machine` applies a committed entry, and the results
//! go to the proposals of this member, whether it appended the entry (`replies`) or the leader did
//! (`forwarded_writes`).

pub(crate) mod forwarded_writes;
pub(crate) mod machine;
pub(crate) mod replies;
