//! Running clients follow their profile through rotations, but not into an unrelated cluster.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::time::Duration;

use keystead_client::{Client, ClientBuilder, KeyRange, Kind, LockGuard, Notice, Watch, Watcher};
use keystead_tests::{Deployment, Process, eventually, keystead};
use tokio::time::timeout;

const LIMIT: Duration = Duration::from_secs(60);
/// For a call that is expected to fail at its deadline.
const BRIEF: Duration = Duration::from_millis(300);

fn following(profile: impl AsRef<Path>) -> Client {
    let client = ClientBuilder::from_profile(profile).and_then(ClientBuilder::lazy);
    client.expect("a profile").with_deadline(LIMIT)
}

async fn until_unready(client: &Client, cause: &str) {
    let fails = async || client.ready_within(BRIEF).await.err()?.message.find(cause);
    eventually(cause, fails).await;
}

/// Holds a lock, and watches the key that it writes.
struct Application {
    key: String,
    guard: LockGuard,
    watcher: Watcher,
}

impl Application {
    async fn start(client: &Client, name: &str) -> Application {
        let key = format!("app/{name}");
        let guard = client
            .lock(format!("app/locks/{name}"))
            .lock()
            .await
            .expect("it is free");
        let watcher = client
            .watch(Watch::new(KeyRange::key(key.clone())))
            .await
            .expect("it may read");
        Application {
            key,
            guard,
            watcher,
        }
    }

    async fn check(&self, step: &'static str) {
        self.guard.put(self.key.clone(), step).await.expect(step);
        let notice = timeout(LIMIT, self.watcher.next()).await.expect(step);
        let is_the_write = matches!(&notice, Ok(Some(Notice::Events { events, .. })) if events[0].kv.value == step);
        assert!(is_the_write, "{step}: {notice:?}");
    }

    /// A watch stream ends with the password of its token, and the client opens another.
    async fn resumes(&self) {
        let next = async || timeout(LIMIT, self.watcher.next()).await.expect("a notice");
        let notices = (next().await, next().await);
        let has_resumed = matches!(
            notices,
            (
                Ok(Some(Notice::Disconnected { .. })),
                Ok(Some(Notice::Resumed { .. }))
            )
        );
        assert!(has_resumed, "{notices:?}");
    }
}

#[tokio::test]
async fn a_password_a_certificate_and_the_cas_rotate_under_holders_and_watchers() {
    const WARNING: &str = "The client certificate of";
    let site = Deployment::reference(3).await;
    site.run("cert user cluster web --prefix app/ --gateway");
    site.run("cert user cluster agent --role root");
    // Certificates begin five minutes in the past, so these are in the last third of their lives.
    site.run("cert renew cluster app agent --validity 149s");
    let mut agent = Process::start(
        keystead(),
        &[
            &format!("--profile={}", site.path("agent").display()),
            &format!("--endpoints={}", site.host(2)),
            "backup",
            "run",
            &site.path("../backup").to_string_lossy(),
        ],
    );
    let clients = [site.client("app", 1), following(site.path("web"))];
    let with_certificate = Application::start(&clients[0], "app").await;
    let with_password = Application::start(&clients[1], "web").await;
    let check = async |step| {
        with_certificate.check(step).await;
        with_password.check(step).await;
    };
    eventually("a backup", async || {
        site.try_run("backup verify backup").ok()
    })
    .await;
    site.until_printed("status", WARNING).await;

    site.run("cert renew cluster app agent --validity 8760h");
    let is_healthy = async || {
        site.try_run("status")
            .ok()
            .filter(|it| !it.contains(WARNING))
    };
    eventually("the old connections to close", is_healthy).await;
    check("certificate").await;

    let old = fs::read_to_string(site.path("web/password")).expect("it has one");
    fs::write(site.path("web/password"), "new").expect("written");
    // Setting the old password again ends the tokens, as their expiry would between the two steps.
    for password in [old.trim(), "new"] {
        site.client("admin", 1)
            .change_password("web", password)
            .await
            .expect("it exists");
        with_password.resumes().await;
        check("password").await;
    }

    for step in ["prepare", "switch", "finish"] {
        site.run(&format!("cert rotate-ca cluster {step}"));
        check(step).await;
    }
    // These have new connections, with the settings from before the rotations.
    for client in &clients {
        let again = client
            .at(format!("https://{}", site.host(3)))
            .expect("a URL");
        again.ready_within(LIMIT).await.expect("it has followed");
    }
    eventually("a healthy status", is_healthy).await;
    assert_eq!(agent.status(), None, "{}", agent.log());
}

#[tokio::test]
async fn a_running_client_enters_another_cluster_only_if_its_profile_trusts_both() {
    let (mut test, production) = (
        Deployment::reference(1).await,
        Deployment::reference(1).await,
    );
    // Only this level logs a handshake that the client gives up.
    test.configure(1, "log-level: debug");
    test.kill(1);
    test.start(1);
    test.run("cert renew cluster app --validity 149s");
    let link = test.path("../current");
    symlink(test.path("app"), &link).expect("a link");
    let client = following(&link);
    client.ready_within(LIMIT).await.expect("it runs");

    fs::remove_file(&link).expect("a link");
    symlink(production.path("app"), &link).expect("a link");
    test.member(1).logs("rejected connection").await;
    client
        .ready_within(LIMIT)
        .await
        .expect("a failed trial of the new certificate costs no connection");
    test.kill(1);
    until_unready(&client, "unrelated cluster").await;

    let both = [&test, &production].map(|it| fs::read(it.path("app/ca.crt")).expect("a CA"));
    fs::write(link.join("ca.crt"), both.concat()).expect("written");
    client.ready_within(LIMIT).await.expect("it has followed");
}

#[tokio::test]
async fn a_restricted_user_is_ready_without_a_warning_until_it_is_deleted() {
    let site = Deployment::reference(1).await;
    let client = following(site.path("app"));
    client
        .ready_within(LIMIT)
        .await
        .expect("it needs no permission");
    assert!(!site.log(1).contains("LeaseTimeToLive"), "{}", site.log(1));

    site.run("user delete app");
    until_unready(&client, "revoked").await;
    let job = client.with_deadline(BRIEF).job("app/report", 60 * LIMIT);
    let started = timeout(LIMIT, job.start())
        .await
        .expect("a job does not wait for a certificate");
    assert_eq!(started.err().map(|it| it.kind), Some(Kind::Unavailable));

    // Without its revocation the certificate connects, as one of another CA would.
    site.run("role delete keystead-revocations");
    until_unready(&client, "user name not found").await;
}
