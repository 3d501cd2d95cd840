//! Looks up SRV records and addresses in DNS. Like Go's resolver, it uses the name servers and
//! search list of this machine. Its error texts are Go's, because etcd's users know them.
//!
//! Lookups return boxed futures, so that the resolver is compiled here and not again in every crate
//! that awaits them.

use std::net::{IpAddr, SocketAddr};
use std::time::Instant;

use futures::future::{BoxFuture, FutureExt as _};
use hickory_resolver::TokioResolver;
use hickory_resolver::config::{
    NameServerConfig, ResolverConfig, ResolverOpts, ServerOrderingStrategy,
};
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::net::{DnsError, NetError};
use hickory_resolver::proto::op::ResponseCode;
use hickory_resolver::proto::rr::{Name, RData, RecordType};
use hickory_resolver::system_conf::read_system_conf;

/// Where the machine lists its name servers, for error texts.
const SYSTEM_CONFIGURATION: &str = if cfg!(target_os = "linux") {
    "/etc/resolv.conf"
} else {
    "the system's DNS settings"
};

/// A resolver for one set of name servers.
pub struct Dns {
    /// One that begins with each name server. Hickory spends its whole timeout on the first if that
    /// is silent.
    resolvers: Vec<TokioResolver>,
    /// The first name server, for error texts.
    server: String,
}

/// The addresses of a host.
#[derive(Debug)]
pub struct Addresses {
    /// Those of IPv4 and of IPv6. Empty if the name servers say that the host has none.
    pub all: Vec<IpAddr>,
    /// When the shortest TTL expires.
    pub valid_until: Instant,
}

impl Dns {
    /// Uses the given name servers, or those of this machine if there are none.
    ///
    /// # Errors
    /// The machine's DNS configuration cannot be read.
    pub fn new(nameservers: &[SocketAddr]) -> Result<Self, String> {
        let (config, mut options) = if nameservers.is_empty() {
            read_system_conf().map_err(|error| format!("{SYSTEM_CONFIGURATION}: {error}"))?
        } else {
            let servers = nameservers.iter().map(|address| {
                let mut server = NameServerConfig::udp_and_tcp(address.ip());
                for connection in &mut server.connections {
                    connection.port = address.port();
                }
                server
            });
            let config = ResolverConfig::from_name_servers(servers.collect());
            (config, ResolverOpts::default())
        };
        // Ask one server at a time, in the listed order. By default two are asked at once and the
        // first "no such name" wins, so a server that knows only public names would hide the
        // private ones.
        options.num_concurrent_reqs = 1;
        options.server_ordering_strategy = ServerOrderingStrategy::UserProvidedOrder;
        let first = config.name_servers().first();
        let address =
            first.and_then(|it| Some(SocketAddr::new(it.ip, it.connections.first()?.port)));
        let (domain, search, servers) = config.into_parts();
        let resolvers = (0..servers.len().max(1)).map(|first| {
            let config = ResolverConfig::from_parts(
                domain.clone(),
                search.clone(),
                servers[first..].to_vec(),
            );
            let mut options = options.clone();
            if first + 1 < servers.len() {
                options.attempts = 0;
            }
            let builder =
                TokioResolver::builder_with_config(config, TokioRuntimeProvider::default());
            builder.with_options(options).build()
        });
        Ok(Self {
            resolvers: Result::from_iter(resolvers).map_err(|error| error.to_string())?,
            server: address.map_or_else(String::new, |address| format!(" on {address}")),
        })
    }

    /// Returns host and port of all SRV records of a name, ordered by priority.
    ///
    /// # Errors
    /// No SRV records were found, or the lookup failed.
    pub fn srv<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<Vec<(String, u16)>, String>> {
        self.look_up_srv(name).boxed()
    }

    async fn look_up_srv(&self, name: &str) -> Result<Vec<(String, u16)>, String> {
        let answer = self.ask(|it| it.srv_lookup(name)).await;
        let answer = answer.map_err(|error| self.failed(name, &error))?;
        let records = answer.answers().iter();
        let mut found: Vec<_> = records
            .filter_map(|record| match &record.data {
                RData::SRV(srv) => Some((srv.priority, srv.target.to_ascii(), srv.port)),
                _ => None,
            })
            .collect();
        found.sort();
        Ok(found
            .into_iter()
            .map(|(_, host, port)| (host, port))
            .collect())
    }

    /// Whether an error of this resolver says that the name has no such records.
    pub fn is_unknown_name(error: &str) -> bool {
        error.ends_with(NO_SUCH_HOST)
    }

    /// Resolves `host:port`. Like Go, it prefers an IPv4 address.
    ///
    /// # Errors
    /// The host has no address, the port is missing, or the lookup failed.
    pub fn address<'a>(&'a self, authority: &'a str) -> BoxFuture<'a, Result<SocketAddr, String>> {
        self.look_up_address(authority).boxed()
    }

    async fn look_up_address(&self, authority: &str) -> Result<SocketAddr, String> {
        if let Ok(address) = authority.parse() {
            return Ok(address);
        }
        let no_port = || format!("address {authority}: missing port in address");
        let (host, port) = authority.rsplit_once(':').ok_or_else(no_port)?;
        let port = port.parse().map_err(|_| no_port())?;
        // Unlike in etcd, the target of an SRV record may be an IP address.
        if let Ok(ip) = host.trim_end_matches('.').parse() {
            return Ok(SocketAddr::new(ip, port));
        }
        let found = self.ask(|it| it.lookup_ip(host)).await;
        let found = found.map_err(|error| self.failed(host, &error))?;
        let addresses = || found.iter();
        let first = addresses().find(|it| it.is_ipv4()).or(addresses().next());
        let ip = first.ok_or_else(|| format!("lookup {host}{}: {NO_SUCH_HOST}", self.server))?;
        Ok(SocketAddr::new(ip, port))
    }

    /// Returns all addresses of a host, from the hosts file or else from DNS.
    ///
    /// # Errors
    /// The lookup failed, so the host may have addresses or not.
    pub fn addresses<'a>(&'a self, host: &'a str) -> BoxFuture<'a, Result<Addresses, String>> {
        self.look_up_addresses(host).boxed()
    }

    async fn look_up_addresses(&self, host: &str) -> Result<Addresses, String> {
        let name = Name::from_ascii(host).map_err(|error| format!("lookup {host}: {error}"))?;
        let name = &name;
        let look_up = |kind| self.ask(move |it| it.lookup(name.clone(), kind));
        let (ipv4, ipv6) = futures::join!(look_up(RecordType::A), look_up(RecordType::AAAA));
        // Some name servers fail every query for IPv6 addresses.
        let ipv6 = (ipv6.is_ok() || ipv4.is_err()).then_some(ipv6);
        let mut answers = Vec::new();
        for answer in [ipv4].into_iter().chain(ipv6) {
            match answer {
                Ok(answer) => answers.push(answer),
                Err(error) if error_text(&error) == NO_SUCH_HOST => {}
                Err(error) => return Err(self.failed(host, &error)),
            }
        }
        let records = answers.iter().flat_map(|it| it.answers());
        let valid_until = answers.iter().map(|it| it.valid_until()).min();
        Ok(Addresses {
            all: records.filter_map(|it| it.data.ip_addr()).collect(),
            valid_until: valid_until.unwrap_or_else(Instant::now),
        })
    }

    /// Returns all names of an address, from the hosts file or else from DNS. Each ends with a dot.
    ///
    /// # Errors
    /// The address has no name, or the lookup failed.
    pub fn names(&self, address: IpAddr) -> BoxFuture<'_, Result<Vec<String>, String>> {
        self.look_up_names(address).boxed()
    }

    async fn look_up_names(&self, address: IpAddr) -> Result<Vec<String>, String> {
        let answer = self.ask(|it| it.reverse_lookup(address)).await;
        let answer = answer.map_err(|error| self.failed(&address.to_string(), &error))?;
        let names = answer
            .answers()
            .iter()
            .filter_map(|record| match &record.data {
                RData::PTR(name) => Some(name.0.to_ascii()),
                _ => None,
            });
        Ok(names.collect())
    }

    /// Asks the name servers in turn, until one responds.
    async fn ask<'a, T, F>(&'a self, query: impl Fn(&'a TokioResolver) -> F) -> Result<T, NetError>
    where
        F: Future<Output = Result<T, NetError>>,
    {
        for resolver in &self.resolvers {
            match query(resolver).await {
                Err(NetError::Timeout) => {}
                answer => return answer,
            }
        }
        Err(NetError::Timeout)
    }

    fn failed(&self, name: &str, error: &NetError) -> String {
        format!("lookup {name}{}: {}", self.server, error_text(error))
    }
}

const NO_SUCH_HOST: &str = "no such host";

fn error_text(error: &NetError) -> String {
    match error {
        NetError::Dns(DnsError::NoRecordsFound(none))
            if [ResponseCode::NXDomain, ResponseCode::NoError].contains(&none.response_code) =>
        {
            NO_SUCH_HOST.to_owned()
        }
        NetError::Dns(DnsError::NoRecordsFound(_) | DnsError::ResponseCode(_)) => {
            "server misbehaving".to_owned()
        }
        NetError::Timeout => "i/o timeout".to_owned(),
        other => other.to_string(),
    }
}
