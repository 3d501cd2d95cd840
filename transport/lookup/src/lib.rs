//! Name resolution: a DNS client, and the last good results of any kind of lookup.

#[cfg(feature = "dns")]
mod dns;
mod last_good;

#[cfg(feature = "dns")]
pub use dns::{Addresses, Dns};
pub use last_good::{Found, LastGood};
