//! Buckets behind slow, silent and untrusted links, and buckets that are locked, full or
//! throttling.

use std::time::Duration;

use keystead_proto::etcdserverpb::PutRequest;
use keystead_tests::{Authority, Random, Server, Unary, eventually, free_address};
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::{ServerConfig, crypto};

use super::bucket::{Bucket, CHUNK_BYTES};
use super::{Destination, assert_says, errors, write};
use crate::conformance::requests::put;

const SILENCE: &str = "AWS_TIMEOUT=3s";

#[tokio::test]
async fn a_transfer_may_outlast_the_idle_timeout() {
    let (bucket, source) = (Bucket::start(None), Server::keystead().await);
    // Random bytes stay as large when they are compressed. The link needs 5 s for them.
    let mut random = Random::new(1);
    for _ in 0..7 {
        let value = (0..1 << 17).flat_map(|_| random.bits().to_le_bytes());
        let large = PutRequest {
            value: value.collect(),
            ..put("large", "")
        };
        large.send(source.channel()).await.expect("a put");
    }
    bucket.state().pause = Duration::from_secs(5) / ((7 << 20) / CHUNK_BYTES) as u32;
    let mut destination = bucket.destination();
    destination.environment.push(SILENCE.to_owned());
    destination.recording(&source, &[]).await.stop().await;
    assert_says(
        &destination.restore_file(&[]).expect("restored"),
        "Saved 1 keys",
    );
}

#[tokio::test]
async fn a_request_without_a_response_is_repeated_even_in_a_locked_bucket() {
    let (bucket, source) = (Bucket::start(None), Server::keystead().await);
    let mut destination = bucket.destination();
    destination.environment.push(SILENCE.to_owned());
    bucket.state().is_locked = true;
    let recorder = destination.recording(&source, &[]).await;
    recorder.stores(&source, "a").await;
    recorder.stop().await;

    // The write is carried out, so the bucket refuses its repetition.
    let recorder = destination
        .recording(&source, &["--snapshot-interval=500ms"])
        .await;
    recorder.stores(&source, "b").await;
    bucket.state().stalls = Some("PUT");
    let has_stalled = async || bucket.state().stalls.is_none().then_some(());
    eventually("a stalled write", has_stalled).await;
    let stored = || recorder.process.log().matches("stored a snapshot").count();
    let before = stored();
    eventually("its snapshot", async || (stored() > before).then_some(())).await;
    assert_eq!(recorder.metric("errors_total{side=\"storage\"}").await, 0.0);
    recorder.stop().await;

    bucket.state().stalls = Some("GET");
    assert_says(
        &destination.restore_file(&[]).expect("restored"),
        "Saved 2 keys",
    );
    assert_eq!(bucket.state().stalls, None);
    destination.verify();
}

#[tokio::test]
async fn a_restore_outlasts_throttling_or_reports_it() {
    let (bucket, source) = (Bucket::start(None), Server::keystead().await);
    let mut destination = bucket.destination();
    destination.recording(&source, &[]).await.stop().await;
    // Any other failure ends a request after this many attempts.
    bucket.state().throttles = (4, "_parts1.1");
    destination.restore_file(&[]).expect("restored");
    assert_eq!(bucket.state().throttles.0, 0);

    destination.environment.push("AWS_TIMEOUT=500ms".to_owned());
    for target in ["list-type", "_parts1.1"] {
        bucket.state().throttles = (usize::MAX, target);
        let refused = destination.restore_file(&[]).expect_err(target);
        assert_says(&refused, "Error: the storage is throttling requests");
    }
}

#[tokio::test]
async fn the_retention_frees_a_full_storage() {
    let (bucket, source) = (Bucket::start(None), Server::keystead().await);
    let destination = bucket.destination();
    let recorder = destination
        .recording(&source, &["--snapshot-interval=200ms"])
        .await;
    let has_several =
        async || (recorder.process.log().matches("stored a snapshot").count() > 2).then_some(());
    eventually("several snapshots", has_several).await;
    drop(recorder);
    bucket.state().is_full = true;
    write(&source, "a").await;
    let recorder = destination.recording(&source, &["--retention=1s"]).await;
    recorder.stores(&source, "b").await;
    let is_marked = async || {
        bucket
            .state()
            .objects
            .keys()
            .any(|it| it.ends_with(".oldest"))
            .then_some(())
    };
    eventually("the marker", is_marked).await;
    recorder.stop().await;
    assert_says(
        &destination.restore_file(&[]).expect("restored"),
        "Saved 2 keys",
    );
}

#[test]
fn an_error_reports_its_cause_and_only_tls_needs_ca_certificates() {
    let dir = tempfile::tempdir().expect("a directory");
    let (authority, other) = (
        Authority::new(dir.path(), "ca"),
        Authority::new(dir.path(), "other"),
    );
    let issued = authority.issue("bucket");
    let certificate = CertificateDer::from_pem_file(&issued.certificate).expect("a certificate");
    let key = PrivateKeyDer::from_pem_file(&issued.key).expect("a key");
    let config = ServerConfig::builder_with_provider(crypto::aws_lc_rs::default_provider().into());
    let config = config
        .with_safe_default_protocol_versions()
        .expect("versions");
    let config = config
        .with_no_client_auth()
        .with_single_cert(vec![certificate], key);
    let tls = format!("https://{}", Bucket::start(config.ok()).address);
    let plain = format!("http://{}", Bucket::start(None).address);
    let closed = format!("http://{}", free_address());
    for (endpoint, bundle, expected) in [
        (&closed, "", "Connection refused"),
        (&plain, "", "has no backup"),
        (&tls, "", "cannot verify server certificates"),
        (&tls, other.ca.as_str(), "invalid peer certificate"),
        (&tls, authority.ca.as_str(), "has no backup"),
        (&tls, issued.key.as_str(), "AWS_CA_BUNDLE cannot be used"),
    ] {
        let mut destination = Destination::in_s3("bucket", endpoint, "secret");
        // The system has no authorities.
        destination.environment.extend([
            "SSL_CERT_FILE=/dev/null".to_owned(),
            format!("SSL_CERT_DIR={}", destination.dir.path().display()),
            format!("AWS_CA_BUNDLE={bundle}"),
        ]);
        assert_says(&errors(&destination.run("list", &[])), expected);
    }
}
