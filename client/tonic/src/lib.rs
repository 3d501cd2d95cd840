//! A channel for tonic's generated clients that balances calls over the endpoints of a service.
//!
//! ```no_run
//! # async fn example(client: keystead_client::Client) -> keystead_client::Result<()> {
//! use keystead_tonic::BalancedChannel;
//!
//! let channel = BalancedChannel::new(client.resolve_exact("services/greeter").await?);
//! // let greeter = GreeterClient::new(channel);
//! # Ok(())
//! # }
//! ```

mod keepalive;
mod reclaimable_body;

use std::collections::HashMap;
use std::error::Error;
use std::fmt;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use http::request::Parts;
use http::{Request, Response};
use http_body_util::BodyExt;
use keystead_client::mutex::Mutex;
use keystead_client::{Endpoint, Pick, Resolver};
use tokio::sync::Notify;
use tonic::body::Body;
use tonic::{Status, TimeoutExpired, transport};
use tower::{Service, ServiceExt};

use keepalive::Keepalive;
use reclaimable_body::BodySlot;

/// The most endpoints that one call tries. Each can take the time limit for a connection.
const MAX_ATTEMPTS: usize = 8;
/// The default time limit for a connection. It allows for two lost packets.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Sends each call to the endpoint that a [`Resolver`] picks, over one connection for each address.
/// Clones share the connections.
///
/// If a connection fails, the channel reports its address to the resolver. A call that has not sent
/// a message yet then goes to another endpoint; other calls fail, because they may have run.
/// Running calls continue when their endpoint leaves the registry. While the service has no
/// endpoint, calls fail with `Unavailable`.
#[derive(Clone)]
pub struct BalancedChannel(Arc<Shared>);

type BoxError = Box<dyn Error + Send + Sync>;
type Configure = dyn Fn(&Endpoint) -> Result<transport::Endpoint, BoxError> + Send + Sync;

struct Shared {
    resolver: Resolver,
    pick: Pick,
    configure: Box<Configure>,
    has_keepalives: bool,
    connections: Mutex<Connections>,
}

#[derive(Default)]
struct Connections {
    /// The endpoints at the last call. `by_address` has no others.
    endpoints: Arc<[Endpoint]>,
    by_address: HashMap<String, Connection>,
}

#[derive(Clone)]
struct Connection {
    channel: transport::Channel,
    keepalive: Option<Keepalive>,
    /// Wakes the calls that wait for this connection when it has failed. tonic would dial again for
    /// each in turn.
    failed: Arc<Notify>,
}

/// A failed attempt, with the request's body if it was not sent.
struct FailedAttempt {
    status: Status,
    unsent: Option<Body>,
}

impl BalancedChannel {
    /// Picks endpoints by their weights, and connects to their
    /// [dial targets](Endpoint::dial_target) without TLS. It skips endpoints that require TLS; use
    /// [`BalancedChannel::with_keepalives`] for those.
    ///
    /// Keepalives fail the calls to a backend that has been frozen for 15 s. While calls are
    /// running, the backend also receives a `grpc.health.v1.Health/Check` every 20 s, which it need
    /// not implement. Without that call, most gRPC servers would reject the pings.
    pub fn new(resolver: Resolver) -> BalancedChannel {
        BalancedChannel::create(resolver, Pick::Weighted, Box::new(plaintext), true)
    }

    /// Like [`BalancedChannel::new`], with another way to pick. `configure` returns tonic's options
    /// for the connection to an endpoint, such as its URL, TLS and time limits.
    pub fn with_keepalives(
        resolver: Resolver,
        pick: Pick,
        configure: impl Fn(&Endpoint) -> Result<transport::Endpoint, transport::Error>
        + Send
        + Sync
        + 'static,
    ) -> BalancedChannel {
        BalancedChannel::create(resolver, pick, Box::new(move |it| Ok(configure(it)?)), true)
    }

    /// Like [`BalancedChannel::with_keepalives`], but leaves keepalives to `configure`. tonic has
    /// none by default, so calls to a frozen backend wait until their deadline.
    pub fn with(
        resolver: Resolver,
        pick: Pick,
        configure: impl Fn(&Endpoint) -> Result<transport::Endpoint, transport::Error>
        + Send
        + Sync
        + 'static,
    ) -> BalancedChannel {
        BalancedChannel::create(
            resolver,
            pick,
            Box::new(move |it| Ok(configure(it)?)),
            false,
        )
    }

    fn create(
        resolver: Resolver,
        pick: Pick,
        configure: Box<Configure>,
        has_keepalives: bool,
    ) -> BalancedChannel {
        BalancedChannel(Arc::new(Shared {
            resolver,
            pick,
            configure,
            has_keepalives,
            connections: Mutex::default(),
        }))
    }
}

impl Service<Request<Body>> for BalancedChannel {
    type Response = Response<Body>;
    type Error = Status;
    type Future = Pin<Box<dyn Future<Output = Result<Response<Body>, Status>> + Send>>;

    /// Always ready: a call waits for room in the connection that it picks.
    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Status>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let shared = self.0.clone();
        Box::pin(async move { shared.send(request).await })
    }
}

impl Shared {
    async fn send(&self, request: Request<Body>) -> Result<Response<Body>, Status> {
        let (head, mut body) = request.into_parts();
        let mut attempts = 0;
        loop {
            let max_attempts = match self.close_departed().map_err(unresolved)? {
                // After an outage, `pick` may fall back to endpoints that are not listed.
                0 => MAX_ATTEMPTS,
                known => known.min(MAX_ATTEMPTS),
            };
            let Some(endpoint) = self.resolver.pick(self.pick).map_err(unresolved)? else {
                let prefix = String::from_utf8_lossy(&self.resolver.cache().keys().key);
                return Err(Status::unavailable(match self.resolver.error() {
                    None => format!("no healthy endpoint is registered below {prefix:?}"),
                    Some(error) => format!("the endpoints below {prefix:?} are unknown: {error}"),
                }));
            };
            let failed = match self.attempt(&endpoint, head.clone(), body).await {
                Ok(response) => return Ok(response),
                Err(failed) => *failed,
            };
            attempts += 1;
            match failed.unsent {
                Some(unsent) if attempts < max_attempts => body = unsent,
                _ => return Err(failed.status),
            }
        }
    }

    async fn attempt(
        &self,
        endpoint: &Endpoint,
        head: Parts,
        body: Body,
    ) -> Result<Response<Body>, Box<FailedAttempt>> {
        let address = &endpoint.address;
        let fail = |status, unsent| Err(Box::new(FailedAttempt { status, unsent }));
        let Connection {
            channel,
            keepalive,
            failed,
        } = match self.connection(endpoint) {
            Ok(connection) => connection,
            Err(error) => {
                self.resolver.report_failure(address);
                return fail(
                    Status::unavailable(format!("cannot connect to {address:?}: {error}")),
                    Some(body),
                );
            }
        };
        let running = keepalive.map(Keepalive::begin_call);
        let (body_slot, reclaimable) = BodySlot::new(body);
        let mut call = pin!(channel.oneshot(Request::from_parts(head, reclaimable)));
        let response = tokio::select! {
            response = &mut call => response,
            () = failed.notified() => match body_slot.take() {
                None => call.await,
                unsent => return fail(Status::unavailable(format!("the connection to {address:?} failed")), unsent),
            },
        };
        let error = match response {
            Ok(response) => return Ok(response.map(|body| attach(body, running))),
            Err(error) => error,
        };
        // The caller's deadline says nothing about the connection.
        if error
            .source()
            .is_some_and(|cause| cause.is::<TimeoutExpired>())
        {
            return fail(Status::from_error(error.into()), None);
        }
        self.resolver.report_failure(address);
        failed.notify_waiters();
        fail(Status::from_error(error.into()), body_slot.take())
    }

    fn connection(&self, endpoint: &Endpoint) -> Result<Connection, BoxError> {
        let mut connections = self.connections.lock();
        if let Some(connection) = connections.by_address.get(&endpoint.address) {
            return Ok(connection.clone());
        }
        let target = (self.configure)(endpoint)?;
        let (channel, keepalive) = if self.has_keepalives {
            let (channel, keepalive) = Keepalive::connect(target);
            (channel, Some(keepalive))
        } else {
            (target.connect_lazy(), None)
        };
        let connection = Connection {
            channel,
            keepalive,
            failed: Arc::default(),
        };
        connections
            .by_address
            .insert(endpoint.address.clone(), connection.clone());
        Ok(connection)
    }

    /// Drops the connections to endpoints that have left, and returns the number of endpoints.
    fn close_departed(&self) -> keystead_client::Result<usize> {
        let endpoints = self.resolver.endpoints()?;
        let mut connections = self.connections.lock();
        if !Arc::ptr_eq(&connections.endpoints, &endpoints) {
            let remaining = endpoints
                .iter()
                .filter_map(|it| connections.by_address.remove_entry(&it.address));
            connections.by_address = remaining.collect();
            connections.endpoints = endpoints;
        }
        Ok(connections.endpoints.len())
    }
}

fn plaintext(endpoint: &Endpoint) -> Result<transport::Endpoint, BoxError> {
    let target = endpoint.dial_target().or_else(|| {
        // A host alone means port 80.
        let address = format!("{}:80", endpoint.address);
        let is_url = address.contains('/');
        Endpoint {
            address,
            ..endpoint.clone()
        }
        .dial_target()
        .filter(|_| !is_url)
    });
    let target = target.ok_or("the address has no host and port")?;
    // Without its TLS features, tonic would connect to an `https` URL in plain text.
    if target.is_secure {
        return Err("it requires TLS, which BalancedChannel::with_keepalives can configure".into());
    }
    Ok(transport::Endpoint::from_shared(target.to_string())?.connect_timeout(CONNECT_TIMEOUT))
}

/// Returns a body that owns `guard`.
fn attach(body: Body, guard: impl Send + 'static) -> Body {
    Body::new(body.map_err(move |status| {
        let _owned = &guard;
        status
    }))
}

fn unresolved(error: keystead_client::Error) -> Status {
    Status::unavailable(format!("the service cannot be resolved: {error}"))
}

impl fmt::Debug for BalancedChannel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let keys = self.0.resolver.cache().keys();
        f.debug_struct("BalancedChannel")
            .field("prefix", &keys.key)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_channel_connects_where_other_callers_do_but_never_downgrades_tls() {
        let table = include_str!("../../tests/endpoints.tsv");
        for case in table.lines().filter(|it| !it.starts_with('#')) {
            let fields = Vec::from_iter(case.split('\t'));
            let endpoint = Endpoint {
                metadata: fields[1].parse().expect("the metadata is JSON"),
                ..Endpoint::new(fields[0])
            };
            let expected = match fields[0] {
                "127.0.0.1" => Some("http://127.0.0.1:80/".into()),
                _ => fields[2]
                    .starts_with("http:")
                    .then(|| format!("{}/", fields[2])),
            };
            let uri = plaintext(&endpoint).map(|it| it.uri().to_string());
            assert_eq!(uri.ok(), expected, "{case}");
        }
    }
}
