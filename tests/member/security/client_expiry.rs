//! The expiry of a client's certificate is announced in time.

use keystead_tests::{Deployment, Process, eventually, keystead, oracle};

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

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_renewal_of_a_go_client_ends_the_warning_and_not_its_watch() {
    let Some(etcdctl) = oracle("etcdctl") else {
        return;
    };
    let site = Deployment::reference(1).await;
    site.run("cert renew cluster app --validity 60s");
    let file = |flag, name| format!("--{flag}={}", site.path("app").join(name).display());
    let watcher = Process::start(
        etcdctl,
        &[
            &format!("--endpoints=https://{}", site.host(1)),
            &file("cacert", "ca.crt"),
            &file("cert", "client.crt"),
            &file("key", "client.key"),
            "watch",
            "app/key",
        ],
    );
    site.until_printed("status", WARNING).await;

    site.run("cert renew cluster app --validity 8760h");
    let is_healthy = async || {
        tokio::time::sleep(std::time::Duration::from_secs(1)).await;
        site.try_run("status")
            .ok()
            .filter(|it| !it.contains(WARNING))
    };
    eventually("a new handshake", is_healthy).await;
    site.run("put app/key renewed");
    watcher.logs("renewed").await;
}
