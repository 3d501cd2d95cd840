//! Users that are identified by their client certificate.

use keystead_tests::{Issued, both_kinds};

use super::{Secured, etcdctl, start};

#[tokio::test]
async fn a_call_without_a_token_runs_as_the_user_in_the_common_name() {
    let secured = Secured::new();
    let issue = |name| secured.authority.issue(name);
    let (root, worker) = (issue("root"), issue("worker"));
    let (unknown, unnamed) = (issue("unknown"), issue(""));
    let mut transcripts = Vec::new();
    for kind in both_kinds() {
        let ca = &secured.authority.ca;
        let Some(server) = start(kind, &secured.flags_with_client_auth(), ca, Some(&root)).await
        else {
            continue;
        };
        let run = async |Issued { certificate, key }: &Issued, words: &str| {
            let certificates = ["--cacert", ca, "--cert", certificate, "--key", key];
            let words: Vec<_> = words.split(' ').collect();
            let response = etcdctl(&server, &certificates, &words).await;
            format!("{words:?}: {response:?}")
        };
        let mut transcript = Vec::new();
        for words in [
            "user add root --no-password",
            "user add worker --no-password",
            "user add other:secret",
            "role add app",
            "role grant-permission app readwrite app/ --prefix",
            "user grant-role root root",
            "user grant-role worker app",
            "auth enable",
            "put other 1",
            "user list",
        ] {
            transcript.push(run(&root, words).await);
        }
        for (user, name) in [
            (&worker, "worker"),
            (&unknown, "unknown"),
            (&unnamed, "unnamed"),
        ] {
            for words in [
                "put app/a 1",
                "get app/a",
                "put other 2",
                "user list",
                "member list -w fields",
            ] {
                let responded = run(user, words).await;
                // Ids differ between servers, so the output from there on is not compared.
                let responded = responded
                    .split("ClusterID")
                    .next()
                    .unwrap_or_default()
                    .to_owned();
                transcript.push(format!("{name} {responded}"));
            }
        }
        // A token takes precedence over the certificate.
        transcript.push(run(&root, "put app/a 3 --user=other:secret").await);
        transcripts.push(transcript);
    }
    let keystead = transcripts.pop().expect("only etcd may be missing");
    assert!(
        keystead[7].contains("Authentication Enabled"),
        "{}",
        keystead[7]
    );
    assert!(
        keystead[10].contains("OK"),
        "worker may write: {}",
        keystead[10]
    );
    for etcd in transcripts {
        assert_eq!(keystead, etcd);
    }
}
