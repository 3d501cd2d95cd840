//! Authentication: whether it is enabled, users, and roles, with one file for each. Permissions
//! apply to full keys, so the client's namespace is not added to them.

pub(crate) mod roles;
pub(crate) mod status;
pub(crate) mod users;
