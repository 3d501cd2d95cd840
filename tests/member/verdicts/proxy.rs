//! A proxy in front of a member, for which each gRPC call and HTTP request is a step. It ends TLS
//! with the member's certificate, and calls the member as the administrator.

use std::future::pending;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, Mutex};

use http::{Request, Response, StatusCode, Version};
use hyper::body::Incoming;
use hyper::client::conn::http2::{SendRequest, handshake};
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use keystead_tls::{Allowed, Connector, ConnectorSettings, KeyPair, Protocols, Trust};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinSet};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::crypto::aws_lc_rs::default_provider;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tonic::Status;
use tonic::body::Body;

use super::steps::{Fault, Steps};

/// It stops when it is dropped.
pub(super) struct Proxy {
    pub address: SocketAddr,
    shared: Arc<Shared>,
    accepting: AbortHandle,
}

struct Shared {
    name: String,
    member: SocketAddr,
    acceptor: TlsAcceptor,
    connector: Connector,
    steps: Mutex<Steps>,
}

impl Proxy {
    /// `member` is the address of the member `name` in the cluster directory `cluster`.
    pub(super) fn start(
        address: SocketAddr,
        cluster: &Path,
        name: &str,
        member: SocketAddr,
    ) -> Proxy {
        let shared = Arc::new(Shared {
            name: name.to_owned(),
            member,
            acceptor: acceptor(&cluster.join(name)),
            connector: connector(&cluster.join("admin")),
            steps: Mutex::default(),
        });
        let listener = std::net::TcpListener::bind(address).expect("the port is free");
        listener.set_nonblocking(true).expect("a socket");
        let listener = TcpListener::from_std(listener).expect("a runtime");
        let served = shared.clone();
        let accepting = tokio::spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((socket, _)) = listener.accept().await {
                connections.spawn(served.clone().serve(socket));
                while connections.try_join_next().is_some() {}
            }
        });
        Proxy {
            address,
            shared,
            accepting: accepting.abort_handle(),
        }
    }

    /// Counts the requests of new connections as steps of this run.
    pub(super) fn follow(&self, steps: &Steps) {
        *self.shared.steps.lock().expect("no thread has panicked") = steps.clone();
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.accepting.abort();
    }
}

impl Shared {
    async fn serve(self: Arc<Self>, socket: TcpStream) -> anyhow::Result<()> {
        let steps = self.steps.lock().expect("no thread has panicked").clone();
        let upstream = TcpStream::connect(self.member).await?;
        upstream.set_nodelay(true)?;
        let upstream = self.connector.connect("127.0.0.1", upstream).await?;
        let (member, connection) = handshake(TokioExecutor::new(), TokioIo::new(upstream)).await?;
        tokio::spawn(connection);

        socket.set_nodelay(true)?;
        let socket = self.acceptor.accept(socket).await?;
        let is_grpc = socket.get_ref().1.alpn_protocol() == Some(b"h2");
        let service = service_fn(|request: Request<Incoming>| {
            let fault = steps.take(&format!("{} {}", self.name, request.uri().path()));
            respond(member.clone(), request, fault)
        });
        let socket = TokioIo::new(socket);
        if is_grpc {
            let server = http2::Builder::new(TokioExecutor::new());
            server.serve_connection(socket, service).await?;
        } else {
            let server = http1::Builder::new();
            server.serve_connection(socket, service).await?;
        }
        Ok(())
    }
}

async fn respond(
    mut member: SendRequest<Incoming>,
    mut request: Request<Incoming>,
    fault: Option<Fault>,
) -> anyhow::Result<Response<Body>> {
    let (status, code) = match fault {
        Some(Fault::Hang) => pending().await,
        Some(Fault::Error) => (
            Status::data_loss("etcdserver: corrupt cluster"),
            StatusCode::INTERNAL_SERVER_ERROR,
        ),
        Some(Fault::Nothing) => (Status::not_found("not found"), StatusCode::NOT_FOUND),
        None => {
            *request.uri_mut() = format!("https://member{}", request.uri().path()).parse()?;
            *request.version_mut() = Version::HTTP_2;
            request.headers_mut().remove("host");
            return Ok(member.send_request(request).await?.map(Body::new));
        }
    };
    Ok(match request.version() {
        Version::HTTP_2 => status.into_http(),
        _ => Response::builder().status(code).body(Body::empty())?,
    })
}

fn acceptor(member: &Path) -> TlsAcceptor {
    let certificate = CertificateDer::from_pem_file(member.join("server.crt"));
    let key = PrivateKeyDer::from_pem_file(member.join("server.key")).expect("a key");
    let builder = ServerConfig::builder_with_provider(default_provider().into());
    let builder = builder.with_safe_default_protocol_versions();
    let builder = builder.expect("versions").with_no_client_auth();
    let config = builder.with_single_cert(vec![certificate.expect("a certificate")], key);
    let mut config = config.expect("they belong together");
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Arc::new(config).into()
}

fn connector(profile: &Path) -> Connector {
    let connector = Connector::new(ConnectorSettings {
        trust: Trust::File(profile.join("ca.crt")),
        allowed: Allowed::All,
        revocation_list: None,
        identity: Some(KeyPair {
            certificate: profile.join("client.crt"),
            key: profile.join("client.key"),
        }),
        server_name: None,
        protocols: Protocols::default(),
        alpn: vec!["h2".to_owned()],
    });
    connector.expect("a profile")
}
