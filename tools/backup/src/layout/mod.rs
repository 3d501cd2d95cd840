//! The layout of a backup: object names, object contents, and what can be derived from a listing.
//! Objects are never overwritten.
//!
//! ```text
//! CLUSTER/CHAIN/heads/RUN_TIME                      how far the chain reaches, and its label
//!               changes/END_after_MARK              a chunk: the changes between two marks
//!               snapshots/SNAPSHOT.1 .. .N          the parts of a snapshot file
//!               snapshots/SNAPSHOT.storedRUN_TIME   all parts were written
//!               snapshots/SNAPSHOT.oldest           the retention removes everything before this snapshot
//! retention/NUMBER_PERIOD                           the retention period
//! ```

mod chain;
mod copies;
mod frame;
mod head;
mod inventory;
mod names;
mod packed;
mod period;
mod relisting;
mod runs;

pub(crate) use chain::{Chain, StoredSnapshot, dirs, list_chunks};
pub(crate) use copies::GRACE;
pub(crate) use frame::check;
pub(crate) use head::{Head, HeadObject, Label, read_heads, write_head, write_marker};
pub(crate) use inventory::{FIRST_GENERATION, Inventory};
pub use names::ChainId;
pub(crate) use names::{ChainDir, Chunk, Mark, Role, Snapshot};
pub(crate) use packed::{ChunkEnd, Entry, read, read_chunk, read_end, write};
pub(crate) use period::{DEFAULT_PERIOD, StoredPeriod};
pub(crate) use runs::Run;
