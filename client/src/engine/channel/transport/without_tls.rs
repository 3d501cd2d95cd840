//! Replaces `tls/` in a build without the feature `tls`. An https endpoint fails; it never falls
//! back to plain text.

use std::io;

use crate::config::options::Tls;
use crate::config::settings::Extras;
use crate::engine::channel::endpoint::address::NEEDS_TLS;
use crate::types::error::Result;

pub(crate) struct Encryption;

/// There are no certificates.
pub(crate) enum Validity {}

impl Encryption {
    pub(crate) fn new(_: Tls, _: &Extras, _alpn: &'static str) -> Result<Encryption> {
        Ok(Encryption)
    }

    /// Only endpoints from DNS or the member list get here. The others are refused when the client
    /// is created.
    pub(crate) async fn wrap<S>(&self, _host: &str, _: S) -> io::Result<(S, Option<Validity>)> {
        Err(io::Error::other(NEEDS_TLS))
    }

    pub(crate) async fn certificate_changed(&self, used: &Validity) {
        match *used {}
    }
}

pub(super) fn mark_untrusted(error: io::Error) -> io::Error {
    error
}
