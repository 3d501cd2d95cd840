//! Serves the health checks of the metrics ports while the shards do not: before the member is
//! ready, and while it stops.
//!
//! A restart ends none of these waits, so the member is live. Every other request gets the reason
//! why it is not ready.

use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use futures::future::join_all;
use http::{Request, Response, StatusCode, Uri};
use hyper::body::Incoming;
use hyper::server::conn::http1::Builder;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use keystead_tls::{AcceptedSocket, Handshakes, Socket};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::listener::{Bound, Listener, RegisteredListener};
use super::socket::ClientSocket;
use super::thread;
use crate::config::Encryption;
use crate::threads::task::boxed;

/// The most open connections of one port, and how long each may take for its one request.
const MAX_CONNECTIONS: usize = 64;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// How long open connections may delay the shards or the exit.
const DRAIN: Duration = Duration::from_millis(100);
/// The pause after a failed accept.
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// The log repeats what the member waits for this often.
const LOG_INTERVAL: Duration = Duration::from_secs(5);

/// The metrics ports, and the thread that serves them at times.
pub(crate) struct Probes {
    listeners: Vec<(Listener, Encryption)>,
    tls: Option<Arc<Handshakes>>,
    reason: Arc<Mutex<String>>,
    next_log: Mutex<Instant>,
    /// Dropping the sender stops the thread.
    serving: Option<(watch::Sender<()>, JoinHandle<()>)>,
}

impl Probes {
    /// Shares the listeners of `ports`, and does not serve them yet.
    pub(crate) fn new(ports: &Bound, tls: Option<Arc<Handshakes>>) -> io::Result<Self> {
        Ok(Self {
            listeners: share(&ports.listeners)?,
            tls,
            reason: Arc::default(),
            // The short waits of a usual start are not worth a warning.
            next_log: Mutex::new(Instant::now() + LOG_INTERVAL / 2),
            serving: None,
        })
    }

    /// Serves the ports until [`pause`](Self::pause) or the drop.
    pub(crate) fn serve(&mut self, reason: &str) -> io::Result<()> {
        self.set_reason(reason);
        if self.listeners.is_empty() {
            return Ok(());
        }
        let ports = Vec::from_iter(share(&self.listeners)?.into_iter().map(
            |(listener, encryption)| {
                let port = Port {
                    tls: self.tls.clone().filter(|_| encryption != Encryption::Off),
                    may_be_plain: encryption == Encryption::Either,
                    reason: self.reason.clone(),
                };
                (port, listener)
            },
        ));
        let (stop, stopped) = watch::channel(());
        let thread = thread::spawn("probes".to_owned(), move |runtime| {
            let ports = ports.into_iter();
            let serving = ports.map(|(port, listener)| port.accept_all(listener, stopped.clone()));
            runtime.block_on(join_all(serving));
        })?;
        self.serving = Some((stop, thread));
        Ok(())
    }

    /// Sets why the member is not ready.
    pub(crate) fn set_reason(&self, reason: &str) {
        reason.clone_into(&mut self.reason.lock());
    }

    /// Like [`set_reason`](Self::set_reason), and logs the reason from time to time.
    pub(crate) fn report_wait(&self, reason: &str) {
        self.set_reason(reason);
        let mut next_log = self.next_log.lock();
        if Instant::now() >= *next_log {
            *next_log = Instant::now() + LOG_INTERVAL;
            tracing::warn!(reason, "waiting to join or bootstrap a cluster");
        }
    }

    /// Leaves the ports to the shards.
    pub(crate) fn pause(&mut self) {
        if let Some((stop, thread)) = self.serving.take() {
            drop(stop);
            if thread.join().is_err() {
                tracing::error!("a network thread panicked");
            }
        }
    }
}

impl Drop for Probes {
    fn drop(&mut self) {
        self.pause();
    }
}

fn share(listeners: &[(Listener, Encryption)]) -> io::Result<Vec<(Listener, Encryption)>> {
    let shared = listeners
        .iter()
        .map(|(listener, encryption)| Ok((listener.try_clone()?, *encryption)));
    shared.collect()
}

#[derive(Clone)]
struct Port {
    tls: Option<Arc<Handshakes>>,
    may_be_plain: bool,
    reason: Arc<Mutex<String>>,
}

impl Port {
    async fn accept_all(self, listener: Listener, mut stopped: watch::Receiver<()>) {
        let listener = match listener.register() {
            Ok(listener) => listener,
            Err(error) => {
                return tracing::error!(%error, "could not register a listener with the runtime");
            }
        };
        let mut connections = JoinSet::new();
        tokio::select! {
            () = self.accept_into(&mut connections, &listener) => {}
            _ = stopped.changed() => {}
        }
        timeout(DRAIN, connections.join_all()).await.ok();
    }

    async fn accept_into(&self, connections: &mut JoinSet<()>, listener: &RegisteredListener) {
        loop {
            if connections.len() >= MAX_CONNECTIONS {
                connections.join_next().await;
            }
            let Ok(socket) = listener.accept().await else {
                sleep(RETRY_PAUSE).await;
                continue;
            };
            let responding = timeout(REQUEST_TIMEOUT, self.clone().respond(socket));
            // A probe that fails is repeated.
            connections.spawn_local(boxed(async move { drop(responding.await) }));
        }
    }

    async fn respond(self, socket: Socket) -> io::Result<()> {
        let accepted = match &self.tls {
            Some(tls) => tls.accept(socket, self.may_be_plain).await?,
            None => AcceptedSocket::plain(socket),
        };
        let socket: ClientSocket = match accepted.session {
            Some(session) => Box::new(session.attach(accepted.socket).await?),
            None => Box::new(accepted.socket.register()?),
        };
        let service = service_fn(|request: Request<Incoming>| {
            std::future::ready(Ok::<_, Infallible>(response(
                request.uri(),
                &self.reason.lock(),
            )))
        });
        let connection = Builder::new()
            .keep_alive(false)
            .serve_connection(TokioIo::new(socket), service);
        connection.await.map_err(io::Error::other)
    }
}

fn response(uri: &Uri, reason: &str) -> Response<String> {
    let mut parameters = uri.query().unwrap_or_default().split('&');
    let (status, text) = match uri.path() {
        "/livez" | "/livez/serializable_read" => (StatusCode::OK, "ok\n".to_owned()),
        // The liveness probe of earlier releases of kubeadm.
        "/health" if parameters.any(|it| it == "serializable=true") => (
            StatusCode::OK,
            r#"{"health":"true","reason":""}"#.to_owned(),
        ),
        _ => (
            StatusCode::SERVICE_UNAVAILABLE,
            format!("[-]serving failed: {reason}\n"),
        ),
    };
    let mut response = Response::new(text);
    *response.status_mut() = status;
    response
}
