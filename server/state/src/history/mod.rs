//! When keys were changed, and by whom: the queries of the History service and of the compactor.

mod changes;
mod times;

pub use crate::stamp::from_address;
pub use changes::changes;
pub use times::{revision_at, revision_before};
