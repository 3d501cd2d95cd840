//! A web service that registers itself, follows its configuration, and stops cleanly on SIGTERM. One of its instances
//! leads, and publishes how many there are.
//!
//! ```text
//! cargo run -- 127.0.0.1:8080
//! keystead put greeter/config/greeting Welcome
//! curl 127.0.0.1:8080/greet/Ada
//! keystead get greeter/instances
//! ```
//!
//! `KEYSTEAD_PROFILE` or `ETCDCTL_ENDPOINTS` selects the cluster.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::get;
use keystead_client::{Cache, Client, ClientBuilder, Endpoint, KeyRange, Leadership};
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::oneshot;

type Error = Box<dyn std::error::Error + Send + Sync>;

const SERVICE: &str = "greeter/service";
/// How long callers may take to notice that an instance has left the registry.
const DRAIN: Duration = Duration::from_secs(1);

#[tokio::main]
async fn main() -> Result<(), Error> {
    tracing_subscriber::fmt()
        .with_writer(std::io::stderr)
        .init();
    let address = std::env::args().nth(1).ok_or("usage: greeter IP:PORT")?;
    let listener = TcpListener::bind(address).await?;
    let client = ClientBuilder::from_env()?.lazy()?.with_offline_start();
    let served = serve(&client, listener).await;
    client.shutdown().await?;
    served
}

async fn serve(client: &Client, listener: TcpListener) -> Result<(), Error> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let address = listener.local_addr()?.to_string();

    let config = client.cache(KeyRange::prefix("greeter/config/")).await?;
    let router = Router::new()
        .route("/greet/{name}", get(greet))
        .route("/ready", get(ready).with_state(client.clone()))
        .with_state(config);
    let (stop, stopped) = oneshot::channel::<()>();
    let server = axum::serve(listener, router)
        .with_graceful_shutdown(async { stopped.await.unwrap_or_default() });
    let server = tokio::spawn(server.into_future());

    let registration = client.register(SERVICE, Endpoint::new(&address)).await?;
    println!("listening on {address}");

    let election = client.election("greeter/leader");
    let led = tokio::select! {
        led = election.lead(address, |leadership| count_instances(client, leadership)) => led,
        _ = terminate.recv() => Ok(()),
        _ = interrupt.recv() => Ok(()),
    };

    // Dropping `lead` has resigned. Leave the registry next, and only then finish the running requests.
    let drained = registration.drain(DRAIN).await;
    drop(stop);
    server.await??;
    Ok(led.and(drained)?)
}

/// Reads from memory, so it also works while the cluster is unreachable, once the keys have been loaded.
async fn greet(
    State(config): State<Cache>,
    Path(name): Path<String>,
) -> Result<String, StatusCode> {
    let greeting = config
        .get("greeter/config/greeting")
        .map_err(|_| StatusCode::SERVICE_UNAVAILABLE)?;
    let greeting = greeting.map_or("Hello".into(), |it| it.value);
    Ok(format!("{}, {name}!", String::from_utf8_lossy(&greeting)))
}

async fn ready(State(client): State<Client>) -> Result<(), (StatusCode, String)> {
    let served = client.ready_within(Duration::from_millis(500)).await;
    served.map_err(|cause| (StatusCode::SERVICE_UNAVAILABLE, cause.to_string()))
}

/// The leader's work.
async fn count_instances(client: &Client, leadership: Arc<Leadership>) -> Result<(), Error> {
    let resolver = client.resolve(SERVICE).await?;
    let mut instances = resolver.endpoints()?;
    loop {
        let count = instances.len().to_string();
        leadership.put("greeter/instances", count).await?;
        instances = resolver.changed(&instances).await?;
    }
}
