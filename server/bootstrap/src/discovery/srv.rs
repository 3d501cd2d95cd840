//! Finds the initial members of a new cluster in DNS: etcd's `--discovery-srv`.
//!
//! Each SRV record under etcd's two service names is a peer URL. Records that resolve to an address
//! which this member advertises belong to this member. Every other record is a member of its own.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::time::timeout;

use super::DiscoveryError;
use crate::config::{Config, SrvRecords};
use keystead_lookup::Dns;

/// etcd's service names for peer URLs, with their schemes.
const SERVICES: [(&str, &str); 2] = [("etcd-server-ssl", "https"), ("etcd-server", "http")];
/// The time limit for all lookups together.
const DNS_TIMEOUT: Duration = Duration::from_secs(30);

/// A peer URL of an initial member. The name is this member's own, or a number for another member.
#[derive(Clone, Debug, PartialEq, Eq)]
struct InitialMember {
    name: String,
    url: String,
}

/// The target of an SRV record: `host:port`, and its address or the reason why it did not resolve.
#[derive(Clone, Debug)]
struct Target {
    authority: String,
    address: Result<SocketAddr, String>,
}

/// The addresses that this member advertises, with their URLs.
type AdvertisedAddresses = [(SocketAddr, String)];

/// Returns the sorted peer URLs of all initial members by name. DNS has no member names, so the
/// other members have numbers.
///
/// # Errors
/// [`DiscoveryError::NotFound`] and [`DiscoveryError::NotNamed`].
pub(super) async fn find(
    config: &Config,
    records: &SrvRecords,
) -> Result<BTreeMap<String, Vec<String>>, DiscoveryError> {
    let initial_members = timeout(DNS_TIMEOUT, look_up(config, records))
        .await
        .unwrap_or_else(|_| Err(format!("DNS did not respond within {DNS_TIMEOUT:?}")))
        .map_err(DiscoveryError::NotFound)?;
    let mut named: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for InitialMember { name, url } in initial_members {
        tracing::info!(
            node = format!("{name}={url}"),
            "got bootstrap from DNS for etcd-server"
        );
        named.entry(name).or_default().push(url);
    }
    named.values_mut().for_each(|urls| urls.sort_unstable());
    if named.contains_key(&config.name) {
        Ok(named)
    } else {
        Err(DiscoveryError::NotNamed(config.name.clone()))
    }
}

/// Returns the members that the records of both services name. One of the services may have no
/// records.
async fn look_up(config: &Config, records: &SrvRecords) -> Result<Vec<InitialMember>, String> {
    let dns = Dns::new(&records.nameservers)?;
    let (mut initial_members, mut errors) = (Vec::new(), Vec::new());
    for (service, scheme) in SERVICES {
        let service = records.service(service);
        match members_of_service(&dns, config, &service, scheme, &records.domain).await {
            Ok(found) => initial_members.extend(found),
            Err(error) => errors.push(error),
        }
    }
    let errors = errors.join("\n");
    if initial_members.is_empty() {
        return Err(errors);
    }
    if !errors.is_empty() {
        tracing::warn!(error = errors, "failed to resolve during SRV discovery");
    }
    Ok(initial_members)
}

async fn members_of_service(
    dns: &Dns,
    config: &Config,
    service: &str,
    scheme: &str,
    domain: &str,
) -> Result<Vec<InitialMember>, String> {
    let mut own = Vec::new();
    for url in &config.advertise_peer_urls {
        let authority = url.split_once("://").map_or(url.as_str(), |(_, it)| it);
        own.push((dns.address(authority).await?, url.clone()));
    }
    let found = async {
        let mut targets = Vec::new();
        for (host, port) in dns.srv(&format!("_{service}._tcp.{domain}")).await? {
            targets.push(Target {
                authority: format!("{}:{port}", host.trim_end_matches('.')),
                address: dns.address(&format!("{host}:{port}")).await,
            });
        }
        initial_members(&config.name, &own, service, scheme, targets)
    };
    let found = found.await;
    found.map_err(|why| format!("error querying DNS SRV records for _{service} {why}"))
}

/// Assigns SRV targets to members.
///
/// Targets without an address are skipped, as in etcd. All initial members must therefore see the
/// same records, or they create different clusters and refuse each other. The other members are
/// numbered per service, so the first one of each service is the same member with both schemes.
fn initial_members(
    name: &str,
    own: &AdvertisedAddresses,
    service: &str,
    scheme: &str,
    targets: Vec<Target>,
) -> Result<Vec<InitialMember>, String> {
    let (mut found, mut others, mut last_error) = (Vec::new(), 0, String::new());
    for Target { authority, address } in targets {
        let url = format!("{scheme}://{authority}");
        let address = match address {
            Ok(address) => address,
            Err(error) => {
                last_error = error;
                continue;
            }
        };
        let name = match own.iter().find(|(it, _)| *it == address) {
            Some((_, advertised)) if !advertised.starts_with(&format!("{scheme}://")) => {
                last_error = format!(
                    "bootstrap at {url} from DNS for {service} has scheme mismatch with expected peer {advertised}"
                );
                continue;
            }
            Some(_) => name.to_owned(),
            None => {
                others += 1;
                (others - 1).to_string()
            }
        };
        found.push(InitialMember { name, url });
    }
    if found.is_empty() {
        return Err(last_error);
    }
    Ok(found)
}

impl SrvRecords {
    /// The name of the SRV service, which contains the option `--discovery-srv-name` if that is
    /// set.
    fn service(&self, service: &str) -> String {
        match self.service_name.as_str() {
            "" => service.to_owned(),
            name => format!("{service}-{name}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SERVICE: &str = "etcd-server";

    fn target(host: &str, port: u16) -> Target {
        let address = SocketAddr::from(([127, 0, 0, 1], port));
        Target {
            authority: format!("{host}:{port}"),
            address: match host {
                "unknown" => Err(format!("{host} does not resolve")),
                _ => Ok(address),
            },
        }
    }

    #[test]
    fn records_that_resolve_to_an_advertised_address_belong_to_this_member() {
        let own = [(
            SocketAddr::from(([127, 0, 0, 1], 2)),
            "http://127.0.0.1:2".to_owned(),
        )];
        let found = |scheme: &str, targets: Vec<Target>| {
            let initial_members = initial_members("me", &own, SERVICE, scheme, targets)?;
            let initial_members = initial_members
                .iter()
                .map(|it| format!("{}={}", it.name, it.url));
            Ok::<_, String>(initial_members.collect::<Vec<_>>().join(" "))
        };
        let all = vec![target("one", 1), target("two", 2), target("three", 3)];
        assert_eq!(
            found("http", all.clone()),
            Ok("0=http://one:1 me=http://two:2 1=http://three:3".to_owned())
        );
        // This member advertises no https URL, so its record is left out.
        assert_eq!(
            found("https", all),
            Ok("0=https://one:1 1=https://three:3".to_owned())
        );
        let partly = vec![target("two", 2), target("unknown", 3)];
        assert_eq!(found("http", partly), Ok("me=http://two:2".to_owned()));
        let mismatch = found("https", vec![target("two", 2)]);
        assert_eq!(
            mismatch,
            Err(
                "bootstrap at https://two:2 from DNS for etcd-server has scheme mismatch with expected peer http://127.0.0.1:2"
                    .to_owned()
            )
        );
        let unknown = found("http", vec![target("unknown", 3)]);
        assert_eq!(unknown, Err("unknown does not resolve".to_owned()));
    }

    #[test]
    fn the_srv_name_is_appended_to_the_service_with_a_dash() {
        let records = |service_name: &str| SrvRecords {
            domain: "cluster.test".to_owned(),
            service_name: service_name.to_owned(),
            nameservers: Vec::new(),
        };
        assert_eq!(records("").service(SERVICE), "etcd-server");
        assert_eq!(records("blue").service(SERVICE), "etcd-server-blue");
    }
}
