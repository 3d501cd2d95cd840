//! One address of the cluster: its gRPC client, and its metrics.

use std::time::Duration;

use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{HeaderValue, Response};
use keystead_client::relay::{HttpDialler, Relay};
use keystead_client::{Client, Code};
use keystead_proto::etcdserverpb::StatusResponse;
use keystead_status::scrape;
use prost::Message as _;
use tokio::time::timeout;

use crate::refusal::Refusal;

/// The time limit for `/metrics`. The web UI gives up sooner.
const METRICS_TIMEOUT: Duration = Duration::from_secs(15);

/// An address with the user's credentials.
pub(crate) struct Endpoint {
    pub client: Client,
    http: HttpDialler,
}

impl Endpoint {
    /// Prepares the connections to `address` without making them.
    pub(crate) fn new(address: &str, cluster: &Client) -> keystead_client::Result<Endpoint> {
        Ok(Endpoint {
            http: HttpDialler::new(address, cluster.current_options().tls)?,
            client: cluster.at(address)?,
        })
    }

    /// Asks which member responds here.
    pub(crate) async fn member_id(&self, token: Option<HeaderValue>) -> Result<u64, Refusal> {
        self.client.ready().await?;
        let relay = Relay::new(&self.client, token);
        let status = relay.read("/etcdserverpb.Maintenance/Status", &[]).await?;
        let status =
            StatusResponse::decode(status).map_err(|error| Refusal::new(Code::Internal, error))?;
        Ok(status.header.unwrap_or_default().member_id)
    }

    /// Fetches `/metrics`. Only the status and the body pass, as text, and no redirect is followed.
    pub(crate) async fn metrics(&self) -> Result<Response<Bytes>, Refusal> {
        let fetched = timeout(METRICS_TIMEOUT, scrape(&self.http)).await;
        let fetched = fetched.unwrap_or_else(|elapsed| Err(elapsed.into()));
        let (status, body) = fetched.map_err(|error| {
            let message = format!("cannot read the metrics of {}: {error}", self.http.host());
            Refusal::new(Code::Unavailable, message)
        })?;
        let mut response = Response::new(body);
        *response.status_mut() = status;
        let text = HeaderValue::from_static("text/plain; charset=utf-8");
        response.headers_mut().insert(CONTENT_TYPE, text);
        Ok(response)
    }
}
