//! Marks of maintenance: what they cover, and their stored form. They have no lease. This file does
//! no I/O.
//!
//! ```text
//!   SERVICE/ADDRESS#maintenance   {"Op":"maintenance","Address":"10.0.0.1:80","Reason":"bad disk","Since":1766605233}
//!   ROOT#maintenance/HOST         {"Op":"maintenance","Host":"10.0.0.1","Reason":"new kernel","Since":1766605233}
//! ```
//!
//! `ROOT` is the first part of a service's name, such as `services/`, so the permission for that
//! prefix covers both.

use std::net::IpAddr;
use std::time::SystemTime;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::process::{Process, from_unix_secs, unix_secs};
use crate::registry::endpoint::Endpoint;
use crate::registry::entry::{self, CheckFailure, MARK_OP, MARK_SUFFIX, RegistryEntry};
use crate::registry::location::Parts;
use crate::types::error::{Error, Result};

/// What maintenance takes out of rotation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MaintenanceTarget {
    /// All registrations of one address in one service.
    Instance {
        /// The name of the service.
        service: Bytes,
        /// The address, as it is registered.
        address: String,
    },
    /// All registrations that have their address or their process on one host.
    Host {
        /// The first part of the services' names with its slash, such as `services/`. Empty for
        /// names without a slash.
        prefix: Bytes,
        /// An IP address or a name, in any case. It is compared as text, and not looked up.
        host: String,
    },
}

/// An instance or a host in maintenance.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MaintenanceMark {
    /// What is out of rotation.
    pub target: MaintenanceTarget,
    /// The operator's words. They may be empty.
    pub reason: String,
    /// When the maintenance started, by the operator's clock. It is stored in whole seconds.
    pub since: SystemTime,
    /// The host whose maintenance this instance's mark stands in for, because the instance may not
    /// read that mark.
    pub(super) for_host: Option<String>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Stored {
    op: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    address: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    host: Option<String>,
    reason: String,
    #[serde(serialize_with = "unix_secs", deserialize_with = "from_unix_secs")]
    since: SystemTime,
}

impl MaintenanceTarget {
    /// The targets that cover a registration: first its instance, then its hosts.
    pub(in crate::registry) fn covering(
        service: &Bytes,
        endpoint: &Endpoint,
        process: Option<&Process>,
    ) -> Vec<MaintenanceTarget> {
        let instance = MaintenanceTarget::Instance {
            service: service.clone(),
            address: endpoint.address.clone(),
        };
        // An address that DNS cannot serve, such as `web:http`, is still on its host.
        let hosts = [
            Some(Parts::of(&endpoint.address).host),
            process.map(|it| it.host.as_str()),
        ];
        let hosts = hosts.into_iter().flatten().filter_map(canonical_host);
        let mut targets = vec![instance];
        targets.extend(hosts.map(|host| MaintenanceTarget::Host {
            prefix: service.slice_ref(root(service)),
            host,
        }));
        targets.dedup();
        targets
    }

    pub(super) fn covers(&self, entry: &RegistryEntry) -> bool {
        Self::covering(&entry.service, &entry.endpoint, entry.process.as_ref()).contains(self)
    }

    /// The target in the spelling of its key.
    ///
    /// # Errors
    /// `InvalidArgument`: the target can cover no registration.
    pub(super) fn canonical(&self) -> Result<MaintenanceTarget> {
        match self {
            MaintenanceTarget::Instance { address, .. } if address.is_empty() => {
                Err(Error::invalid("an endpoint's address must not be empty"))
            }
            MaintenanceTarget::Instance { .. } => Ok(self.clone()),
            MaintenanceTarget::Host { prefix, .. } if root(prefix) != prefix => {
                Err(Error::invalid(format!(
                    "the prefix of a host's maintenance must be the first part of the services' names with its \
                     slash, such as services/, and not {:?}",
                    String::from_utf8_lossy(prefix)
                )))
            }
            MaintenanceTarget::Host { prefix, host } => Ok(MaintenanceTarget::Host {
                prefix: prefix.clone(),
                host: canonical_host(host).ok_or_else(|| {
                    Error::invalid(format!(
                        "a host must be a name or an IP address without a port, and not {host:?}"
                    ))
                })?,
            }),
        }
    }

    pub(in crate::registry) fn key(&self) -> Bytes {
        match self {
            MaintenanceTarget::Instance { service, address } => {
                [&entry::key(service, address), MARK_SUFFIX].concat().into()
            }
            MaintenanceTarget::Host { prefix, host } => {
                [&hosts_prefix(prefix), host.as_bytes()].concat().into()
            }
        }
    }

    pub(super) fn host(&self) -> Option<&str> {
        match self {
            MaintenanceTarget::Instance { .. } => None,
            MaintenanceTarget::Host { host, .. } => Some(host),
        }
    }
}

impl MaintenanceMark {
    /// `None` if the key and its value are not a mark.
    pub(in crate::registry) fn decode(key: &[u8], value: &[u8]) -> Option<MaintenanceMark> {
        let stored: Stored = serde_json::from_slice(value).ok()?;
        let (target, for_host) = match stored.address {
            Some(address) => {
                let service = RegistryEntry::decode(key, value)?.service;
                let target = MaintenanceTarget::Instance { service, address };
                (target, stored.host)
            }
            None => {
                let host = stored.host?;
                let rest = key.strip_suffix(host.as_bytes())?.strip_suffix(b"/")?;
                let prefix = Bytes::copy_from_slice(rest.strip_suffix(MARK_SUFFIX)?);
                (MaintenanceTarget::Host { prefix, host }, None)
            }
        };
        (stored.op == MARK_OP).then_some(MaintenanceMark {
            target,
            reason: stored.reason,
            since: stored.since,
            for_host,
        })
    }

    pub(super) fn encode(&self) -> Bytes {
        let (address, host) = match self.target.clone() {
            MaintenanceTarget::Instance { address, .. } => (Some(address), self.for_host.clone()),
            MaintenanceTarget::Host { host, .. } => (None, Some(host)),
        };
        entry::to_json(&Stored {
            op: MARK_OP.to_owned(),
            address,
            host,
            reason: self.reason.clone(),
            since: self.since,
        })
    }

    /// What the registry says of an endpoint that this mark covers.
    pub(super) fn failure(&self) -> CheckFailure {
        CheckFailure::of_maintenance(&self.reason, self.since)
    }
}

/// The prefix of the marks of all hosts that concern a service, or the services below a root.
pub(super) fn hosts_prefix(service: &[u8]) -> Bytes {
    [root(service), MARK_SUFFIX, b"/"].concat().into()
}

/// The first part of a name with its slash, and with a slash before it. Empty if the name has only
/// one part.
fn root(service: &[u8]) -> &[u8] {
    let slash = (1..service.len()).find(|&index| service[index] == b'/');
    &service[..slash.map_or(0, |index| index + 1)]
}

/// One spelling for each host; `None` if the text is no host.
fn canonical_host(host: &str) -> Option<String> {
    if let Ok(address) = host.trim_matches(['[', ']']).parse::<IpAddr>() {
        return Some(address.to_canonical().to_string());
    }
    let name = host.trim_end_matches('.');
    let is_stray = |letter: char| letter.is_whitespace() || matches!(letter, ':' | '/');
    (!name.is_empty() && !name.contains(is_stray)).then(|| name.to_lowercase())
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, UNIX_EPOCH};

    use super::*;

    #[test]
    fn a_registration_is_covered_by_its_address_and_by_its_hosts() {
        let process = Process {
            host: "Web-1".to_owned(),
            ..Process::current("api")
        };
        for (service, address, hosts) in [
            (
                "svc/a/b",
                "a:1",
                "svc/#maintenance/a svc/#maintenance/web-1",
            ),
            ("/svc/a", "http://WEB-1./x", "/svc/#maintenance/web-1"),
            (
                "api",
                "[FD00:0::1]:1",
                "#maintenance/fd00::1 #maintenance/web-1",
            ),
            ("api", "db:sql", "#maintenance/db #maintenance/web-1"),
            ("api", ":1", "#maintenance/web-1"),
        ] {
            let endpoint = Endpoint::new(address);
            let targets = MaintenanceTarget::covering(&service.into(), &endpoint, Some(&process));
            let keys: Vec<_> = targets.iter().map(MaintenanceTarget::key).collect();
            let expected = format!("{service}/{address}#maintenance {hosts}");
            assert_eq!(keys, Vec::from_iter(expected.split(' ')));
        }
    }

    #[test]
    fn a_mark_is_decoded_again_and_is_no_healthy_endpoint() {
        let endpoint = Endpoint::new("http://a/b#c");
        for target in MaintenanceTarget::covering(&"svc/api".into(), &endpoint, None) {
            let is_instance = target.host().is_none();
            let mark = MaintenanceMark {
                reason: "bad disk".to_owned(),
                since: UNIX_EPOCH + Duration::from_secs(7),
                for_host: is_instance.then(|| "a".to_owned()),
                target,
            };
            let (key, value) = (mark.target.key(), mark.encode());
            assert_eq!(entry::healthy_endpoint(&value), None);
            let failure = RegistryEntry::decode(&key, &value).map(|it| it.failure);
            assert_eq!(failure, is_instance.then(|| Some(mark.failure())));
            assert_eq!(MaintenanceMark::decode(&key, &value), Some(mark));
        }
    }

    #[test]
    fn a_host_that_can_cover_nothing_is_refused() {
        for (prefix, host) in [("svc", "a"), ("svc/a/", "a"), ("svc/", ""), ("svc/", "a:1")] {
            let target = MaintenanceTarget::Host {
                prefix: prefix.into(),
                host: host.to_owned(),
            };
            assert!(target.canonical().is_err(), "{target:?}");
        }
    }
}
