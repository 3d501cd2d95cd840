//! Consensus: openraft behind a small interface, the write-ahead log, and the state machine that applies committed entries.
//!
//! ```text
//!  any thread        core thread (one runtime)                  other threads
//!  propose ─► ProposalQueue ─► Proposer ─► RaftCore ─► LogStorage ─────► wal: write, sync
//!                                     ▲                            │ durable
//!                                     └────────────────────────────┘
//!  ReplySink ◄─ Replies ◄─ Machine ◄──┘ committed ──► State ──────► flusher: store, purge
//! ```
//!
//! The server only uses [`Consensus`]. No other crate names openraft.

#![cfg_attr(test, allow(clippy::unwrap_used))]

// Known bugs, which only builds for tests contain: see tests/failpoints.
#[cfg(feature = "failpoints")]
#[macro_use]
extern crate keystead_failpoints;
#[cfg(not(feature = "failpoints"))]
macro_rules! failpoint {
    ($bug:ident) => {
        false
    };
}

mod agreement;
mod ballast;
mod blocking;
mod callbacks;
mod config;
mod consensus;
mod core;
mod data_dir;
mod encoding;
mod flusher;
mod force_new_cluster;
mod forwarded_writes;
mod halt;
mod hashing;
mod heartbeats;
mod initial_check;
mod install_marker;
mod leader_placement;
mod leadership;
mod leadership_transfer;
mod log_storage;
mod machine;
mod member_info;
mod member_state;
mod membership;
pub mod metrics;
mod open;
mod peer_urls;
mod peers;
mod priority;
mod proposal_queue;
mod proposer;
mod purge;
mod quorum_check;
mod raft_handle;
mod reads;
mod replies;
mod restored_dir;
mod retention;
mod runtime;
#[cfg(feature = "simulation")]
pub mod simulation;
mod snapshot;
mod space;
mod status;
mod step_down;
mod suspend;
mod task;
#[cfg(test)]
mod tests;
mod type_config;
mod urgency;
pub mod wal;

pub use callbacks::{Observer, ReplySink, ResponseFuture};
pub use config::Config;
pub use consensus::Consensus;
pub use data_dir::{DataDir, DataDirError, Identity};
pub use halt::abort_on_panic;
pub use keystead_state::{Format, NewerFormat};
pub use membership::MemberChange;
pub use open::StartError;
pub use peers::{HashAnswer, HashError, PeerHash, PeerListener, PeerTls, Roster, ask_for_members};
pub use priority::lower_priority;
pub use restored_dir::{RestoredDir, first_applied_state};
pub use status::{Counters, QueueDepth, Status, Unit};
pub use urgency::Urgency;
