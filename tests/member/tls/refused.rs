//! Invalid TLS flags are refused with etcd's exit code and message.

use futures::future::join_all;
use keystead_tests::{Server, kinds};

use super::Secured;

#[tokio::test]
async fn invalid_tls_flags_are_refused_with_the_errors_of_etcd() {
    let secured = Secured::new();
    let other = secured.authority.issue("other");
    let (cert, key) = (&secured.server.certificate, &secured.server.key);
    let pair = format!("--cert-file={cert} --key-file={key}");
    let cases = [
        (
            String::new(),
            "TLS key/cert (--cert-file, --key-file) must be provided for client url https://",
        ),
        (
            format!("--cert-file={cert}"),
            "KeyFile and CertFile must both be present[key: , cert: ",
        ),
        (
            format!("{pair} --client-cert-file={cert}"),
            "ClientKeyFile and ClientCertFile must both be present or both absent",
        ),
        (
            format!("--cert-file={cert} --key-file={}", other.key),
            "tls: private key does not match public key",
        ),
        (
            format!("--cert-file=none.crt --key-file={key}"),
            "open none.crt: ",
        ),
        (
            format!("{pair} --trusted-ca-file=none.crt"),
            "open none.crt: ",
        ),
        (
            format!("{pair} --tls-min-version=TLS1.1"),
            "unexpected TLS version \"TLS1.1\" (must be one of: TLS1.2, TLS1.3)",
        ),
        (
            format!("{pair} --tls-min-version=TLS1.3 --tls-max-version=TLS1.2"),
            "min version (TLS1.3) is greater than max version (TLS1.2)",
        ),
        (
            format!("{pair} --tls-min-version=TLS1.3 --cipher-suites=TLS_AES_128_GCM_SHA256"),
            "cipher suites cannot be configured when only TLS1.3 is enabled",
        ),
        (
            format!("{pair} --cipher-suites=nope"),
            "unexpected TLS cipher suite \"nope\"",
        ),
        (
            format!("{pair} --cipher-suites=TLS_RSA_WITH_AES_128_CBC_SHA"),
            "http2: TLSConfig.CipherSuites is missing an HTTP/2-required AES_128_GCM_SHA256 cipher",
        ),
        (
            "--auto-tls --self-signed-cert-validity=0".to_owned(),
            "selfSignedCertValidity is invalid,it should be greater than 0",
        ),
        (
            format!("{pair} --listen-peer-urls=https://127.0.0.1:0"),
            "KeyFile and CertFile are not presented",
        ),
    ];
    for kind in kinds() {
        let refused = cases.iter().map(async |(flags, sentence)| {
            let flags: Vec<_> = flags.split_whitespace().collect();
            let Some(mut server) = Server::prepare(kind, &flags, &[]) else {
                return;
            };
            server.listen_encrypted();
            server.launch();
            let ended = server
                .response_or_end()
                .await
                .expect_err("the flags are refused");
            // Quotes are escaped in the log.
            let log = server.log().replace("\\\"", "\"");
            assert_eq!(ended.code(), Some(1), "{kind:?} {flags:?}: {log}");
            assert!(log.contains(sentence), "{kind:?} {flags:?}: {log}");
        });
        join_all(refused).await;
    }
}
