//! Clusters of `keystead init`: who may call what, the life cycle of certificates, and secrets in
//! outputs.

mod access;
pub(crate) mod caller;
mod certificates;
mod client_expiry;
mod damaged_secrets;
mod file_modes;
mod ignored_settings;
mod members;
mod methods;
mod profiles;
mod secrets;
mod standbys;
mod web_pages;
