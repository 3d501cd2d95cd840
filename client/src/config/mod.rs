//! What a client is created with. Applications set `options`, directly or from a `profile`, and
//! `compat` converts them to the `settings` that the rest of the client reads.

pub(crate) mod compat;
pub(crate) mod endpoints;
pub(crate) mod inherited;
#[cfg(feature = "serde")]
pub(crate) mod option_text;
pub(crate) mod options;
pub mod profile;
pub(crate) mod settings;
pub(crate) mod telemetry;
