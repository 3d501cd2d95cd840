//! When keys were changed, and by whom: the two queries of the History service.

mod changes;
mod times;

pub use crate::stamp::from_address;
pub use changes::changes;
pub use times::revision_at;
