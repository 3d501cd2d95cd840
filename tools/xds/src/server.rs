//! An xDS server: its options, its sockets, and the one future that runs all its parts.

use std::convert::Infallible;
use std::future::pending;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use futures::future::{BoxFuture, FutureExt as _};
use keystead_catalog::{CatalogUpdater, Lookups, http};
use keystead_client::{Client, Host, Location};
use keystead_tls::{Acceptor, Handshakes, KeyPair, Settings};
use parking_lot::RwLock;
use serde_json::{Value, json};
use tokio::net::TcpListener;

use crate::error::Error;
use crate::index::Index;
use crate::service_config::{ServiceConfig, ServiceConfigs};
use crate::session::Shared;
use crate::{monitoring, transport, warnings};

/// A server whose sockets are bound. It does not respond until `run` is called.
pub struct XdsServer {
    options: Options,
    service_configs: ServiceConfigs,
    listener: TcpListener,
    address: SocketAddr,
    handshakes: Option<Handshakes>,
    http: Option<(TcpListener, SocketAddr)>,
}

/// What a server serves, and where.
#[derive(Clone, Debug)]
pub struct Options {
    /// The services below this prefix are served. A missing final slash is added.
    pub prefix: String,
    /// The address for xDS. With port 0 the system chooses one.
    pub listen: SocketAddr,
    /// The servers in the bootstrap, in the order in which a starting client tries them. A missing
    /// port is this server's. If it is empty, the bootstrap has the address `listen`, or the name
    /// of this host.
    pub advertise: Vec<Location>,
    /// Timeouts and retries, each for one service or, with `None`, for all others.
    pub service_configs: Vec<(Option<String>, ServiceConfig)>,
    /// `None` serves xDS without encryption.
    pub tls: Option<Tls>,
    /// The address for the metrics and the health.
    pub http: Option<SocketAddr>,
    /// The name servers to ask for the host names of endpoints; empty for those of the machine.
    pub upstreams: Vec<SocketAddr>,
}

/// PEM files, which are read again when they change.
#[derive(Clone, Debug)]
pub struct Tls {
    /// The server's certificate.
    pub certificate: PathBuf,
    /// Its private key.
    pub key: PathBuf,
    /// If it is set, clients need a certificate from one of these CAs.
    pub trusted_ca: Option<PathBuf>,
}

impl XdsServer {
    /// Opens the sockets.
    ///
    /// # Errors
    /// [`Error::DuplicateServiceConfig`], [`Error::Tls`], [`Error::Listen`]. No socket stays open.
    pub async fn bind(mut options: Options) -> Result<XdsServer, Error> {
        if !options.prefix.is_empty() && !options.prefix.ends_with('/') {
            options.prefix.push('/');
        }
        let service_configs = ServiceConfigs::new(&options.prefix, &options.service_configs)?;
        let handshakes = options.tls.clone().map(handshakes);
        let handshakes = handshakes.transpose().map_err(Error::Tls)?;
        let (listener, address) = listen("xDS", options.listen).await?;
        let http = match options.http {
            Some(address) => Some(listen("HTTP", address).await?),
            None => None,
        };
        Ok(XdsServer {
            options,
            service_configs,
            listener,
            address,
            handshakes,
            http,
        })
    }

    /// The bootstrap configuration for gRPC clients. Its TLS files are named as in a profile.
    pub fn bootstrap(&self) -> Value {
        let credentials = match self.options.tls.as_ref().map(|it| &it.trusted_ca) {
            None => json!({"type": "insecure"}),
            Some(None) => json!({"type": "tls", "config": {"ca_certificate_file": "ca.crt"}}),
            Some(Some(_)) => json!({"type": "tls", "config": {
                "ca_certificate_file": "ca.crt",
                "certificate_file": "client.crt",
                "private_key_file": "client.key",
            }}),
        };
        let servers = self.advertised().into_iter().map(|target| {
            json!({
                "server_uri": target,
                "channel_creds": [credentials],
                "server_features": ["xds_v3"],
            })
        });
        // Node's gRPC requires a locality.
        json!({"xds_servers": Vec::from_iter(servers), "node": {"id": "client", "locality": {}}})
    }

    /// The gRPC targets of the servers in the bootstrap.
    fn advertised(&self) -> Vec<String> {
        let own_port = self.address.port();
        // Without a scheme, gRPC would take a host named `xds`, `dns` or `unix` for one.
        let by_name = |name: &str, port| format!("dns:///{name}:{port}");
        let target = |server: &Location| {
            let port = server.port.unwrap_or(own_port);
            match &server.host {
                Host::Ip(ip) => SocketAddr::new(*ip, port).to_string(),
                Host::Name(name) => by_name(name, port),
            }
        };
        match &self.options.advertise[..] {
            [] if self.address.ip().is_unspecified() => {
                let system = rustix::system::uname();
                vec![by_name(&system.nodename().to_string_lossy(), own_port)]
            }
            [] => vec![self.address.to_string()],
            servers => servers.iter().map(target).collect(),
        }
    }

    /// Watches the registry and serves it, until the future is dropped or the client is closed. The
    /// cluster need not be reachable.
    ///
    /// # Errors
    /// [`Error::Registry`].
    pub fn run(self, client: &Client) -> BoxFuture<'_, Result<(), Error>> {
        // A boxed future is compiled here, fully optimised, and not in the crate that awaits it.
        self.serve(client).boxed()
    }

    async fn serve(self, client: &Client) -> Result<(), Error> {
        let (address, prefix) = (self.address, self.options.prefix);
        tracing::info!(%address, prefix, "serving xDS");
        warnings::check_timeouts(&self.service_configs);
        let index = Arc::new(RwLock::new(Index::new(prefix.clone())));
        let mut listing = index.read().listing.subscribe();
        let updater = CatalogUpdater::new(prefix.into_bytes(), index.clone());
        let lookups = Lookups::new(self.options.upstreams, index.clone());
        let shared = Arc::new(Shared {
            index,
            service_configs: self.service_configs,
            ..Shared::default()
        });

        let xds = transport::serve(self.listener, self.handshakes.as_ref(), &shared);
        let http = async {
            let Some((listener, address)) = self.http else {
                return pending().await;
            };
            tracing::info!(%address, "serving HTTP");
            http::serve(listener, &shared.evictions, |uri| {
                monitoring::respond(uri, &shared)
            })
            .await
        };
        let check_services = async {
            if listing.changed().await.is_ok() {
                warnings::check_services(&shared.service_configs, &shared.index.read());
            }
            pending::<Infallible>().await
        };
        tokio::select! {
            ended = updater.run(client) => ended.map_err(Error::Registry),
            never = lookups.run() => match never {},
            never = xds => match never {},
            never = http => match never {},
            never = check_services => match never {},
        }
    }
}

fn handshakes(tls: Tls) -> io::Result<Handshakes> {
    let (certificate, key) = (tls.certificate, tls.key);
    let mut settings = Settings::new(KeyPair { certificate, key });
    settings.trusted_ca = tls.trusted_ca;
    Handshakes::start(Acceptor::new(settings, &["h2"])?, "xds-tls", 1)
}

/// A listener and the address that it got.
async fn listen(
    protocol: &'static str,
    address: SocketAddr,
) -> Result<(TcpListener, SocketAddr), Error> {
    let listener = TcpListener::bind(address).await;
    let bound = listener.and_then(|listener| listener.local_addr().map(|at| (listener, at)));
    bound.map_err(|cause| Error::Listen {
        protocol,
        address,
        cause,
    })
}
