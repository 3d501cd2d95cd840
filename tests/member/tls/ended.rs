//! What the commands say when a certificate has ended, so that they get no connection.

use std::time::{Duration, SystemTime};

use keystead_tests::{Issued, Kind, eventually, keystead};
use tokio::process::Command;

use super::{Secured, start};

const RENEW: &str = "keystead cert renew ";

#[tokio::test]
async fn commands_advise_a_renewal_when_their_certificate_or_that_of_the_member_has_ended() {
    let secured = Secured::new();
    let authority = &secured.authority;
    let yesterday = SystemTime::now() - Duration::from_secs(24 * 60 * 60);
    let ended = |name| authority.issue_with(name, |it| it.not_after = yesterday.into());
    let valid = authority.issue("valid");
    let flags = secured.flags_with_client_auth();
    let server = start(Kind::Keystead, &flags, &authority.ca, Some(&valid)).await;
    let server = server.expect("only etcd may be missing");
    let advises = async |identity: &Issued, words: &[&str], cause: &str| {
        let mut command = Command::new(keystead());
        command
            .arg(format!("--endpoints=https://{}", server.address()))
            .args(["--cacert", &authority.ca])
            .args(["--cert", &identity.certificate, "--key", &identity.key])
            .args(words);
        let output = command.kill_on_drop(true).output().await;
        let output = output.expect("the program can be started");
        let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        (!output.status.success() && said.contains(cause) && said.contains(RENEW)).then_some(())
    };
    let all_advise = async |identity: &Issued, cause: &str| {
        for words in [&["status"][..], &["get", "key"], &["top"]] {
            let what = format!("the advice of {words:?} for `{cause}`");
            eventually(&what, async || advises(identity, words, cause).await).await;
        }
    };
    all_advise(&ended("client"), "this side's certificate").await;
    ended("server");
    all_advise(&valid, "has expired on").await;
}
