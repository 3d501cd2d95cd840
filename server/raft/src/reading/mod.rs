//! Linearizable reads: finding the log position that a read must wait for, and proving that the
//! leader still leads.

pub(crate) mod quorum_check;
pub(crate) mod reads;
mod waiting;
