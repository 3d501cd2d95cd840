//! Remembers whose token or certificate a connection presents, for the log, for `top` and to end
//! a user's streams. It only names a user: permissions follow from the `Caller` of
//! each call.

use std::sync::{Arc, OnceLock};

/// A token or a certificate. The calls of a connection share it while they present the same one.
#[derive(Debug)]
pub struct Credential {
    /// None for a certificate.
    token: Option<Box<str>>,
    user: OnceLock<Arc<str>>,
}

impl Credential {
    /// The credential of a call: its token, or else the name in its certificate.
    pub(crate) fn new(token: Option<&str>, common_name: Option<&Arc<str>>) -> Self {
        let certified = common_name.filter(|name| token.is_none() && !name.is_empty());
        Self {
            token: token.map(Box::from),
            user: certified
                .cloned()
                .map_or_else(OnceLock::new, OnceLock::from),
        }
    }

    pub(crate) fn token(&self) -> Option<&str> {
        self.token.as_deref()
    }

    /// None until the token has been valid once. The name stays when the token expires.
    pub(crate) fn user(&self) -> Option<&Arc<str>> {
        self.user.get()
    }

    /// Notes the user to whom the token belongs.
    pub(crate) fn belongs_to(&self, user: &Arc<str>) {
        self.user.get_or_init(|| user.clone());
    }
}
