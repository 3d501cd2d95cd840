//! When keys were changed, and by whom: the stored form of that, and the two questions that clients ask about it.

mod changes;
pub(crate) mod stamp;
mod times;

pub use changes::changes;
pub use stamp::from_address;
pub use times::revision_at;
