//! Requests before they are applied: checked, prepared for the log, decoded from it, and described.

pub mod check;
pub(crate) mod known_fields;
pub mod loggable;
pub(crate) mod request;
