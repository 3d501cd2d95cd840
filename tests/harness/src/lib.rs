//! What the tests of all crates share: seeds, skips and the programs of the oracle.

mod oracle;
mod search;
mod skip;

pub use oracle::{build_oracle, oracle};
pub use search::{is_long, seed, times};
pub use skip::{skip, skip_unless_long};
