//! A nameserver: its options, its sockets, and the one future that runs all its parts.

use std::future::pending;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::num::NonZeroU16;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, FutureExt as _};
use keystead_catalog::{CatalogUpdater, Lookups};
use keystead_client::Client;
use parking_lot::RwLock;
use tokio::net::{TcpListener, UdpSocket};

use crate::dns::{Responder, Zone, tcp, udp};
use crate::domain::Domain;
use crate::error::{Error, MAX_TTL_SECS};
use crate::http;
use crate::metrics::Metrics;
use crate::registry::{Catalog, MisplacedServices};

/// How many ports the system may choose. One that is free for TCP is rarely taken for UDP.
const PORT_ATTEMPTS: usize = 8;

/// A nameserver whose sockets are bound. It does not respond until `run` is called.
///
/// ```no_run
/// # async fn example(client: keystead_client::Client) -> Result<(), Box<dyn std::error::Error>> {
/// # use keystead_nameserver::{Nameserver, Options};
/// let options = Options::new("services/", "keystead".parse()?);
/// Nameserver::bind(options).await?.run(&client).await?;
/// # Ok(())
/// # }
/// ```
pub struct Nameserver {
    prefix: Vec<u8>,
    domain: Domain,
    ttl_secs: u32,
    max_addresses: Option<NonZeroU16>,
    upstreams: Option<Vec<SocketAddr>>,
    address: SocketAddr,
    udp: UdpSocket,
    tcp: TcpListener,
    http: Option<(TcpListener, SocketAddr)>,
}

/// What a nameserver serves, and where.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Options {
    /// The services below this prefix are served, under the rest of their names. A missing final
    /// slash is added.
    pub prefix: Vec<u8>,
    /// The domain of the services.
    pub domain: Domain,
    /// The address for DNS over UDP and TCP. With port 0 the system chooses one.
    pub listen: SocketAddr,
    /// The address for Prometheus's discovery, the metrics and the health.
    pub http: Option<SocketAddr>,
    /// How long clients may cache a response, including a negative one.
    pub ttl: Duration,
    /// The maximum number of records in an A or AAAA response.
    pub max_addresses: Option<NonZeroU16>,
    /// The name servers to ask for the host names of endpoints. If the list is empty, they are
    /// those of the machine. With `None`, no name is looked up.
    pub upstreams: Option<Vec<SocketAddr>>,
}

impl Options {
    /// Serves DNS on 127.0.0.1:8600 with a TTL of 0, and no HTTP. Asks the machine's name servers
    /// for host names.
    pub fn new(prefix: impl Into<Vec<u8>>, domain: Domain) -> Options {
        Options {
            prefix: prefix.into(),
            domain,
            listen: (Ipv4Addr::LOCALHOST, 8600).into(),
            http: None,
            ttl: Duration::ZERO,
            max_addresses: None,
            upstreams: Some(Vec::new()),
        }
    }
}

impl Nameserver {
    /// Opens the sockets.
    ///
    /// # Errors
    /// [`Error::Ttl`], [`Error::Listen`]. No socket stays open.
    pub async fn bind(options: Options) -> Result<Nameserver, Error> {
        let ttl_secs = u32::try_from(options.ttl.as_secs()).ok();
        let ttl_secs = ttl_secs.filter(|&it| it <= MAX_TTL_SECS && options.ttl.subsec_nanos() == 0);
        let ttl_secs = ttl_secs.ok_or(Error::Ttl(options.ttl))?;
        let mut prefix = options.prefix;
        if prefix.last().is_some_and(|&last| last != b'/') {
            prefix.push(b'/');
        }
        let (tcp, udp, address) = listen_for_dns(options.listen).await?;
        let http = match options.http {
            Some(address) => Some(listen("HTTP", address).await?),
            None => None,
        };
        Ok(Nameserver {
            prefix,
            domain: options.domain,
            ttl_secs,
            max_addresses: options.max_addresses,
            upstreams: options.upstreams,
            address,
            udp,
            tcp,
            http,
        })
    }

    /// Watches the registry and serves queries, until the future is dropped or the client is
    /// closed. The cluster need not be reachable: queries get SERVFAIL until the registry has been
    /// read, and stale responses during a later outage.
    ///
    /// # Errors
    /// [`Error::Registry`], [`Error::Receive`].
    pub fn run(self, client: &Client) -> BoxFuture<'_, Result<(), Error>> {
        // A boxed future is compiled here, fully optimised, and not in the crate that awaits it.
        self.serve(client).boxed()
    }

    async fn serve(self, client: &Client) -> Result<(), Error> {
        let (address, domain) = (self.address, &self.domain);
        let prefix = String::from_utf8_lossy(&self.prefix);
        tracing::info!(%address, %domain, ?prefix, "serving DNS");
        let catalog = Catalog::new(domain.clone(), self.upstreams.is_some());
        let catalog = Arc::new(RwLock::new(catalog));
        let metrics = Arc::new(Metrics::default());
        let (misplaced, missing) = MisplacedServices::new(prefix.into_owned(), domain.clone());
        let responder = Arc::new(Responder {
            zone: Zone::new(
                self.domain.clone(),
                self.ttl_secs,
                self.max_addresses,
                address.ip(),
            ),
            catalog: catalog.clone(),
            metrics: metrics.clone(),
            missing,
        });
        let updater = CatalogUpdater::new(self.prefix, catalog.clone());
        let lookups = Lookups::new(self.upstreams.unwrap_or_default(), catalog.clone());
        let http = async {
            let Some((listener, address)) = self.http else {
                return pending().await;
            };
            tracing::info!(%address, "serving HTTP");
            http::serve(listener, catalog, metrics).await
        };
        tokio::select! {
            ended = updater.run(client) => ended.map_err(Error::Registry),
            error = udp::serve(self.udp, responder.clone()) => Err(Error::Receive(error)),
            never = tcp::serve(self.tcp, responder) => match never {},
            never = lookups.run() => match never {},
            never = misplaced.run(client) => match never {},
            never = http => match never {},
        }
    }
}

/// Both sockets on one port, and their address.
async fn listen_for_dns(wanted: SocketAddr) -> Result<(TcpListener, UdpSocket, SocketAddr), Error> {
    let mut attempts = 1;
    loop {
        let (tcp, address) = listen("DNS over TCP", wanted).await?;
        match udp::bind(address).await {
            Ok(udp) => return Ok((tcp, udp, address)),
            Err(_) if wanted.port() == 0 && attempts < PORT_ATTEMPTS => attempts += 1,
            Err(cause) => return Err(cannot_listen("DNS over UDP", address)(cause)),
        }
    }
}

/// A listener and the address that it got.
async fn listen(
    protocol: &'static str,
    address: SocketAddr,
) -> Result<(TcpListener, SocketAddr), Error> {
    let listener = TcpListener::bind(address).await;
    let bound = listener.and_then(|listener| listener.local_addr().map(|at| (listener, at)));
    bound.map_err(cannot_listen(protocol, address))
}

fn cannot_listen(protocol: &'static str, address: SocketAddr) -> impl FnOnce(io::Error) -> Error {
    move |cause| Error::Listen {
        protocol,
        address,
        cause,
    }
}
