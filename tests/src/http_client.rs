//! An HTTP/1.1 client for tests. It shows responses in a form in which those of two servers can be
//! compared.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1::handshake;
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::net::TcpStream;
use tokio::time::timeout;

/// The time limit of a response.
const TIMEOUT: Duration = Duration::from_secs(30);
/// The headers that are compared with etcd's.
const HEADERS: [&str; 9] = [
    "access-control-allow-headers",
    "access-control-allow-methods",
    "access-control-allow-origin",
    "allow",
    "content-type",
    "grpc-metadata-content-type",
    "location",
    "www-authenticate",
    "x-content-type-options",
];
/// Fields whose values differ between any two servers. Only their types are compared.
const VOLATILE: [&str; 15] = [
    "cluster_id",
    "member_id",
    "raft_term",
    "dbSize",
    "dbSizeInUse",
    "leader",
    "raftIndex",
    "raftAppliedIndex",
    "raftTerm",
    "token",
    "hash",
    "blob",
    "remaining_bytes",
    "clientURLs",
    "peerURLs",
];

/// A response whose body has not been read yet.
pub struct HttpResponse(Response<Incoming>);

/// Sends one request on a new connection.
///
/// # Panics
/// If the server does not respond.
pub async fn http(server: SocketAddr, request: http::request::Builder, body: &str) -> HttpResponse {
    let response = async {
        let socket = TcpStream::connect(server).await.expect("the port listens");
        let (mut requests, connection) = handshake(TokioIo::new(socket)).await.expect("a client");
        tokio::spawn(connection.with_upgrades());
        let mut request = request
            .body(Full::new(Bytes::copy_from_slice(body.as_bytes())))
            .expect("a request");
        if !request.headers().contains_key("host") {
            let host = server.to_string().parse().expect("an address is a host");
            request.headers_mut().insert("host", host);
        }
        requests.send_request(request).await.expect("a response")
    };
    let response = timeout(TIMEOUT, response).await;
    HttpResponse(response.expect("a response in time"))
}

/// Sends a POST request with JSON.
pub async fn post(server: SocketAddr, path: &str, body: &str) -> HttpResponse {
    http(server, Request::post(path), body).await
}

/// The value of a series of `/metrics`, such as `name{label="value"}`.
///
/// # Panics
/// If there is no such series.
pub async fn metric(server: SocketAddr, series: &str) -> f64 {
    let text = http(server, Request::get("/metrics"), "")
        .await
        .text()
        .await;
    let value = |line: &str| line.strip_prefix(series)?.strip_prefix(' ')?.parse().ok();
    let found = text.lines().find_map(value);
    found.unwrap_or_else(|| panic!("{series} is missing from {text}"))
}

impl HttpResponse {
    /// The status and the compared headers.
    pub fn head(&self) -> String {
        let headers: Vec<_> = HEADERS
            .iter()
            .filter_map(|name| Some((name, self.0.headers().get(*name)?)))
            .collect();
        format!("{} {headers:?}", self.0.status().as_u16())
    }

    /// The headers.
    pub fn headers(&self) -> &HeaderMap {
        self.0.headers()
    }

    /// The next chunk of a streamed body; `None` at its end.
    pub async fn chunk(&mut self) -> Option<String> {
        let frame = timeout(TIMEOUT, self.0.frame()).await;
        let frame = frame.expect("a chunk in time")?.expect("a whole body");
        let data = frame.into_data().expect("no trailers");
        Some(String::from_utf8(data.into()).expect("text"))
    }

    /// The connection after a response with status 101.
    pub async fn upgraded(self) -> Upgraded {
        let upgraded = timeout(TIMEOUT, hyper::upgrade::on(self.0)).await;
        upgraded.expect("an upgrade in time").expect("an upgrade")
    }

    /// The rest of the body.
    pub async fn text(self) -> String {
        let body = timeout(TIMEOUT, self.0.into_body().collect()).await;
        let body = body.expect("a body in time").expect("a whole body");
        String::from_utf8(body.to_bytes().into()).expect("text")
    }
}

/// Masks the fields that differ between any two servers. Also normalizes the spaces, which differ
/// between builds of etcd.
pub fn mask_json(json: &str) -> String {
    fn mask(value: &mut Value) {
        match value {
            Value::Object(fields) => {
                if fields.contains_key("grantedTTL") {
                    // The remaining time of a lease.
                    fields.remove("TTL");
                }
                for (name, value) in fields {
                    if VOLATILE.contains(&name.as_str()) {
                        *value = kind(value).into();
                    } else {
                        mask(value);
                    }
                }
            }
            Value::Array(values) => values.iter_mut().for_each(mask),
            // Servers choose ids of this size; tests use small ones.
            Value::String(text) if text.parse::<u64>().is_ok_and(|id| id >= 1 << 48) => {
                *value = kind(value).into();
            }
            _ => {}
        }
    }
    match serde_json::from_str(json) {
        Ok(mut value) => {
            mask(&mut value);
            value.to_string()
        }
        Err(_) => json.to_owned(),
    }
}

fn kind(value: &Value) -> &'static str {
    match value {
        Value::String(text) if text.parse::<u64>().is_ok() => "some number in a string",
        Value::String(_) => "some string",
        Value::Number(_) => "some number",
        Value::Array(_) => "some list",
        _ => "something",
    }
}
