//! Checks that a member's certificate is for the address from which the member connects, as etcd
//! does on the peer port.

use std::io;
use std::net::IpAddr;

use dns_lookup::LookupErrorKind::{NoData, NoName};
use keystead_lookup::{Dns, LastGood};
use tokio::task::spawn_blocking;

use crate::settings::unusable;
use crate::x509::{Certificate, list};

/// The check, with the results of its earlier lookups. A member gives up a handshake that waits
/// for a slow name server, so its next one must not wait again.
#[derive(Default)]
pub(crate) struct AddressCheck {
    addresses: LastGood<Vec<IpAddr>>,
    /// The system's resolver knows more sources than the hosts file and DNS, but returns only one
    /// name.
    first_names: LastGood<Option<String>>,
    all_names: LastGood<Vec<String>>,
}

impl AddressCheck {
    /// Accepts a certificate that contains `address` or a host name with this address, and one
    /// without any names and addresses.
    ///
    /// # Errors
    /// The certificate is for other hosts.
    pub(crate) async fn check(&self, certificate: &Certificate, address: IpAddr) -> io::Result<()> {
        let names: Vec<_> = certificate.dns_names().collect();
        let addresses: Vec<_> = certificate.addresses().collect();
        if names.is_empty() && addresses.is_empty() {
            return Ok(());
        }
        if addresses.contains(&address)
            || !names.is_empty() && self.leads_here(&names, address).await
        {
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

    /// Whether one of the names resolves to the address, or the address to one of the names. Only
    /// the second way works for a pattern such as `*.example.com`.
    async fn leads_here(&self, names: &[&str], address: IpAddr) -> bool {
        for name in names.iter().filter(|name| !name.starts_with("*.")) {
            let found = self.addresses.get(name, addresses_of(name.to_string()));
            if found.await.is_ok_and(|found| found.contains(&address)) {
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
        let key = address.to_string();
        let first = self.first_names.get(&key, first_name_of(address)).await;
        if matches!(first, Ok(Some(found)) if is_named(&found)) {
            return true;
        }
        let all = self.all_names.get(&key, names_of(address)).await;
        all.is_ok_and(|all| all.iter().any(|found| is_named(found)))
    }
}

/// A name that no longer exists has no addresses. That is not a failure, after which the earlier
/// ones would stay valid.
async fn addresses_of(name: String) -> io::Result<Vec<IpAddr>> {
    let lookup = move || match dns_lookup::getaddrinfo(Some(&name), None, None) {
        Ok(found) => found
            .map(|it| Ok(it?.sockaddr.ip().to_canonical()))
            .collect(),
        Err(error) if matches!(error.kind(), NoData | NoName) => Ok(Vec::new()),
        Err(error) => Err(error.into()),
    };
    spawn_blocking(lookup).await?
}

async fn first_name_of(address: IpAddr) -> io::Result<Option<String>> {
    Ok(spawn_blocking(move || dns_lookup::lookup_addr(&address).ok()).await?)
}

async fn names_of(address: IpAddr) -> io::Result<Vec<String>> {
    let dns = Dns::new(&[]).map_err(io::Error::other)?;
    let mut names = dns.names(address).await.unwrap_or_default();
    // This resolver calls every loopback address localhost.
    names.retain(|name| name != "localhost.");
    Ok(names)
}
