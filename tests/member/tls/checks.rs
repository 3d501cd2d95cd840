//! The TLS options of `keystead register --check`. The checked server is the member itself, which
//! requires a certificate.

use std::process::Stdio;

use keystead_tests::{Issued, keystead, kinds};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;
use tokio::time::timeout;

use super::{Secured, TIMEOUT, start};

#[tokio::test]
async fn a_check_has_its_own_authority_name_and_certificate() {
    let secured = Secured::new();
    let (ca, client) = (&secured.authority.ca, secured.authority.issue("client"));
    let Issued { certificate, key } = &client;
    let trust = ["--check-cacert", ca.as_str()];
    let identity = [
        "--check-cert",
        certificate.as_str(),
        "--check-key",
        key.as_str(),
    ];
    let both = [&trust[..], &identity].concat();
    let renamed = [&both[..], &["--check-server-name", "api.test"]].concat();
    let unverified = [&identity[..], &["--check-skip-tls-verify"]].concat();
    for kind in kinds() {
        let flags = secured.flags_with_client_auth();
        let Some(server) = start(kind, &flags, ca, Some(&client)).await else {
            continue;
        };
        let member = format!("https://{}", server.address());
        let (https, grpcs) = (
            format!("{member}/version"),
            member.replace("https", "grpcs"),
        );
        for (url, options, expected) in [
            (&https, &both[..], "registered"),
            (&grpcs, &both, "registered"),
            (&grpcs, &unverified, "registered"),
            (&https, &identity, "unknown authority"),
            (&https, &renamed, "not valid for name"),
            (&grpcs, &trust, "is failing"),
        ] {
            let mut register = Command::new(keystead());
            register
                .args([
                    "--endpoints",
                    &member,
                    "--command-timeout=60s",
                    "--dial-timeout=60s",
                ])
                .args(["--cacert", ca, "--cert", certificate, "--key", key])
                .args([
                    "register",
                    "api",
                    "a:1",
                    "--ttl=10m",
                    "--check-timeout=60s",
                    "--check",
                    url,
                ])
                .args(options)
                .stderr(Stdio::piped())
                .kill_on_drop(true);
            let mut running = register.spawn().expect("it starts");
            let mut lines = BufReader::new(running.stderr.take().expect("it is piped")).lines();
            let line = timeout(TIMEOUT * 3, lines.next_line())
                .await
                .expect("in time");
            let line = line.expect("it is text").expect("a line");
            assert!(
                line.contains(expected),
                "{kind:?}, {url} {options:?}: {line}"
            );
        }
    }
}
