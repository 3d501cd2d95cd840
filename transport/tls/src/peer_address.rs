//! Checks that a member's certificate is for the address from which the member connects, as etcd
//! does on the peer port.

use std::io;
use std::net::IpAddr;

use keystead_lookup::Dns;
use tokio::net::lookup_host;
use tokio::task::spawn_blocking;

use crate::settings::unusable;
use crate::x509::{Certificate, list};

/// Accepts a certificate that contains `address` or a host name with this address, and one without
/// any names and addresses.
///
/// # Errors
/// The certificate is for other hosts.
pub(crate) async fn check(certificate: &Certificate, address: IpAddr) -> io::Result<()> {
    let names: Vec<_> = certificate.dns_names().collect();
    let addresses: Vec<_> = certificate.addresses().collect();
    if names.is_empty() && addresses.is_empty() {
        return Ok(());
    }
    if addresses.contains(&address) || !names.is_empty() && leads_here(&names, address).await {
        return Ok(());
    }
    let names = names.iter().map(ToString::to_string);
    let hosts = list(&Vec::from_iter(
        names.chain(addresses.iter().map(ToString::to_string)),
    ));
    Err(unusable(format!(
        "the member connects from {address}, but its certificate is for {hosts}"
    )))
}

/// Whether one of the names resolves to the address, or the address to one of the names. Only the
/// second way works for a pattern such as `*.example.com`.
async fn leads_here(names: &[&str], address: IpAddr) -> bool {
    for name in names.iter().filter(|name| !name.starts_with("*.")) {
        if let Ok(mut found) = lookup_host((*name, 0)).await
            && found.any(|found| found.ip().to_canonical() == address)
        {
            return true;
        }
    }
    let is_named = |found: &str| {
        let found = found.trim_end_matches('.');
        names.iter().any(|name| match name.starts_with("*.") {
            true => found.ends_with(&name[1..]),
            false => found == *name,
        })
    };
    // The system's resolver knows more sources than the hosts file and DNS, but returns only one name.
    let first = spawn_blocking(move || dns_lookup::lookup_addr(&address)).await;
    if matches!(first, Ok(Ok(found)) if is_named(&found)) {
        return true;
    }
    let Ok(dns) = Dns::new(&[]) else {
        return false;
    };
    // This resolver calls every loopback address localhost.
    let all = dns.names(address).await.unwrap_or_default();
    all.iter()
        .any(|found| found != "localhost." && is_named(found))
}
