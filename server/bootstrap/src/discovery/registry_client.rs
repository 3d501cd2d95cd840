//! The calls that `registry.rs` makes to another etcd or Keystead cluster, over a connection to one
//! of its endpoints.

use std::error::Error;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt as _, stream};
use hyper_util::rt::TokioIo;
use keystead_proto::etcdserverpb::auth_client::AuthClient;
use keystead_proto::etcdserverpb::kv_client::KvClient;
use keystead_proto::etcdserverpb::watch_client::WatchClient;
use keystead_proto::etcdserverpb::watch_request::RequestUnion;
use keystead_proto::etcdserverpb::{
    AuthenticateRequest, PutRequest, RangeRequest, WatchCreateRequest, WatchRequest,
};
use keystead_proto::mvccpb::KeyValue;
use keystead_tls::Connector;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tonic::metadata::AsciiMetadataValue;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Status};
use tower::service_fn;

use crate::config::{Registry, RegistryEndpoint};

/// The shortest time between two pings, as in Go's gRPC client. Servers disconnect clients that
/// ping more often.
const MIN_PING_INTERVAL: Duration = Duration::from_secs(10);

/// A connection to the other cluster.
pub(super) struct RegistryClient {
    channel: Channel,
    /// The token of the user. None if the other cluster has no users.
    token: Option<AsciiMetadataValue>,
    request_timeout: Duration,
}

impl RegistryClient {
    /// Connects to one endpoint.
    ///
    /// # Errors
    /// The endpoint cannot be reached.
    pub(super) async fn connect(
        registry: &Registry,
        endpoint: &RegistryEndpoint,
        connector: Arc<Connector>,
    ) -> Result<Self, Status> {
        let invalid = |error| Status::invalid_argument(format!("{}: {error}", endpoint.address));
        let (address, encrypted) = (endpoint.address.clone(), endpoint.encrypted);
        let dialled = Endpoint::from_shared(format!("http://{address}"))
            .map_err(invalid)?
            .connect_timeout(registry.dial_timeout)
            .http2_keep_alive_interval(registry.keepalive_interval.max(MIN_PING_INTERVAL))
            .keep_alive_timeout(registry.keepalive_timeout);
        let connecting = dialled.connect_with_connector(service_fn(move |_| {
            let (address, connector) = (address.clone(), connector.clone());
            async move { dial(&address, encrypted.then_some(&*connector)).await }
        }));
        let channel = connecting.await;
        Ok(Self {
            channel: channel.map_err(|error| Status::unavailable(cause(&error)))?,
            token: None,
            request_timeout: registry.request_timeout,
        })
    }

    /// Uses this user for the following calls.
    ///
    /// # Errors
    /// The call failed, or the user or the password is wrong.
    pub(super) async fn log_in(&mut self, name: &str, password: &str) -> Result<(), Status> {
        let request = self.request(AuthenticateRequest {
            name: name.to_owned(),
            password: password.to_owned(),
        });
        match AuthClient::new(self.channel.clone())
            .authenticate(request)
            .await
        {
            Ok(response) => {
                let token = response.into_inner().token.parse();
                self.token = Some(token.map_err(|_| Status::internal("the token is not ASCII"))?);
                Ok(())
            }
            // The other cluster does not require authentication.
            Err(status) if status.code() == Code::FailedPrecondition => Ok(()),
            Err(status) => Err(status),
        }
    }

    /// Returns the value of a key.
    pub(super) async fn get(&self, key: &str) -> Result<Option<Bytes>, Status> {
        let (found, _) = self.range(key.to_owned().into(), Bytes::new()).await?;
        Ok(found.into_iter().next().map(|found| found.value))
    }

    /// Returns all keys with a prefix, and the revision at which they were read.
    pub(super) async fn list(&self, prefix: &str) -> Result<(Vec<KeyValue>, i64), Status> {
        self.range(prefix.to_owned().into(), after(prefix)).await
    }

    async fn range(&self, key: Bytes, range_end: Bytes) -> Result<(Vec<KeyValue>, i64), Status> {
        let request = self.request(RangeRequest {
            key,
            range_end,
            ..RangeRequest::default()
        });
        let response = KvClient::new(self.channel.clone())
            .range(request)
            .await?
            .into_inner();
        Ok((response.kvs, response.header.unwrap_or_default().revision))
    }

    pub(super) async fn put(&self, key: &str, value: &str) -> Result<(), Status> {
        let request = self.request(PutRequest {
            key: key.to_owned().into(),
            value: value.to_owned().into(),
            ..PutRequest::default()
        });
        KvClient::new(self.channel.clone())
            .put(request)
            .await
            .map(drop)
    }

    /// Waits until a key with this prefix has changed at `revision` or later.
    pub(super) async fn wait_for_change(&self, prefix: &str, revision: i64) -> Result<(), Status> {
        let create = WatchCreateRequest {
            key: prefix.to_owned().into(),
            range_end: after(prefix),
            start_revision: revision,
            ..WatchCreateRequest::default()
        };
        let create = WatchRequest {
            request_union: Some(RequestUnion::CreateRequest(create)),
        };
        // The watch ends with the stream of requests, so that stream stays open.
        let requests = stream::once(async { create }).chain(stream::pending());
        let mut request = Request::new(requests);
        self.authorize(&mut request);
        let mut responses = WatchClient::new(self.channel.clone())
            .watch(request)
            .await?
            .into_inner();
        while let Some(response) = responses.message().await? {
            // A cancelled watch means that the revision was compacted, so there are changes.
            if response.canceled || !response.events.is_empty() {
                return Ok(());
            }
        }
        Err(Status::unavailable("the watch ended"))
    }

    fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        request.set_timeout(self.request_timeout);
        self.authorize(&mut request);
        request
    }

    fn authorize<T>(&self, request: &mut Request<T>) {
        if let Some(token) = &self.token {
            request.metadata_mut().insert("token", token.clone());
        }
    }
}

/// The end of the range of all keys with this prefix, which must be ASCII and not empty.
fn after(prefix: &str) -> Bytes {
    let mut end = prefix.as_bytes().to_vec();
    if let Some(last) = end.last_mut() {
        *last += 1;
    }
    end.into()
}

/// The innermost cause of an error. tonic's own text is only "transport error".
fn cause(error: &dyn Error) -> String {
    match error.source() {
        Some(source) => cause(source),
        None => error.to_string(),
    }
}

trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Socket for S {}

/// Connects to `host:port`, with TLS if there is a connector.
async fn dial(address: &str, tls: Option<&Connector>) -> io::Result<TokioIo<Box<dyn Socket>>> {
    let socket = TcpStream::connect(address).await?;
    let Some(connector) = tls else {
        return Ok(TokioIo::new(Box::new(socket)));
    };
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    Ok(TokioIo::new(Box::new(
        connector.connect(host, socket).await?,
    )))
}
