//! The expiry of a client's certificate is announced in time.

use keystead_tests::{Deployment, Process, eventually, keystead};

const WARNING: &str = "The client certificate of app expires in";

/// Certificates begin five minutes in the past, so this one is in the last third of its life.
const SHORTEN: &str = "cert renew cluster app --validity 149s";

#[tokio::test]
async fn status_reports_a_certificate_and_succeeds_until_it_is_renewed_or_revoked() {
    let site = Deployment::reference(1).await;
    let status_after = |renewal| {
        site.run(renewal);
        site.run("--profile cluster/app get app/key");
        site.run("status")
    };
    assert!(status_after(SHORTEN).contains(WARNING));
    assert!(!status_after("cert renew cluster app --validity 8760h").contains(WARNING));
    assert!(status_after(SHORTEN).contains(WARNING));
    site.run("user delete app");
    assert!(!site.run("status").contains(WARNING));
}

#[tokio::test]
async fn a_client_warns_of_its_own_certificate() {
    let site = Deployment::reference(1).await;
    site.run(SHORTEN);
    let profile = format!("--profile={}", site.directory().join("app").display());
    let client = Process::start(
        keystead(),
        &["register", "app/api", "127.0.0.1:80", &profile],
    );
    let warning = async || client.log().find("the certificate of app expires in");
    eventually("the client's warning", warning).await;
}
