//! Routes one HTTP request by its path. Every request passes [`Secret::admit`] before anything else
//! is done with it.

use std::time::Duration;

use bytes::Bytes;
use http::header::{AUTHORIZATION, CACHE_CONTROL, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use http::request::Parts;
use http::{HeaderValue, Method, Request, Response, StatusCode};
use http_body_util::{BodyExt as _, Limited};
use hyper::body::Incoming;
use keystead_client::{Client, Code};
use keystead_json::handshake;
use keystead_status::{Finding, compare_endpoints};
use keystead_web_ui::{Context, Identity};
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::admission::Secret;
use crate::calls::{self, Call};
use crate::members::Members;
use crate::refusal::Refusal;

/// The largest request: base64 of the 10 MiB that etcd advises as the highest
/// `--max-request-bytes`.
const MAX_REQUEST_BYTES: usize = 16 << 20;
/// How long a browser may take to send a request's body.
const BODY_TIMEOUT: Duration = Duration::from_secs(120);

/// What all connections share.
pub(crate) struct Routes {
    pub secret: Secret,
    pub allows_changes: bool,
    pub identity: Option<Identity>,
    /// The timeout of the web UI's calls.
    pub deadline: Duration,
    /// Fails over between the user's endpoints.
    pub client: Client,
    pub members: Members,
}

/// The extension of a response after which the connection is a WebSocket for watches.
#[derive(Clone)]
pub(crate) struct WatchAccepted {
    /// The web UI's own auth token.
    pub token: Option<HeaderValue>,
}

impl Routes {
    pub(crate) async fn respond(&self, request: Request<Incoming>) -> Response<Bytes> {
        let (head, body) = request.into_parts();
        let mut response = match self.secret.admit(&head) {
            Ok(path) => {
                let routed = self.route(path, &head, body).await;
                routed.unwrap_or_else(|refusal| refusal.to_response())
            }
            Err(rejection) => {
                let mut response = typed("text/plain", format!("{rejection}\n").into());
                *response.status_mut() = StatusCode::FORBIDDEN;
                response
            }
        };
        let headers = response.headers_mut();
        headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
        let caching = headers.entry(CACHE_CONTROL);
        caching.or_insert(HeaderValue::from_static("no-store"));
        response
    }

    async fn route(
        &self,
        path: &str,
        head: &Parts,
        body: Incoming,
    ) -> Result<Response<Bytes>, Refusal> {
        let context =
            || Context::of_command(self.allows_changes, self.identity.clone(), self.deadline);
        if let Some(file) = keystead_web_ui::respond(path, head, context) {
            return Ok(file);
        }
        if path == "/v3/watch" && handshake::is_handshake(head) {
            return accept_watch(head);
        }
        if let Some((id, path)) = of_member(path) {
            let response = self.ask_member(id, path, head, body).await;
            if response
                .as_ref()
                .is_err_and(|it| it.code == Code::Unavailable)
            {
                self.members.forget(id);
            }
            return response;
        }
        match head.method {
            Method::GET if path == "/metrics" => self.members.any_metrics().await,
            Method::GET if path == "/comparison" => Ok(self.comparison().await),
            Method::POST => self.call(&self.client, path, head, body).await,
            _ => Err(Refusal::not_served()),
        }
    }

    /// The findings of `keystead status` about the user's endpoints and about failed connections,
    /// neither of which the browser knows.
    async fn comparison(&self) -> Response<Bytes> {
        let options = self.client.current_options();
        let findings = Box::pin(compare_endpoints(&options)).await;
        let describe = |it: Finding| {
            json!({
                "tone": it.severity.name(),
                "sentence": it.sentence,
                "advice": it.advice.unwrap_or_default(),
                "commands": it.commands,
            })
        };
        let findings = Value::from_iter(findings.into_iter().map(describe));
        typed("application/json", findings.to_string().into())
    }

    async fn ask_member(
        &self,
        id: u64,
        path: &str,
        head: &Parts,
        body: Incoming,
    ) -> Result<Response<Bytes>, Refusal> {
        let member = self.members.find(id, token(head));
        match head.method {
            Method::GET if path == "/metrics" => member.await?.metrics().await,
            Method::POST if calls::OF_ONE_MEMBER.contains(&path) => {
                self.call(&member.await?.client, path, head, body).await
            }
            _ => Err(Refusal::not_served()),
        }
    }

    async fn call(
        &self,
        client: &Client,
        path: &str,
        head: &Parts,
        body: Incoming,
    ) -> Result<Response<Bytes>, Refusal> {
        let call = Call::new(path, &read_body(body).await?, self.allows_changes)?;
        let json = call.make(client, token(head)).await?;
        Ok(typed("application/json", json))
    }
}

/// Splits `/members/ID/PATH` into the id and `/PATH`.
fn of_member(path: &str) -> Option<(u64, &str)> {
    let rest = path.strip_prefix("/members/")?;
    let (id, path) = rest.split_at(rest.find('/')?);
    Some((id.parse().ok()?, path))
}

/// The token of a user who logged in through the web UI.
fn token(head: &Parts) -> Option<HeaderValue> {
    let token = head.headers.get(AUTHORIZATION);
    token.filter(|token| !token.is_empty()).cloned()
}

/// Unlike a member, this ignores the cookie `token`: it would be that of another program on
/// localhost.
fn accept_watch(head: &Parts) -> Result<Response<Bytes>, Refusal> {
    let mut response = handshake::accept(head).map_err(|(_, cause)| Refusal::invalid(cause))?;
    let token = handshake::token_in_subprotocols(&head.headers).map(HeaderValue::from_str);
    let token = token.transpose().map_err(Refusal::invalid)?;
    response.extensions_mut().insert(WatchAccepted { token });
    Ok(response.map(|()| Bytes::new()))
}

async fn read_body(body: Incoming) -> Result<Bytes, Refusal> {
    let read = timeout(
        BODY_TIMEOUT,
        Limited::new(body, MAX_REQUEST_BYTES).collect(),
    )
    .await;
    match read {
        Ok(Ok(body)) => Ok(body.to_bytes()),
        _ => Err(Refusal::invalid(format!(
            "the request's body must have at most {MAX_REQUEST_BYTES} bytes and arrive within {BODY_TIMEOUT:?}"
        ))),
    }
}

fn typed(content_type: &'static str, body: Bytes) -> Response<Bytes> {
    let mut response = Response::new(body);
    let content_type = HeaderValue::from_static(content_type);
    response.headers_mut().insert(CONTENT_TYPE, content_type);
    response
}
