//! The HTTP client of a bucket. It applies an idle timeout instead of a total timeout, so a slow
//! link does not cause failures, and its errors include their causes. The object store's own client
//! does neither.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use std::{env, fs, iter};

use async_trait::async_trait;
use bytes::{Bytes, BytesMut};
use futures::stream;
use http_body_util::BodyExt;
use hyper::header::{CONTENT_LENGTH, HeaderValue};
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use object_store::{ClientConfigKey as Key, ClientOptions};
use reqwest::{Body, Certificate, ClientBuilder, NoProxy, Proxy};
use tokio::sync::Notify;
use tokio::time::timeout;

use super::throttling;
use crate::error::Error;

type Cause = Box<dyn std::error::Error + Send + Sync>;

/// The header with the temporary credentials of AWS.
const SESSION_TOKEN: &str = "x-amz-security-token";
/// An upload makes progress whenever the connection takes this much.
const CHUNK_BYTES: usize = 32 << 10;
/// The buffers of the kernel and of a proxy hide the progress of this much of an upload. So an
/// upload may be silent for longer: for the time that these bytes take at
/// [`BUFFERED_BYTES_PER_SEC`].
const BUFFERED_BYTES: usize = 8 << 20;
/// The slowest rate at which those buffers are expected to drain.
const BUFFERED_BYTES_PER_SEC: usize = 64 << 10;
/// A throttled request is repeated for this many idle timeouts: as long as one to a silent server.
const THROTTLED_TIMEOUTS: u32 = 4;

/// Makes the clients for a bucket and for its credentials.
#[derive(Debug, Default)]
pub(super) struct Connector {
    /// They are trusted beside the system's.
    authorities: Vec<Certificate>,
}

#[derive(Debug)]
struct Transport {
    client: reqwest::Client,
    silence: Duration,
    /// Why the client trusts no certificate. Plain HTTP works anyway.
    no_authorities: Option<String>,
}

impl Connector {
    /// Also trusts the authorities in the file that `variable` names.
    pub(super) fn trusting(variable: &str) -> Result<Connector, Error> {
        let Some(path) = env::var_os(variable).filter(|it| !it.is_empty()) else {
            return Ok(Connector::default());
        };
        let read = || -> Result<_, Cause> {
            let found = Certificate::from_pem_bundle(&fs::read(&path)?)?;
            let found = Some(found).filter(|it| !it.is_empty());
            Ok(found.ok_or("it has no certificate in PEM")?)
        };
        let authorities = read().map_err(|error| Error::Setting {
            variable: variable.to_owned(),
            reason: format!("{} cannot be read: {}", path.display(), causes(&*error)),
        })?;
        Ok(Connector { authorities })
    }

    fn transport(&self, options: &ClientOptions) -> Result<Transport, Cause> {
        let authorities = self.authorities.clone();
        let built = match is_on(options, Key::NoSystemCertificates) {
            true => builder(options)?.tls_certs_only(authorities).build(),
            false => builder(options)?.tls_certs_merge(authorities).build(),
        };
        let (client, no_authorities) = match built {
            Ok(client) => (client, None),
            Err(error) => {
                let client = builder(options)?.tls_certs_only([]).build()?;
                (client, Some(causes(&error)))
            }
        };
        Ok(Transport {
            client,
            silence: duration(options, Key::Timeout)?,
            no_authorities,
        })
    }
}

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let transport = self.transport(options);
        let transport = transport.map_err(|error| object_store::Error::Generic {
            store: "HTTP client",
            source: causes(&*error).into(),
        })?;
        Ok(HttpClient::new(transport))
    }
}

fn builder(options: &ClientOptions) -> Result<ClientBuilder, Cause> {
    let mut builder = ClientBuilder::new()
        .user_agent(concat!("keystead/", env!("CARGO_PKG_VERSION")))
        .http1_only()
        .https_only(!is_on(options, Key::AllowHttp))
        .tls_danger_accept_invalid_certs(is_on(options, Key::AllowInvalidCertificates))
        .connect_timeout(duration(options, Key::ConnectTimeout)?);
    if let Some(url) = options.get_config_value(&Key::ProxyUrl) {
        let excluded = options.get_config_value(&Key::ProxyExcludes);
        let excluded = excluded.and_then(|hosts| NoProxy::from_string(&hosts));
        builder = builder.proxy(Proxy::all(url)?.no_proxy(excluded));
    }
    if let Some(pem) = options.get_config_value(&Key::ProxyCaCertificate) {
        builder = builder.tls_certs_merge([Certificate::from_pem(pem.as_bytes())?]);
    }
    Ok(builder)
}

fn is_on(options: &ClientOptions, key: Key) -> bool {
    let value = options.get_config_value(&key).unwrap_or_default();
    ["1", "true", "on", "yes", "y"].contains(&value.to_ascii_lowercase().as_str())
}

fn duration(options: &ClientOptions, key: Key) -> Result<Duration, Cause> {
    let value = options.get_config_value(&key).unwrap_or_default();
    let invalid = |error| {
        format!(
            "the {} {value:?} is not a valid duration: {error}",
            key.as_ref()
        )
    };
    Ok(humantime::parse_duration(&value).map_err(invalid)?)
}

#[async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        if let Some(why) = &self.no_authorities
            && request.uri().scheme_str() == Some("https")
        {
            let text = format!(
                "cannot verify server certificates; set SSL_CERT_FILE to a file of CA certificates: {why}"
            );
            return Err(HttpError::new_boxed(HttpErrorKind::Unknown, text.into()));
        }
        let patience = self.silence.saturating_mul(THROTTLED_TIMEOUTS);
        throttling::outlast(patience, || self.attempt(request.clone())).await
    }
}

impl Transport {
    async fn attempt(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        // The object store repeats this kind after every method. All of a backup's requests are
        // safe to repeat.
        let failed =
            |error: Cause| HttpError::new_boxed(HttpErrorKind::Request, causes(&*error).into());
        let token = request.headers().get(SESSION_TOKEN).cloned();
        let response = self.send(request).await.map_err(failed)?;
        self.receive(response, token).await.map_err(failed)
    }

    async fn send(&self, request: HttpRequest) -> Result<reqwest::Response, Cause> {
        let (mut head, body) = request.into_parts();
        let (body, progress) = (body.collect().await?.to_bytes(), Arc::new(Notify::new()));
        let hidden_secs = body.len().min(BUFFERED_BYTES) / BUFFERED_BYTES_PER_SEC;
        let limit = self.silence + Duration::from_secs(hidden_secs as u64);
        let body = match body.len() {
            0 => Body::from(body),
            length => {
                head.headers.insert(CONTENT_LENGTH, length.into());
                in_chunks(body, progress.clone())
            }
        };
        let request = self.client.request(head.method, head.uri.to_string());
        let mut response = std::pin::pin!(request.headers(head.headers).body(body).send());
        loop {
            tokio::select! {
                biased;
                // A URL may have a token, so the object store decides whether to name it.
                response = &mut response => return Ok(response.map_err(reqwest::Error::without_url)?),
                progressed = timeout(limit, progress.notified()) => progressed.map_err(|_| self.silent())?,
            }
        }
    }

    async fn receive(
        &self,
        response: reqwest::Response,
        token: Option<HeaderValue>,
    ) -> Result<HttpResponse, Cause> {
        let (head, mut body) = hyper::Response::<Body>::from(response).into_parts();
        let mut bytes = BytesMut::new();
        while let Some(frame) = timeout(self.silence, body.frame())
            .await
            .map_err(|_| self.silent())?
        {
            bytes.extend(frame?.into_data().ok());
        }
        // For a wrong signature, S3 quotes the request with its token, as text and then in
        // hexadecimal. The object store's error quotes S3.
        if let Some(token) = token.filter(|_| !head.status.is_success()) {
            let text = without_token(&bytes, &token);
            let kept = text.split("<CanonicalRequestBytes>").next();
            bytes = kept.unwrap_or_default().as_bytes().into();
        }
        Ok(HttpResponse::from_parts(head, bytes.freeze().into()))
    }

    fn silent(&self) -> String {
        format!("the server sent no data for {:?}", self.silence)
    }
}

/// A server may trim or escape the spaces, quotes and byte order mark of a damaged token, so each
/// part between them is removed by itself.
fn without_token(body: &[u8], token: &HeaderValue) -> String {
    let token = String::from_utf8_lossy(token.as_bytes());
    let parts = token.split(|it: char| !it.is_ascii_graphic() || "\"'&<>".contains(it));
    let mut parts = Vec::from_iter(parts.filter(|it| !it.is_empty()));
    // The longest goes first, because it may contain a shorter one.
    parts.sort_by_key(|it| it.len());
    let text = String::from_utf8_lossy(body).into_owned();
    parts
        .iter()
        .rfold(text, |text, part| text.replace(part, "*"))
}

/// A body that notifies `progress` whenever the connection takes a chunk.
fn in_chunks(mut bytes: Bytes, progress: Arc<Notify>) -> Body {
    let chunks = iter::from_fn(move || {
        progress.notify_one();
        let chunk = bytes.split_to(bytes.len().min(CHUNK_BYTES));
        (!chunk.is_empty()).then_some(Ok::<_, Infallible>(chunk))
    });
    Body::wrap_stream(stream::iter(chunks))
}

/// The texts of an error and of all its causes.
fn causes(error: &(dyn std::error::Error + 'static)) -> String {
    let all = iter::successors(Some(error), |error| error.source());
    Vec::from_iter(all.map(ToString::to_string)).join(": ")
}
