//! Each kind of probe against servers that are healthy, sick, or of another kind.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, Response};
use keystead_client::Tls;
use keystead_probes::Probe;
use keystead_proto::health::HealthCheckRequest;
use prost::Message;
use tempfile::NamedTempFile;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::oneshot;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::crypto::aws_lc_rs::default_provider;
use tokio_rustls::rustls::pki_types::PrivatePkcs8KeyDer;

const LIMIT: Duration = Duration::from_secs(90);
const OK: &str = "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n";

trait Socket: AsyncRead + AsyncWrite + Unpin {}
impl<S: AsyncRead + AsyncWrite + Unpin> Socket for S {}

/// Serves one connection.
async fn server<F>(serve: impl FnOnce(TcpStream) -> F + Send + 'static) -> SocketAddr
where
    F: Future<Output: Send> + Send + 'static,
{
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("it is bound");
    tokio::spawn(async move { serve(listener.accept().await.expect("a connection").0).await });
    address
}

/// Returns the reason without the URL before it, or "passed".
async fn outcome(url: &str, tls: &Tls) -> String {
    let probe = Probe::with_tls(url, tls).expect("the URL is valid");
    match timeout(LIMIT, probe.run()).await.expect("the probe ends") {
        Ok(()) => "passed".to_owned(),
        Err(reason) => reason.split_once(": ").expect("a URL").1.to_owned(),
    }
}

async fn plain(url: String) -> String {
    outcome(&url, &Tls::default()).await
}

async fn read_request(socket: &mut impl Socket) -> String {
    let mut request = Vec::new();
    while !request.ends_with(b"\r\n\r\n") {
        request.push(socket.read_u8().await.expect("a whole request"));
    }
    String::from_utf8(request).expect("it is text")
}

/// Sends `response` after the client's first bytes, and stays until the client leaves.
async fn reply(mut socket: impl Socket, response: String) {
    let _ = socket.read(&mut [0; 4096]).await;
    let _ = socket.write_all(response.as_bytes()).await;
    let _ = socket.read_to_end(&mut Vec::new()).await;
}

/// A health service. The name of the service says how it responds.
async fn health_service(socket: impl Socket) -> Result<(), h2::Error> {
    let mut connection = h2::server::handshake(socket).await?;
    while let Some(call) = connection.accept().await {
        let (request, mut respond) = call?;
        assert_eq!(request.uri().path(), "/grpc.health.v1.Health/Check");
        tokio::spawn(async move {
            let message = request.into_body().data().await.expect("a message")?;
            let asked = HealthCheckRequest::decode(&message[5..]).expect("a request");
            let head = Response::builder().header("content-type", "application/grpc");
            let body = match asked.service.as_str() {
                "" | "shop.Cart" => vec![0, 0, 0, 0, 2, 8, 1],
                "stopping" => vec![0, 0, 0, 0, 2, 8, 2],
                "unset" => vec![0; 5],
                "empty" => Vec::new(),
                "long" => vec![0; 1 << 20],
                code => {
                    let head = head.header("grpc-status", code);
                    let head = head.header("grpc-message", "no%20database").body(());
                    return respond.send_response(head.expect("valid"), true).map(drop);
                }
            };
            let mut stream = respond.send_response(head.body(()).expect("valid"), false)?;
            stream.send_data(Bytes::from(body), false)?;
            let mut trailers = HeaderMap::new();
            trailers.insert("grpc-status", 0.into());
            stream.send_trailers(trailers)
        });
    }
    Ok(())
}

/// Returns the TLS of a server at 127.0.0.1, and the file with its certificate.
fn certified(protocol: &str) -> (TlsAcceptor, NamedTempFile) {
    let issued = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).expect("a name");
    let file = NamedTempFile::new().expect("a file");
    std::fs::write(&file, issued.cert.pem()).expect("it is writable");
    let key = PrivatePkcs8KeyDer::from(issued.signing_key.serialize_der());
    let mut config = ServerConfig::builder_with_provider(Arc::new(default_provider()))
        .with_safe_default_protocol_versions()
        .expect("the provider has them")
        .with_no_client_auth()
        .with_single_cert(vec![issued.cert.der().clone()], key.into())
        .expect("the key fits");
    config.alpn_protocols = vec![protocol.into()];
    (TlsAcceptor::from(Arc::new(config)), file)
}

fn trusting(file: &NamedTempFile) -> Tls {
    Tls {
        ca: Some(file.path().to_owned()),
        ..Tls::default()
    }
}

#[test]
fn an_invalid_url_is_refused_with_its_cause() {
    for (url, cause) in [
        ("", "must begin with http://"),
        ("localhost:8080/health", "must begin with http://"),
        ("udp://localhost:53", "must begin with http://"),
        ("http://:8080/health", "needs a host"),
        ("tcp://::1:80", "needs a host"),
        ("tcp://fd00::1:80", "needs a host"),
        ("tcp://localhost", "needs a port"),
        ("grpc://localhost/shop.Cart", "needs a port"),
        ("http://localhost:80800/", "needs a port"),
        ("http://localhost:$PORT/", "needs a port"),
        ("http://localhost:/", "needs a port"),
        ("http://localhost:0/", "needs a port"),
        ("http://localhost/a b", "is not valid"),
        ("http://local\r\nhost/", "is not valid"),
        ("tcp://localhost:80/health", "cannot have a path"),
        ("grpc://localhost:80?service=a", "cannot have a query"),
        ("grpc://me:secret@localhost:80", "cannot have a user"),
    ] {
        let error = Probe::new(url).expect_err(url).to_string();
        assert!(error.contains(cause), "{url}: {error}");
    }
    for url in ["HTTP://localhost", "tcp://[::1]:80/", "http://a_b?x#y"] {
        Probe::new(url).expect(url);
    }
}

#[test]
fn tls_options_that_cannot_work_are_refused() {
    let empty = NamedTempFile::new().expect("a file");
    for (url, cause) in [
        ("http://localhost", "https:// or grpcs://"),
        ("https://localhost", "contains no certificate"),
    ] {
        let error = Probe::with_tls(url, &trusting(&empty)).expect_err(url);
        assert!(error.to_string().contains(cause), "{url}: {error}");
    }
}

#[tokio::test]
async fn a_port_passes_while_it_listens() {
    let socket = TcpSocket::new_v4().expect("a socket");
    socket.bind(([127, 0, 0, 1], 0).into()).expect("a port");
    let address = socket.local_addr().expect("it is bound");
    for scheme in ["tcp", "http", "grpc"] {
        let refused = plain(format!("{scheme}://{address}")).await;
        assert_eq!(refused, "connection refused");
    }
    let _listener = socket.listen(1).expect("it is bound");
    assert_eq!(plain(format!("tcp://{address}")).await, "passed");
}

#[tokio::test]
async fn the_http_status_decides_and_the_body_explains() {
    let response = |status: &str, body: &str| {
        let length = body.len();
        format!("HTTP/1.1 {status}\r\nContent-Length: {length}\r\n\r\n{body}")
    };
    for (response, expected) in [
        (response("200 OK", "fine"), "passed"),
        (response("302 Found", ""), "passed"),
        (response("200 OK", &"x".repeat(1 << 20)), "passed"),
        (format!("HTTP/1.1 103 Early Hints\r\n\r\n{OK}"), "passed"),
        // These bodies never end.
        ("HTTP/1.0 200 OK\r\n\r\n".to_owned(), "passed"),
        (
            "HTTP/1.0 500 X\r\n\r\n".to_owned(),
            "status 500 Internal Server Error",
        ),
        (
            "HTTP/1.1 200 OK\nContent-Length: 0\n\n".to_owned(),
            "passed",
        ),
        (
            response("200 OK\r\nA : b\r\nno colon\r\nC: d\r\n e", ""),
            "passed",
        ),
        (
            response(&format!(" 200{}", "\r\nA: b".repeat(300)), ""),
            "passed",
        ),
        (
            "HTTP/1.0 503 X\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nno \r\n2\r\ndb\r\n0\r\n\r\n"
                .to_owned(),
            "status 503 Service Unavailable",
        ),
        (response("404 X", "\n<html>"), "status 404 Not Found"),
        (
            response("503 X", "no\r\n\x1b database\n"),
            "status 503 Service Unavailable",
        ),
        (response("599 X", &"ä".repeat(300)), "status 599"),
        (
            "HTTP/1.1 103 Early Hints\r\n\r\n".repeat(20_000),
            "the response is longer than 256 KiB",
        ),
    ] {
        let address = server(|socket| reply(socket, response)).await;
        assert_eq!(plain(format!("http://{address}")).await, expected);
    }
}

#[tokio::test]
async fn the_password_and_the_query_reach_the_server_but_not_the_reason() {
    let (sender, request) = oneshot::channel();
    let address = server(async |mut socket| sender.send(read_request(&mut socket).await)).await;
    let probe = Probe::new(&format!("http://me:p%40ss@{address}/health?token=1#top"));
    let reason = timeout(LIMIT, probe.expect("it is valid").run()).await;
    let closed = "the server closed the connection before it responded";
    assert_eq!(
        reason,
        Ok(Err(format!("http://{address}/health: {closed}")))
    );
    let request = request.await.expect("the server has read it");
    let start = format!("GET /health?token=1 HTTP/1.1\r\nHost: {address}\r\n");
    assert!(request.starts_with(&start), "{request}");
    assert!(request.contains("Authorization: Basic bWU6cEBzcw==\r\n"));
}

#[tokio::test]
async fn a_server_may_respond_before_the_request_but_must_finish_its_response() {
    let cut_off = "the server closed the connection in the middle of its response";
    for (response, expected) in [
        (OK, "passed"),
        ("HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nhalf", cut_off),
    ] {
        let address = server(async move |mut socket| {
            let _ = socket.write_all(response.as_bytes()).await;
            read_request(&mut socket).await
        });
        assert_eq!(plain(format!("http://{}", address.await)).await, expected);
    }
}

/// A server whose pages redirect to the rest of their path after `/to/`. `/up` passes only with the
/// test's headers.
async fn redirecting_server() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("it is bound");
    tokio::spawn(async move {
        while let Ok((mut socket, _)) = listener.accept().await {
            let request = read_request(&mut socket).await;
            let path = request.split(' ').nth(1).expect("a path");
            let sent = ["Host: api.test\r\n", "X-Token: t\r\n", "Authorization: "];
            let sent = sent.iter().filter(|it| request.contains(*it)).count();
            let head = match path.strip_prefix("/to/") {
                Some(location) => format!("301 X\r\nLocation: {location}"),
                None if path == "/loop" => "307 X\r\nlocation: loop".to_owned(),
                None if path == "/up" && sent == 3 => "200 X".to_owned(),
                None if path == "/anonymous" && sent == 0 => "200 X".to_owned(),
                None => "503 X".to_owned(),
            };
            let response = format!("HTTP/1.1 {head}\r\nContent-Length: 4\r\n\r\nsick");
            let _ = socket.write_all(response.as_bytes()).await;
        }
    });
    address
}

#[tokio::test]
async fn redirects_are_followed_and_only_the_checked_server_gets_the_headers() {
    let (own, other) = (redirecting_server().await, redirecting_server().await);
    let sick = "status 503 Service Unavailable";
    for (path, expected) in [
        ("/up".to_owned(), "passed".to_owned()),
        ("/to//to/../up".to_owned(), "passed".to_owned()),
        ("/to/http://API.test/up".to_owned(), "passed".to_owned()),
        (format!("/to/http://{own}/up"), "passed".to_owned()),
        (format!("/to/http://{other}/anonymous"), "passed".to_owned()),
        (
            format!("/to/http://api.test:{}/anonymous", other.port()),
            "passed".to_owned(),
        ),
        (
            "/to//down?secret".to_owned(),
            format!("redirected to http://api.test/down: {sick}"),
        ),
        (
            format!("/to/http://{other}/up"),
            format!("redirected to http://{other}/up: {sick}"),
        ),
        ("/loop".to_owned(), "more than 10 redirects".to_owned()),
        (
            format!("/to/tcp://{own}"),
            "redirected to something that is no HTTP URL".to_owned(),
        ),
    ] {
        let probe = Probe::new(&format!("http://me:secret@{own}{path}"))
            .and_then(|probe| probe.with_header("Host", "api.test"))
            .and_then(|probe| probe.with_header("X-Token", " t"))
            .expect("it is valid");
        let reason = timeout(LIMIT, probe.run())
            .await
            .expect("the probe ends")
            .err();
        let reason = reason.as_deref().and_then(|it| it.split_once(": "));
        assert_eq!(reason.map_or("passed", |it| it.1), expected, "{path}");
    }
}

#[test]
fn a_header_that_cannot_be_sent_is_refused_without_its_value() {
    for (url, name, value, cause) in [
        ("tcp://a:1", "A", "secret", "sends no headers"),
        ("http://a", "Bearer secret", "", "the name"),
        ("http://a", "A", "secret\r\nB: c", "header A has a value"),
        (
            "grpc://a:1",
            "host",
            "http://secret/",
            "header host has a value",
        ),
    ] {
        let probe = Probe::new(url).expect(url).with_header(name, value);
        let error = probe.expect_err(name).to_string();
        assert!(
            error.contains(cause) && !error.contains("secret"),
            "{error}"
        );
    }
}

#[tokio::test]
async fn headers_of_a_grpc_probe_are_its_authority_and_metadata() {
    let (sender, seen) = oneshot::channel();
    let address = server(async |socket| {
        let mut connection = h2::server::handshake(socket).await.expect("HTTP/2");
        let call = connection.accept().await.expect("a call").expect("valid");
        sender.send(call.0.into_parts().0).is_ok()
    });
    let probe = Probe::new(&format!("grpc://{}", address.await))
        .and_then(|probe| probe.with_header("Host", "api.test"))
        .and_then(|probe| probe.with_header("X-Token", "t"));
    let _ = timeout(LIMIT, probe.expect("it is valid").run()).await;
    let head = seen.await.expect("the server has read it");
    assert_eq!(head.uri.host(), Some("api.test"));
    assert_eq!(head.headers["x-token"], "t");
}

#[tokio::test]
async fn only_a_serving_grpc_service_passes() {
    let not_grpc = "the response is not valid gRPC; the port may need another scheme";
    for (service, expected) in [
        ("", "passed"),
        ("/shop.Cart", "passed"),
        ("/stopping", "status NOT_SERVING"),
        ("/unset", "status UNKNOWN"),
        ("/5", "the server does not know this service"),
        ("/12", "the server lacks gRPC's health service"),
        ("/14", "gRPC error Unavailable"),
        ("/empty", not_grpc),
        ("/long", not_grpc),
    ] {
        let address = server(health_service).await;
        assert_eq!(plain(format!("grpc://{address}{service}")).await, expected);
    }
}

#[tokio::test]
async fn a_server_of_another_protocol_fails() {
    let (_, file) = certified("h2");
    for (scheme, response, cause) in [
        ("http", "SSH-2.0-OpenSSH\r\n", "not valid HTTP/1"),
        ("grpc", OK, "not valid gRPC"),
        ("https", OK, "plain text"),
    ] {
        let address = server(move |socket| reply(socket, response.to_owned())).await;
        let url = format!("{scheme}://{address}");
        let reason = match scheme {
            "https" => outcome(&url, &trusting(&file)).await,
            _ => plain(url).await,
        };
        assert!(reason.contains(cause), "{scheme}: {reason}");
    }
}

#[tokio::test]
async fn tls_passes_only_with_the_right_authority_and_name() {
    for (scheme, protocol) in [("https", "http/1.1"), ("grpcs", "h2")] {
        let (acceptor, own) = certified(protocol);
        let (_, other) = certified(protocol);
        let renamed = Tls {
            server_name: Some("api.test".to_owned()),
            ..trusting(&own)
        };
        let unverified = Tls {
            dangerously_skip_verify: true,
            ..Tls::default()
        };
        for (tls, expected) in [
            (trusting(&own), "passed"),
            (unverified, "passed"),
            (trusting(&other), "the TLS handshake failed: "),
            (renamed, "is not valid for name \"api.test\""),
        ] {
            let acceptor = acceptor.clone();
            let address = server(async move |socket| match acceptor.accept(socket).await {
                Ok(socket) if scheme == "https" => reply(socket, OK.to_owned()).await,
                Ok(socket) => drop(health_service(socket).await),
                Err(_) => {}
            });
            let outcome = outcome(&format!("{scheme}://{}", address.await), &tls).await;
            assert!(outcome.contains(expected), "{scheme}: {outcome}");
        }
    }
}

#[tokio::test]
async fn an_https_server_may_speak_only_http2() {
    for (status, body, expected) in [
        (200, "x".repeat(100_000), "passed"),
        (
            503,
            "no database".to_owned(),
            "status 503 Service Unavailable",
        ),
    ] {
        let (acceptor, own) = certified("h2");
        let address = server(async move |socket| {
            let socket = acceptor.accept(socket).await.expect("TLS");
            let mut connection = h2::server::handshake(socket).await?;
            while let Some(call) = connection.accept().await {
                let (request, mut respond) = call?;
                assert_eq!(
                    (request.method().as_str(), request.uri().path()),
                    ("GET", "/up")
                );
                let head = Response::builder()
                    .status(status)
                    .header("content-length", body.len());
                let mut stream = respond.send_response(head.body(()).expect("valid"), false)?;
                stream.send_data(Bytes::from(body.clone()), true)?;
            }
            Ok::<_, h2::Error>(())
        });
        let url = format!("https://{}/up", address.await);
        assert_eq!(outcome(&url, &trusting(&own)).await, expected);
    }
}

#[tokio::test]
async fn a_cancelled_probe_closes_its_connection() {
    for scheme in ["http", "grpc"] {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("it is bound");
        let probe = Probe::new(&format!("{scheme}://{address}")).expect("it is valid");
        let asked = async {
            let (mut socket, _) = listener.accept().await.expect("a connection");
            socket.read_u8().await.expect("a request");
            socket
        };
        let mut socket = tokio::select! {
            socket = asked => socket,
            outcome = probe.run() => panic!("a silent server has answered: {outcome:?}"),
        };
        let closed = timeout(LIMIT, socket.read_to_end(&mut Vec::new())).await;
        assert!(closed.is_ok(), "{scheme}");
    }
}
