//! A probe: connects to its target, asks once, and says why the target is not healthy.

use std::fmt;
use std::io;
use std::sync::Arc;

use keystead_client::{Check, Tls};
use keystead_tls::{Allowed, Connector, ConnectorSettings, KeyPair, Protocols, Trust};
use tokio::io::{AsyncRead, AsyncWrite};

use crate::error::InvalidProbe;
use crate::socket::Socket;
use crate::target::{Protocol, Target};
use crate::{grpc, http1, reason};

/// Asks a server whether it is healthy, over a new connection each time. Clones are cheap.
///
/// | URL | passes if |
/// |---|---|
/// | `http://HOST[:PORT]/PATH`, `https://…` | a GET returns a status from 200 to 399; redirects are not followed |
/// | `tcp://HOST:PORT` | the port accepts a connection |
/// | `grpc://HOST:PORT[/SERVICE]`, `grpcs://…` | `grpc.health.v1.Health/Check` returns `SERVING` |
///
/// `NAME:PASSWORD@` before an HTTP host is sent as basic authentication. Proxy variables are not read.
#[derive(Clone)]
pub struct Probe(Arc<Shared>);

struct Shared {
    target: Target,
    /// `None` for plain text.
    connector: Option<Connector>,
}

impl Probe {
    /// Creates the probe for a URL. With TLS it trusts the system's authorities, which it reads now.
    ///
    /// # Errors
    /// The URL is not valid.
    pub fn new(url: &str) -> Result<Probe, InvalidProbe> {
        Probe::with_tls(url, &Tls::default())
    }

    /// Like [`Probe::new`], with a private authority, a client certificate or another server name. The files are read
    /// now, and again when they change.
    ///
    /// # Errors
    /// The URL is not valid, a file cannot be used, or `tls` is not the default although the URL does not use TLS.
    pub fn with_tls(url: &str, tls: &Tls) -> Result<Probe, InvalidProbe> {
        let target = Target::parse(url)?;
        let connector = match target.is_encrypted {
            true => Some(connector(tls, &target.protocol).map_err(InvalidProbe::TlsFiles)?),
            false if *tls == Tls::default() => None,
            false => return Err(InvalidProbe::UnusedTls),
        };
        Ok(Probe(Arc::new(Shared { target, connector })))
    }

    /// Returns a check that runs this probe, with the default interval, timeout and thresholds.
    pub fn into_check(self) -> Check {
        Check::new(move || {
            let probe = self.clone();
            async move { probe.run().await }
        })
    }

    /// Asks the server once. It has no time limit of its own, and is safe to cancel.
    ///
    /// # Errors
    /// Why the server is not healthy, in one line, such as `tcp://127.0.0.1:5432: connection refused`.
    pub async fn run(&self) -> Result<(), String> {
        let asked = self.connect_and_ask().await;
        asked.map_err(|reason| format!("{}: {reason}", self.0.target.name))
    }

    async fn connect_and_ask(&self) -> Result<(), String> {
        let Shared { target, connector } = &*self.0;
        let socket = Socket::connect(&target.host, target.port).await?;
        let Some(connector) = connector else {
            return ask(target, socket).await;
        };
        match connector.connect(&target.host, socket).await {
            Ok(encrypted) => ask(target, encrypted).await,
            Err(error) if keystead_tls::is_plain_text(&error) => {
                Err("the port speaks plain text, not TLS".to_owned())
            }
            Err(error) => Err(format!("the TLS handshake failed: {}", reason::of(&error))),
        }
    }
}

impl fmt::Debug for Probe {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "Probe({})", self.0.target.name)
    }
}

async fn ask(target: &Target, socket: impl AsyncRead + AsyncWrite + Unpin) -> Result<(), String> {
    match &target.protocol {
        Protocol::Tcp => Ok(()),
        Protocol::Http {
            path,
            authorization,
        } => http1::ask(socket, &target.authority, path, authorization.as_deref()).await,
        Protocol::Grpc { service } => grpc::ask(socket, target, service).await,
    }
}

fn connector(tls: &Tls, protocol: &Protocol) -> io::Result<Connector> {
    let alpn = match protocol {
        Protocol::Grpc { .. } => "h2",
        _ => "http/1.1",
    };
    Connector::new(ConnectorSettings {
        trust: match &tls.ca {
            _ if tls.dangerously_skip_verify => Trust::AnyServer,
            Some(path) => Trust::File(path.clone()),
            None => Trust::System,
        },
        allowed: Allowed::All,
        revocation_list: None,
        identity: tls.identity.clone().map(|identity| KeyPair {
            certificate: identity.certificate,
            key: identity.key,
        }),
        server_name: tls.server_name.clone(),
        protocols: Protocols::default(),
        alpn: vec![alpn.to_owned()],
    })
}
