//! `keystead ui`: serves the web UI on loopback for any cluster, Keystead or etcd. It translates
//! the web UI's JSON to gRPC, so the cluster needs no gateway, and the browser no certificate.
//!
//! ```text
//!   browser ─► connection ─► admission ─► routes ─┬► keystead_web_ui: the files
//!                                                 ├► calls, watch: the listed calls, at any endpoint
//!                                                 └► members: status and metrics of one member
//! ```
//!
//! It adds the user's credentials to the web UI's requests. It therefore accepts only requests with
//! the secret from its link, forwards only the calls that the web UI needs, and never takes an
//! address from a request.

mod admission;
mod calls;
mod connection;
mod endpoint;
mod identity;
mod members;
mod refusal;
mod routes;
mod watch;

use std::convert::Infallible;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use futures::future::{FutureExt as _, LocalBoxFuture};
use keystead_client::{ClientBuilder, Error, Kind};
use keystead_listener::accept;
use keystead_metrics::SharedCounter;
use tokio::net::TcpListener;

use admission::Secret;
use members::Members;
use routes::Routes;

/// The most connections at a time. A browser opens six, and one more for each tab.
const MAX_CONNECTIONS: usize = 256;

/// How long the start waits for the first login.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(5);

/// What to serve, and where.
pub struct Options {
    /// The cluster, the credentials to use, and the deadline of the web UI's calls.
    pub connect: ClientBuilder,
    /// The port on 127.0.0.1. With 0, a free one is chosen.
    pub port: u16,
    /// Whether the web UI may change the cluster.
    pub allows_changes: bool,
}

/// Why the web UI cannot be served.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// No endpoint could be reached, or the password is wrong.
    #[error(transparent)]
    Cluster(#[from] Error),
    /// The port is in use or not permitted.
    #[error("cannot listen on {0}: {1}")]
    Listen(SocketAddr, io::Error),
}

/// Listens for a browser.
pub struct Ui {
    listener: TcpListener,
    link: String,
    login_failure: Option<Error>,
    routes: Routes,
}

impl Ui {
    /// Connects to the cluster, checks the password, and listens.
    ///
    /// # Errors
    /// Every kind of [`StartError`].
    pub async fn start(options: Options) -> Result<Ui, StartError> {
        // The web UI must also show a cluster that has no leader.
        let builder = options
            .connect
            .configure(|it| it.call.requires_leader = false);
        let connect = builder.options().clone();
        let client = builder.connect().await?;
        let mut login_failure = None;
        if connect.credentials.is_some() {
            let with_short_deadline =
                client.with_deadline(LOGIN_TIMEOUT.min(connect.call.deadline));
            login_failure = with_short_deadline.members_of_one().await.err();
        }
        if let Some(error) = login_failure.take_if(|it| it.kind == Kind::Unauthenticated) {
            return Err(error.into());
        }
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, options.port));
        let cannot_listen = |error| StartError::Listen(address, error);
        let listener = TcpListener::bind(address).await.map_err(cannot_listen)?;
        let address = listener.local_addr().map_err(cannot_listen)?;
        let secret = Secret::generate();
        let link = format!("http://{address}/{}/ui/", secret.as_str());
        let routes = Routes {
            secret,
            allows_changes: options.allows_changes,
            identity: identity::describe(&connect),
            deadline: connect.call.deadline,
            members: Members::new(client.clone()),
            client,
        };
        Ok(Ui {
            listener,
            link,
            login_failure,
            routes,
        })
    }

    /// The URL of the web UI. Any process on this machine that knows it can use the credentials.
    pub fn link(&self) -> &str {
        &self.link
    }

    /// Why the password could not be checked at startup, for example because there is no leader.
    /// The web UI keeps retrying.
    pub fn login_failure(&self) -> Option<&Error> {
        self.login_failure.as_ref()
    }

    /// Serves browsers. Dropping the future closes all their connections.
    pub fn serve(self) -> LocalBoxFuture<'static, Infallible> {
        // A boxed future is compiled here, and not in the binary, which optimises it at length.
        self.accept_browsers().boxed_local()
    }

    async fn accept_browsers(self) -> Infallible {
        let serve = |socket, _| connection::serve(socket, &self.routes);
        accept(
            self.listener,
            MAX_CONNECTIONS,
            &SharedCounter::default(),
            serve,
        )
        .await
    }
}
