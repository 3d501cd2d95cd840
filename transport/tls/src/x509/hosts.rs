//! The hosts that a certificate stands for. The common name never names a host.

use std::net::IpAddr;

use super::certificate::Certificate;
use super::names::{AlternativeName, consists_of, without_brackets};
use super::refusal::{Cause, Refusal};

impl Certificate {
    pub(crate) fn dns_names(&self) -> impl Iterator<Item = &str> {
        self.extensions()
            .names
            .iter()
            .filter_map(|name| match name {
                AlternativeName::Dns(name) => Some(name.as_str()),
                _ => None,
            })
    }

    pub(crate) fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.extensions()
            .names
            .iter()
            .filter_map(|name| match name {
                AlternativeName::Address(address) => Some(address.to_canonical()),
                _ => None,
            })
    }

    /// Checks that the certificate is for `host`, a name or an address.
    pub(crate) fn check_host(&self, host: &str) -> Result<(), Refusal> {
        let is_for_host = match without_brackets(host).unwrap_or(host).parse::<IpAddr>() {
            Ok(address) => self.addresses().any(|own| own == address.to_canonical()),
            Err(_) => self.dns_names().any(|pattern| matches(pattern, host)),
        };
        if is_for_host {
            return Ok(());
        }
        let names = self.extensions().names.iter().map(ToString::to_string);
        let (host, names) = (host.to_owned(), names.collect());
        Err(self.refusal(Cause::Host { host, names }))
    }
}

/// A `*` stands for the first label. Texts that are not host names, such as a pattern in a list of
/// allowed hosts, match only themselves.
fn matches(pattern: &str, host: &str) -> bool {
    let name = host.strip_suffix('.').unwrap_or(host);
    let domain = pattern.strip_prefix("*.");
    if !is_host_name(name) || !is_host_name(domain.unwrap_or(pattern)) {
        return !name.is_empty() && pattern.eq_ignore_ascii_case(host);
    }
    match domain {
        Some(domain) => name
            .split_once('.')
            .is_some_and(|(_, rest)| rest.eq_ignore_ascii_case(domain)),
        None => pattern.eq_ignore_ascii_case(name),
    }
}

fn is_host_name(name: &str) -> bool {
    name.split('.')
        .all(|label| !label.is_empty() && !label.starts_with('-') && consists_of(label, "-_"))
}
