//! What the tests of all crates share: seeds, skips, waits, small disks, damaged files and the
//! programs of the oracle.

mod damage;
mod oracle;
mod search;
mod skip;
mod small_disk;
mod waiting;

pub use damage::StoreFiles;
pub use oracle::{build_oracle, may_require_oracle, optional_oracle, oracle, uses_oracle};
pub use search::{fresh_seed, is_long, seed, times};
pub use skip::{is_test, skip, skip_unless_long};
pub use small_disk::SmallDisk;
pub use waiting::eventually;
