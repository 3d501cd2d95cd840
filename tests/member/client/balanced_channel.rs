//! The channel of `keystead-tonic`, between a generated client and tonic's servers.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use keystead_client::serde_json::json;
use keystead_client::{Client, Pick, Resolve, Resolver};
use keystead_proto::health::health_client::HealthClient;
use keystead_proto::health::{HealthCheckRequest, HealthCheckResponse};
use keystead_tests::{Kind, Link, Relay, Server, skip_unless_long};
use keystead_tonic::BalancedChannel;
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tonic::body::Body;
use tonic::transport::server::TcpIncoming;
use tonic::{Code, Request, Response, Status};
use tonic_prost::ProstCodec;
use tower::service_fn;

use super::registry::connect;
use super::{TIMEOUT, eventually};

/// A server that responds with its number. A request for the service `slow` waits until `release`
/// has a permit.
struct Backend {
    /// Callers connect through it, so that the test can cut them off.
    relay: Relay,
    calls: Arc<AtomicUsize>,
    release: Arc<Semaphore>,
    task: JoinHandle<Result<(), tonic::transport::Error>>,
}

impl Backend {
    async fn start(number: i32) -> Backend {
        let (calls, release) = (Arc::new(AtomicUsize::new(0)), Arc::new(Semaphore::new(0)));
        let shared = (calls.clone(), release.clone());
        let method = service_fn(move |request: Request<HealthCheckRequest>| {
            let (calls, release) = shared.clone();
            async move {
                calls.fetch_add(1, Ordering::Relaxed);
                if request.get_ref().service == "slow" {
                    drop(release.acquire().await);
                }
                Ok::<_, Status>(Response::new(HealthCheckResponse { status: number }))
            }
        });
        let service = service_fn(move |request: http::Request<Body>| {
            let method = method.clone();
            async move {
                let mut grpc = tonic::server::Grpc::new(ProstCodec::default());
                Ok::<_, Infallible>(grpc.unary(method, request).await)
            }
        });
        let incoming = TcpIncoming::bind(([127, 0, 0, 1], 0).into()).expect("a free port");
        let incoming = incoming.with_nodelay(Some(true));
        Backend {
            relay: Relay::before(incoming.local_addr().expect("it is bound")).await,
            task: tokio::spawn(
                tonic::transport::Server::builder().serve_with_incoming(service, incoming),
            ),
            calls,
            release,
        }
    }

    fn address(&self) -> SocketAddr {
        self.relay.address()
    }

    async fn receives(&self, calls: usize) {
        eventually("a call", async || {
            (self.calls.load(Ordering::Relaxed) == calls).then_some(())
        })
        .await;
    }
}

impl Drop for Backend {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// The service `api`, whose keys the test writes itself, so that they outlive their servers.
struct Api {
    client: Client,
    resolver: Resolver,
    _server: Server,
}

impl Api {
    async fn start() -> Api {
        let server = Server::keystead().await;
        let client = connect(&server);
        let resolve = Resolve {
            avoid_for: Duration::MAX,
            ..Resolve::new("api")
        };
        Api {
            resolver: client.resolve_with(resolve).await.expect("readable"),
            client,
            _server: server,
        }
    }

    async fn add(&self, address: impl ToString, weight: u32) {
        let address = address.to_string();
        let value = json!({"Addr": address, "Metadata": {"weight": weight}});
        self.client
            .put(format!("api/{address}"), value.to_string())
            .await
            .expect("written");
        self.resolver.cache().sync().await.expect("in time");
    }

    async fn remove(&self, address: SocketAddr) {
        self.client
            .delete(format!("api/{address}"))
            .await
            .expect("deleted");
        self.resolver.cache().sync().await.expect("in time");
    }

    fn round_robin(&self) -> BalancedChannel {
        BalancedChannel::with(self.resolver.clone(), Pick::RoundRobin, |endpoint| {
            format!("http://{}", endpoint.address).try_into()
        })
    }
}

/// Returns the number of the backend that responded.
async fn call(channel: BalancedChannel, service: &str) -> Result<i32, Status> {
    let service = service.to_owned();
    let mut client = HealthClient::new(channel);
    let response = timeout(TIMEOUT, client.check(HealthCheckRequest { service })).await;
    Ok(response.expect("in time")?.into_inner().status)
}

/// The backends that respond to 20 concurrent calls.
async fn responding(channel: &BalancedChannel) -> Vec<i32> {
    let calls = (0..20).map(|_| call(channel.clone(), ""));
    let numbers = futures::future::try_join_all(calls)
        .await
        .expect("all get a response");
    BTreeSet::from_iter(numbers).into_iter().collect()
}

#[tokio::test]
async fn calls_follow_the_registry_and_running_ones_outlive_their_endpoint() {
    let (api, one, two) = (
        Api::start().await,
        Backend::start(1).await,
        Backend::start(2).await,
    );
    let channel = api.round_robin();
    let refused = call(channel.clone(), "")
        .await
        .expect_err("none is registered");
    let message = r#"no healthy endpoint is registered below "api/""#;
    assert_eq!(
        (refused.code(), refused.message()),
        (Code::Unavailable, message)
    );

    api.add(one.address(), 1).await;
    let running = tokio::spawn(call(channel.clone(), "slow"));
    one.receives(1).await;
    api.add(two.address(), 0).await;
    assert_eq!(responding(&channel).await, [1, 2]);
    assert_eq!(
        responding(&BalancedChannel::new(api.resolver.clone())).await,
        [1]
    );
    api.remove(one.address()).await;
    assert_eq!(responding(&channel).await, [2]);
    one.release.add_permits(1);
    assert_eq!(running.await.expect("no panic").expect("completed"), 1);
}

#[tokio::test]
async fn no_call_is_lost_to_an_address_that_refuses_connections() {
    let (api, alive) = (Api::start().await, Backend::start(1).await);
    // The socket reserves the port, and does not listen.
    let dead = tokio::net::TcpSocket::new_v4().expect("a socket");
    dead.bind(([127, 0, 0, 1], 0).into()).expect("a free port");
    api.add(dead.local_addr().expect("it is bound"), 1).await;
    api.add("not an address", 1).await;
    api.add(alive.address(), 1).await;
    let channel = api.round_robin();
    assert_eq!(responding(&channel).await, [1]);
    alive.receives(20).await;

    api.remove(alive.address()).await;
    let refused = call(channel, "").await.expect_err("none is alive");
    assert_eq!(refused.code(), Code::Unavailable, "{refused}");
}

#[tokio::test]
async fn a_call_that_may_have_run_is_not_repeated_and_its_endpoint_is_avoided() {
    let (api, one, two) = (
        Api::start().await,
        Backend::start(1).await,
        Backend::start(2).await,
    );
    let channel = api.round_robin();
    api.add(one.address(), 1).await;
    let running = tokio::spawn(call(channel.clone(), "slow"));
    one.receives(1).await;
    api.add(two.address(), 1).await;
    one.relay.set(Link::Refuse);
    running
        .await
        .expect("no panic")
        .expect_err("its connection broke");
    one.relay.set(Link::Open);
    assert_eq!(responding(&channel).await, [2]);
    two.receives(20).await;
}

#[tokio::test]
async fn a_call_that_exceeds_its_deadline_does_not_count_against_the_endpoint() {
    let (api, one, two) = (
        Api::start().await,
        Backend::start(1).await,
        Backend::start(2).await,
    );
    let channel = api.round_robin();
    api.add(one.address(), 1).await;
    api.add(two.address(), 1).await;
    let mut request = Request::new(HealthCheckRequest {
        service: "slow".to_owned(),
    });
    request.set_timeout(Duration::from_millis(20));
    let late = HealthClient::new(channel.clone()).check(request).await;
    assert_eq!(late.expect_err("it takes too long").code(), Code::Cancelled);
    assert_eq!(responding(&channel).await, [1, 2]);
}

#[tokio::test]
async fn a_call_to_a_frozen_backend_fails_and_later_calls_avoid_it() {
    let (api, one, two) = (
        Api::start().await,
        Backend::start(1).await,
        Backend::start(2).await,
    );
    let channel = BalancedChannel::new(api.resolver.clone());
    api.add(one.address(), 1).await;
    let running = tokio::spawn(call(channel.clone(), "slow"));
    one.receives(1).await;
    one.relay.set(Link::Hold);
    api.add(two.address(), 1).await;
    let failed = running.await.expect("no panic").expect_err("it is frozen");
    assert_eq!(failed.code(), Code::Unavailable, "{failed}");
    assert_eq!(responding(&channel).await, [2]);
}

#[tokio::test]
#[ignore = "only in the long run"]
async fn a_quiet_stream_outlives_the_ping_limit_of_a_go_server_but_not_its_freeze() {
    if skip_unless_long() {
        return;
    }
    // The default of grpc-go, which closes the connection at the fourth ping.
    let flags = ["--grpc-keepalive-min-time", "5m"];
    let Some(mut backend) = Server::start(Kind::Etcd, &flags, &[]).await else {
        return;
    };
    let api = Api::start().await;
    api.add(backend.address(), 1).await;
    let channel = BalancedChannel::new(api.resolver.clone());
    let mut client = HealthClient::new(channel.clone());
    let stream = client.watch(HealthCheckRequest::default()).await;
    let mut stream = stream.expect("a stream").into_inner();
    stream.message().await.expect("the first status");
    api.remove(backend.address()).await;
    call(channel, "").await.expect_err("none is registered");

    let quiet = timeout(Duration::from_secs(70), stream.message()).await;
    quiet.expect_err("the stream stays open");
    backend.pause();
    let ended = timeout(TIMEOUT, stream.message()).await;
    ended.expect("in time").expect_err("it is frozen");
}
