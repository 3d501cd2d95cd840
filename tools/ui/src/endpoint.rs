//! One address of the cluster: its gRPC client, and its metrics.

use std::error::Error;
use std::time::Duration;

use bytes::Bytes;
use http::header::{CONTENT_TYPE, HOST};
use http::{HeaderValue, Request, Response};
use http_body_util::{BodyExt as _, Empty, Limited};
use hyper::client::conn::http1::handshake;
use hyper_util::rt::TokioIo;
use keystead_client::relay::{HttpDialler, Relay};
use keystead_client::{Client, Code, ConnectOptions};
use keystead_proto::etcdserverpb::StatusResponse;
use prost::Message as _;
use tokio::time::timeout;

use crate::refusal::Refusal;

/// The largest answer to `/metrics`. etcd's has less than 1 MiB with all histograms.
const MAX_METRICS_BYTES: usize = 16 << 20;
/// The time limit for it. The page gives up sooner.
const METRICS_TIMEOUT: Duration = Duration::from_secs(15);

/// An address with the user's credentials.
pub(crate) struct Endpoint {
    pub client: Client,
    http: HttpDialler,
}

impl Endpoint {
    /// Prepares the connections to `address` without making them.
    pub(crate) fn new(
        address: &str,
        options: &ConnectOptions,
    ) -> keystead_client::Result<Endpoint> {
        let options = ConnectOptions {
            endpoints: vec![address.to_owned()],
            sync_interval: None,
            ..options.clone()
        };
        Ok(Endpoint {
            http: HttpDialler::new(address, options.tls.clone())?,
            client: Client::lazy(options)?,
        })
    }

    /// Asks which member answers here.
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
        let fetched = timeout(METRICS_TIMEOUT, self.get_metrics()).await;
        fetched
            .unwrap_or_else(|elapsed| Err(elapsed.into()))
            .map_err(|error| {
                let message = format!("cannot read the metrics of {}: {error}", self.http.host());
                Refusal::new(Code::Unavailable, message)
            })
    }

    async fn get_metrics(&self) -> Result<Response<Bytes>, Box<dyn Error + Send + Sync>> {
        let (mut requests, connection) = handshake(TokioIo::new(self.http.dial().await?)).await?;
        let request = Request::get("/metrics").header(HOST, self.http.host());
        let request = request.body(Empty::<Bytes>::new())?;
        // The connection ends when `requests` is dropped.
        let exchange = async move {
            let (head, body) = requests.send_request(request).await?.into_parts();
            let body = Limited::new(body, MAX_METRICS_BYTES).collect().await?;
            let answer = Response::builder()
                .status(head.status)
                .header(CONTENT_TYPE, "text/plain; charset=utf-8");
            Ok(answer.body(body.to_bytes())?)
        };
        tokio::join!(exchange, connection).0
    }
}
