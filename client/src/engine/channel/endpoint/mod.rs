//! Endpoints as users write them: addresses and SRV names.

pub(super) mod address;
pub(super) mod seeds;
pub mod srv;
