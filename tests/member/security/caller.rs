//! One connection with a profile's certificate. It makes each call once, over gRPC or HTTP, and
//! never retries.

use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use h2::client::SendRequest;
use http::{HeaderMap, Request};
use keystead_client::ConnectOptions;
use keystead_tls::{Allowed, Connector, ConnectorSettings, KeyPair, Protocols, Trust};
use serde_json::{Value, json};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// The error of a call that reached its time limit.
pub(super) const NO_RESPONSE: &str = "no response";

/// The first response to a call, or why there is none.
pub(super) type Outcome = Result<Bytes, String>;

pub(crate) struct Caller {
    /// The error of a connection that failed.
    connection: Result<SendRequest<Bytes>, String>,
    token: Option<String>,
    /// How long each call may take.
    limit: Duration,
}

impl Caller {
    /// Connects, and logs in if the profile has a password.
    pub(crate) async fn connect(profile: &Path, host: &str, limit: Duration) -> Caller {
        let options = ConnectOptions::from_profile(profile).expect("a profile");
        let connector = Connector::new(ConnectorSettings {
            trust: Trust::File(options.tls.ca.expect("a CA")),
            allowed: Allowed::All,
            revocation_list: None,
            identity: options.tls.identity.map(|it| KeyPair {
                certificate: it.certificate,
                key: it.key,
            }),
            server_name: None,
            protocols: Protocols::default(),
            alpn: vec!["h2".to_owned()],
        });
        let connection = async {
            let socket = TcpStream::connect(host).await?;
            socket.set_nodelay(true)?;
            let stream = connector?.connect("127.0.0.1", socket).await?;
            let (requests, connection) = h2::client::handshake(stream).await?;
            tokio::spawn(connection);
            anyhow::Ok(requests)
        };
        let mut caller = Caller {
            connection: connection.await.map_err(|error| error.to_string()),
            token: None,
            limit,
        };
        if let Some(login) = options.credentials {
            let request = json!({"name": login.user, "password": login.password});
            let response = caller.post("auth/authenticate", &request.to_string()).await;
            let response = response
                .ok()
                .and_then(|it| serde_json::from_slice::<Value>(&it).ok());
            caller.token = response.and_then(|it| Some(it["token"].as_str()?.to_owned()));
        }
        caller
    }

    pub(super) fn token(&self) -> Option<&str> {
        self.token.as_deref()
    }

    /// Calls a gRPC method with a request in JSON.
    pub(super) async fn grpc(&self, method: &str, request: &str) -> Outcome {
        let message = keystead_json::describe(method).map_or_else(Bytes::new, |method| {
            keystead_json::read::message(&method.input(), request.as_bytes()).expect(request)
        });
        let length = u32::try_from(message.len()).expect("a small message");
        let frame = [&[0][..], &length.to_be_bytes(), &message].concat();
        let head = Request::post(format!("https://member{method}"))
            .header("content-type", "application/grpc");
        self.send(head, frame.into()).await
    }

    /// Calls the JSON gateway at a path below `/v3/`.
    pub(super) async fn post(&self, path: &str, request: &str) -> Outcome {
        let head = Request::post(format!("https://member/v3/{path}"));
        let response = self.send(head, request.to_owned().into()).await?;
        match response.starts_with(b"{\"error\"") {
            true => Err(String::from_utf8_lossy(&response).into_owned()),
            false => Ok(response),
        }
    }

    pub(crate) async fn get(&self, path: &str) -> Outcome {
        self.send(Request::get(format!("https://member{path}")), Bytes::new())
            .await
    }

    async fn send(&self, mut head: http::request::Builder, body: Bytes) -> Outcome {
        if let Some(token) = &self.token {
            head = head.header("authorization", token);
        }
        let requests = self.connection.clone()?;
        let exchange = async {
            let (response, mut stream) = requests
                .ready()
                .await?
                .send_request(head.body(())?, false)?;
            // The member may have refused the call already.
            stream.send_data(body, true).ok();
            let (head, mut body) = response.await?.into_parts();
            let Some(first) = body.data().await.transpose()?.filter(|it| !it.is_empty()) else {
                let trailers = body.trailers().await?;
                anyhow::bail!("{}", status(trailers.as_ref().unwrap_or(&head.headers)));
            };
            body.flow_control().release_capacity(first.len())?;
            anyhow::ensure!(head.status.is_success(), "{}: {first:?}", head.status);
            Ok(first)
        };
        let outcome = timeout(self.limit, exchange)
            .await
            .map_err(|_| NO_RESPONSE)?;
        outcome.map_err(|error| error.to_string())
    }
}

fn status(headers: &HeaderMap) -> String {
    let text = |name| {
        headers
            .get(name)
            .and_then(|it| it.to_str().ok())
            .unwrap_or_default()
    };
    format!(
        "gRPC status {}: {}",
        text("grpc-status"),
        text("grpc-message")
    )
}
