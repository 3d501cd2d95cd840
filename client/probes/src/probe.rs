//! A probe: connects to its target, asks, follows redirects, and says why the target is not
//! healthy.

use std::fmt;
use std::io;
use std::sync::{Arc, OnceLock};

use keystead_client::{Check, Tls};
use keystead_tls::{Allowed, Connector, ConnectorSettings, KeyPair, Protocols, Trust};
use tokio::io::{AsyncRead, AsyncWrite};

use crate::error::InvalidProbe;
use crate::headers::{HOST, Headers};
use crate::output_log::OutputLog;
use crate::reply::Success;
use crate::socket::Socket;
use crate::target::{Protocol, Target};
use crate::{grpc, http1, http2, reason, redirect};

/// As in Go's HTTP client, and so in the checks of Consul and Kubernetes.
const MAX_REDIRECTS: usize = 10;

/// Asks a server whether it is healthy, over a new connection each time. Clones are cheap.
///
/// | URL | passes if |
/// |---|---|
/// | `http://HOST[:PORT]/PATH`, `https://…` | a GET ends with a status from 200 to 399, after up to 10 redirects |
/// | `tcp://HOST:PORT` | the port accepts a connection |
/// | `grpc://HOST:PORT[/SERVICE]`, `grpcs://…` | `grpc.health.v1.Health/Check` returns `SERVING` |
///
/// `NAME:PASSWORD@` before an HTTP host is sent as basic authentication. Proxy variables are not
/// read. After a redirect to another server, the probe sends neither that password nor its headers,
/// and does not log the response. Otherwise the body of a failure is logged, because the reason,
/// which is stored in the registry, has only the status.
#[derive(Clone)]
pub struct Probe {
    first: Arc<Request>,
    /// For redirects to servers that the probe's own TLS options are not for.
    system_tls: Arc<OnceLock<Result<Arc<Connector>, String>>>,
}

/// The first request of a probe, or one after a redirect.
#[derive(Clone)]
struct Request {
    target: Target,
    /// The name in the server's certificate, unless the connector has one.
    tls_name: String,
    /// `None` for plain text.
    connector: Option<Arc<Connector>>,
    headers: Headers,
    /// `None` after a redirect has led away from the checked server.
    log: Option<OutputLog>,
}

impl Probe {
    /// Creates the probe for a URL. With TLS it trusts the system's certificate authorities, which
    /// it reads now.
    ///
    /// # Errors
    /// The URL is not valid.
    pub fn new(url: &str) -> Result<Probe, InvalidProbe> {
        Probe::with_tls(url, &Tls::default())
    }

    /// Like [`Probe::new`], with a private authority, a client certificate or another server name.
    /// The files are read now, and again when they change.
    ///
    /// # Errors
    /// The URL is not valid, a file cannot be used, or `tls` is not the default although the URL
    /// does not use TLS.
    pub fn with_tls(url: &str, tls: &Tls) -> Result<Probe, InvalidProbe> {
        let target = Target::parse(url)?;
        let connector = match target.is_encrypted {
            true => Some(connector(tls, &target.protocol).map_err(InvalidProbe::TlsFiles)?),
            false if *tls == Tls::default() => None,
            false => return Err(InvalidProbe::UnusedTls),
        };
        let first = Request {
            tls_name: target.host.clone(),
            target,
            connector: connector.map(Arc::new),
            headers: Headers::default(),
            log: Some(OutputLog::default()),
        };
        Ok(Probe {
            first: Arc::new(first),
            system_tls: Arc::default(),
        })
    }

    /// Adds a header to the request, which replaces the probe's own of that name. `Host` does not
    /// change where the probe connects, not even after a redirect to that name. In gRPC it is the
    /// authority, and other headers are metadata.
    ///
    /// # Errors
    /// The header is not valid, or the probe only connects.
    pub fn with_header(mut self, name: &str, value: &str) -> Result<Probe, InvalidProbe> {
        if matches!(self.first.target.protocol, Protocol::Tcp) {
            return Err(InvalidProbe::UnusedHeader);
        }
        Arc::make_mut(&mut self.first).headers.add(name, value)?;
        Ok(self)
    }

    /// Returns a check that runs this probe, with the default interval, timeout and thresholds.
    pub fn into_check(self) -> Check {
        Check::new(move || {
            let probe = self.clone();
            async move { probe.run().await }
        })
    }

    /// The URL without its password and query.
    pub fn name(&self) -> &str {
        &self.first.target.name
    }

    /// Asks the server once. It has no time limit of its own, and is safe to cancel.
    ///
    /// # Errors
    /// Why the server is not healthy, in one line, such as
    /// `tcp://127.0.0.1:5432: connection refused`.
    pub async fn run(&self) -> Result<(), String> {
        let followed = self.follow_redirects().await;
        if let (Ok(()), Some(log)) = (&followed, &self.first.log) {
            log.passed();
        }
        followed.map_err(|reason| format!("{}: {reason}", self.name()))
    }

    async fn follow_redirects(&self) -> Result<(), String> {
        let mut request = self.first.clone();
        let mut response = request.send().await?;
        for _ in 0..MAX_REDIRECTS {
            let Success::Redirect(location) = response else {
                break;
            };
            request = Arc::new(self.redirected(&request, &location)?);
            let explain = |reason| format!("redirected to {}: {reason}", request.target.name);
            response = request.send().await.map_err(explain)?;
        }
        match response {
            Success::Healthy => Ok(()),
            Success::Redirect(_) => Err(format!("more than {MAX_REDIRECTS} redirects")),
        }
    }

    /// The request that follows the response to `last`.
    fn redirected(&self, last: &Request, location: &[u8]) -> Result<Request, String> {
        let named = last.url_as_the_server_sees_it();
        let url = redirect::resolve(named.scheme(), &named.authority, named.path(), location);
        let target = Target::parse(&url).ok();
        let target = target.filter(|it| matches!(it.protocol, Protocol::Http { .. }));
        let mut target = target.ok_or("redirected to something that is no HTTP URL")?;
        if target.has_origin_of(&named) || target.has_origin_of(&last.target) {
            let mut same = last.clone();
            same.target.move_to(target);
            return Ok(same);
        }
        // A server that insists on TLS names itself, and DNS may lead from that name to any
        // instance.
        let tls_name = target.host.clone();
        let is_same_host = target.has_host_of(&named) || target.has_host_of(&last.target);
        if is_same_host {
            target.host.clone_from(&last.target.host);
        }
        let connector = match &last.connector {
            _ if !target.is_encrypted => None,
            Some(own) if is_same_host => Some(own.clone()),
            _ => {
                let create = || connector(&Tls::default(), &target.protocol).map(Arc::new);
                let system = self
                    .system_tls
                    .get_or_init(|| create().map_err(|it| it.to_string()));
                Some(system.clone()?)
            }
        };
        Ok(Request {
            target,
            tls_name,
            connector,
            headers: Headers::default(),
            log: None,
        })
    }
}

impl fmt::Debug for Probe {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "Probe({})", self.name())
    }
}

impl Request {
    async fn send(&self) -> Result<Success, String> {
        let socket = Socket::connect(&self.target.host, self.target.port).await?;
        let Some(connector) = &self.connector else {
            return self.ask(socket, false).await;
        };
        match connector.connect(&self.tls_name, socket).await {
            Ok(encrypted) => {
                let is_http2 = encrypted.protocol() == Some(b"h2");
                self.ask(encrypted, is_http2).await
            }
            Err(error) if keystead_tls::is_plain_text(&error) => {
                Err("the port speaks plain text, not TLS".to_owned())
            }
            Err(error) => Err(format!("the TLS handshake failed: {}", reason::of(&error))),
        }
    }

    async fn ask(
        &self,
        socket: impl AsyncRead + AsyncWrite + Unpin,
        is_http2: bool,
    ) -> Result<Success, String> {
        let common = [
            (HOST, self.target.authority.as_str()),
            ("User-Agent", crate::USER_AGENT),
        ];
        let log = |output: &str| {
            if let Some(log) = &self.log {
                log.failed(&self.target.name, output);
            }
        };
        match &self.target.protocol {
            Protocol::Tcp => Ok(Success::Healthy),
            Protocol::Http {
                path,
                authorization,
            } => {
                let http = [("Accept", "*/*"), ("Connection", "close")];
                let user = authorization.as_deref().map(|it| ("Authorization", it));
                let headers = self
                    .headers
                    .after(common.into_iter().chain(http).chain(user));
                let reply = match is_http2 {
                    true => http2::ask(socket, path.as_str(), &headers).await?,
                    false => http1::ask(socket, path.as_str(), &headers).await?,
                };
                reply.judge(log)
            }
            Protocol::Grpc { service } => {
                let headers = self.headers.after(common);
                let asked =
                    grpc::ask(socket, self.target.is_encrypted, &headers, service, log).await;
                asked.map(|()| Success::Healthy)
            }
        }
    }

    /// The target with the authority of the header `Host`, from which a server builds its
    /// redirects.
    fn url_as_the_server_sees_it(&self) -> Target {
        let (scheme, path) = (self.target.scheme(), self.target.path());
        let authority = self.headers.get(HOST).unwrap_or(&self.target.authority);
        let named = Target::parse(&format!("{scheme}://{authority}{path}"));
        named.unwrap_or_else(|_| self.target.clone())
    }
}

fn connector(tls: &Tls, protocol: &Protocol) -> io::Result<Connector> {
    let alpn = match protocol {
        Protocol::Grpc { .. } => vec!["h2".to_owned()],
        _ => vec!["h2".to_owned(), "http/1.1".to_owned()],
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
        alpn,
    })
}
