//! What a backup stores: the names of its objects, their bytes, and what a listing of them tells.
//!
//! ```text
//! CLUSTER/CHAIN/head                          how far the chain reaches; the only object that is ever replaced
//!               changes/END_after_MARK        a piece: the changes between two marks
//!               snapshots/SNAPSHOT.1 .. .N    the parts of a snapshot file
//!               snapshots/SNAPSHOT.stored     all parts were written
//!               snapshots/SNAPSHOT.oldest     the retention removes everything before this snapshot
//! ```

mod chain;
mod names;
mod objects;
mod runs;

pub(crate) use chain::{Chain, StoredSnapshot, clusters, folders};
pub use names::ChainId;
pub(crate) use names::{Folder, Mark, Piece, Role, Snapshot};
pub(crate) use objects::{Entry, Head, read, read_head, read_piece, write, write_head};
pub(crate) use runs::Run;
