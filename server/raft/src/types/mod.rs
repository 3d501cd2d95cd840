//! The types with which this crate uses openraft, and their stored bytes. Every other module builds
//! on them.

pub(crate) mod encoding;
pub(crate) mod member_info;
pub(crate) mod runtime;
pub(crate) mod snapshot;
pub(crate) mod type_config;
