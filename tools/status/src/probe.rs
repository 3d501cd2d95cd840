//! The requests to one address. Each result keeps the cause of its failure, because only a few
//! causes allow the verdict that a cluster is healthy.

use std::time::Duration;

use http::StatusCode;
use keystead_checklist::Outcome;
use keystead_client::relay::HttpDialler;
use keystead_client::{Client, ConnectOptions, Error, Hash, Kind, Tls};
use tokio::time::timeout;

use crate::comparison::Endpoint;
use crate::metrics::Metrics;
use crate::scrape::scrape;
use crate::status::Status;

/// How long [`accepts_connections`] waits. It follows a request that has had its whole time limit.
const ACCEPT_TIMEOUT: Duration = Duration::from_secs(1);

/// A connection to one address, and what its member has reported.
pub(crate) struct Probe {
    client: Client,
    pub found: Endpoint,
}

impl Probe {
    pub(crate) async fn to(address: &str, options: &ConnectOptions) -> Result<Probe, Error> {
        let client = Client::connect(ConnectOptions {
            endpoints: vec![address.to_owned()],
            sync_interval: None,
            wait_for_server: false,
            ..options.clone()
        })
        .await?;
        let status = Status::from(client.status().await?);
        let members = match status.response.is_learner {
            true => None,
            false => Some(client.members_of_one().await?.members),
        };
        let found = Endpoint {
            address: address.to_owned(),
            status,
            members,
            metrics: None,
            hash: None,
        };
        Ok(Probe { client, found })
    }

    /// Reads the metrics.
    pub(crate) async fn scrape(&mut self, options: &ConnectOptions) -> Outcome {
        match metrics(&self.found.address, options).await {
            Ok(metrics) => self.found.metrics = Some(metrics),
            Err(outcome) => return outcome,
        }
        Outcome::Confirmed
    }

    /// Reads the status again.
    pub(crate) async fn refresh(&mut self) -> Outcome {
        match self.client.status().await {
            Ok(status) => self.found.status = status.into(),
            Err(error) => return Outcome::Unknown(error.message),
        }
        Outcome::Confirmed
    }

    /// Reads the hash of the data at `revision`.
    pub(crate) async fn hash(&mut self, revision: i64) -> Outcome {
        let error = match self.client.hash(revision).await {
            Ok(hash) => {
                // etcd 3.5 does not repeat the revision.
                self.found.hash = Some(Hash { revision, ..hash });
                return Outcome::Confirmed;
            }
            Err(error) => error,
        };
        match error.kind {
            Kind::PermissionDenied | Kind::Unauthenticated => {
                Outcome::Excused("that needs the role root".to_owned())
            }
            Kind::Compacted => Outcome::Excused(format!("revision {revision} is compacted")),
            Kind::Corrupt => {
                // The hash may be the first read to meet the damage, so the status did not show it.
                self.found.status.condition = Some("damaged".to_owned());
                Outcome::Failed(error.message)
            }
            _ => Outcome::Unknown(error.message),
        }
    }
}

/// With `--listen-client-http-urls`, or behind a gRPC proxy, a client URL serves no metrics. It then
/// closes the connection or rejects the request at once.
async fn metrics(address: &str, options: &ConnectOptions) -> Result<Metrics, Outcome> {
    let dialler = HttpDialler::new(address, options.tls.clone());
    let dialler = dialler.map_err(|error| Outcome::Unknown(error.message))?;
    let limit = options.call.deadline;
    match timeout(limit, scrape(&dialler)).await {
        Ok(Ok((status, body))) if status.is_success() => {
            Ok(Metrics::parse(&String::from_utf8_lossy(&body)))
        }
        Ok(Ok((status @ StatusCode::INTERNAL_SERVER_ERROR, _))) => {
            Err(Outcome::Unknown(format!("/metrics responds with {status}")))
        }
        Ok(_) => Err(Outcome::Excused(
            "the client URL does not serve /metrics".to_owned(),
        )),
        Err(_) => Err(Outcome::Unknown(format!(
            "/metrics did not respond within {limit:?}"
        ))),
    }
}

/// Whether something accepts TCP connections at an endpoint. If so, this machine has a route to it,
/// and a failed request has another cause, such as a refused certificate.
pub(crate) async fn accepts_connections(endpoint: &str) -> bool {
    let plain = endpoint.replacen("https://", "http://", 1);
    let Ok(dialler) = HttpDialler::new(&plain, Tls::default()) else {
        return false;
    };
    matches!(timeout(ACCEPT_TIMEOUT, dialler.dial()).await, Ok(Ok(_)))
}
