//! Plain HTTP over TLS. Most clients offer HTTP/2 in the handshake and then use it for such
//! requests, too.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use http::Request;
use keystead_tests::{FrameClient, Issued, Kind, both_kinds, free_address, mask_json};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::crypto::aws_lc_rs;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

use super::{Secured, start};

async fn connect(address: SocketAddr, ca: &str, client: &Issued) -> TlsStream<TcpStream> {
    let certificate = |path: &str| CertificateDer::from_pem_file(path).expect("a certificate");
    let mut roots = RootCertStore::empty();
    roots.add(certificate(ca)).expect("an authority");
    let key = PrivateKeyDer::from_pem_file(&client.key).expect("a key");
    let mut config = ClientConfig::builder_with_provider(aws_lc_rs::default_provider().into())
        .with_safe_default_protocol_versions()
        .expect("the provider supports the default versions")
        .with_root_certificates(roots)
        .with_client_auth_cert(vec![certificate(&client.certificate)], key)
        .expect("the key fits the certificate");
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    let socket = TcpStream::connect(address).await.expect("a connection");
    let name = ServerName::try_from("localhost").expect("a name");
    let connector = TlsConnector::from(Arc::new(config));
    let stream = connector.connect(name, socket).await;
    stream.expect("the handshake succeeds")
}

/// Sends a request over HTTP/2. Returns the status, the content type and the body.
async fn ask(stream: TlsStream<TcpStream>, method: &str, path: &str, body: &'static str) -> String {
    let protocol = stream.get_ref().1.alpn_protocol().map(<[u8]>::to_vec);
    assert_eq!(protocol.as_deref(), Some(&b"h2"[..]));
    let (mut requests, connection) = h2::client::handshake(stream).await.expect("HTTP/2");
    tokio::spawn(connection);
    let request = Request::builder()
        .method(method)
        .uri(format!("https://localhost{path}"));
    // Without this header, etcd's gateway calls the services as the user in the server's own
    // certificate.
    let request = request.header("accept", "*/*");
    let request = request.body(()).expect("a valid request");
    let (response, mut sent) = requests.send_request(request, false).expect("sent");
    sent.send_data(Bytes::from_static(body.as_bytes()), true)
        .expect("sent");
    let (head, mut received) = response.await.expect("a response").into_parts();
    let mut text = Vec::new();
    while let Some(chunk) = received.data().await {
        let chunk = chunk.expect("the body is complete");
        let window = received.flow_control();
        window
            .release_capacity(chunk.len())
            .expect("it was received");
        text.extend(chunk);
    }
    let text = String::from_utf8(text).expect("text");
    let kind = head.headers.get("content-type");
    format!(
        "{method} {path}: {} {kind:?} {}",
        head.status,
        mask_json(&text)
    )
}

#[tokio::test]
async fn encrypted_ports_serve_http_requests_over_http2() {
    let secured = Secured::new();
    let ca = &secured.authority.ca;
    let (root, unnamed) = (secured.authority.issue("root"), secured.authority.issue(""));
    let mut transcripts = Vec::new();
    for kind in both_kinds() {
        let metrics = free_address();
        let metrics_url = format!("https://{metrics}");
        let mut flags = secured.flags_with_client_auth();
        flags.extend(["--listen-metrics-urls", &metrics_url]);
        let Some(server) = start(kind, &flags, ca, Some(&root)).await else {
            continue;
        };
        let range = r#"{"key":"YQ=="}"#;
        let requests = [
            ("GET", "/health", ""),
            ("HEAD", "/version", ""),
            ("GET", "/readyz", ""),
            ("GET", "/nothing", ""),
            ("POST", "/v3/kv/range", range),
        ];
        let mut transcript = Vec::new();
        for (method, path, body) in requests {
            let stream = connect(server.address(), ca, &root).await;
            transcript.push(ask(stream, method, path, body).await);
        }
        let scraped = ask(connect(metrics, ca, &root).await, "GET", "/metrics", "").await;
        assert!(scraped.contains("etcd_server_has_leader 1"), "{scraped}");

        // The gateway refuses users of certificates, because it would ignore who they are.
        let client = super::client(&server, ca, Some(&root));
        client
            .add_user_without_password("root")
            .await
            .expect("a user");
        client.add_role("root").await.expect("a role");
        client.grant_role("root", "root").await.expect("a grant");
        client.enable_auth().await.expect("root exists");
        for certificate in [&root, &unnamed] {
            for (method, path, body) in requests {
                let stream = connect(server.address(), ca, certificate).await;
                transcript.push(ask(stream, method, path, body).await);
            }
        }
        transcripts.push(transcript);
    }
    let keystead = transcripts.pop().expect("only etcd may be missing");
    assert!(keystead[0].contains("200"), "{}", keystead[0]);
    for etcd in transcripts {
        assert_eq!(keystead, etcd);
    }
}

#[tokio::test]
async fn encrypted_ports_serve_any_authority() {
    let secured = Secured::new();
    let (ca, root) = (&secured.authority.ca, secured.authority.issue("root"));
    let flags = secured.flags_with_client_auth();
    let server = start(Kind::Keystead, &flags, ca, Some(&root)).await;
    let server = server.expect("only etcd may be missing");
    for authority in ["127.0.0.1:1,127.0.0.1:2", "#initially=[127.0.0.1:1]"] {
        let stream = connect(server.address(), ca, &root).await;
        FrameClient::new(stream).assert_serves(authority).await;
    }
}
