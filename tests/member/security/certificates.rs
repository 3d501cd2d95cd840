//! The life cycle of certificates: new keys, revocation, a lost administrator and the rotation of
//! the CAs.

use std::fs;
use std::time::Duration;

use keystead_client::{Client, Error, Kind};
use keystead_tests::{Deployment, eventually};
use tokio::task::JoinSet;

use super::caller::Caller;

const LIMIT: Duration = Duration::from_secs(60);

/// Copies a profile to where no command changes it. Returns the copy's name in `cluster/`.
fn leak(site: &Deployment, name: &str) -> String {
    let copy = format!("../leaked-{name}");
    fs::create_dir(site.path(&copy)).expect("a new directory");
    for entry in fs::read_dir(site.path(name)).expect(name).flatten() {
        fs::copy(entry.path(), site.path(&copy).join(entry.file_name())).expect("a copy");
    }
    copy
}

/// Waits until a member rejects a profile's certificate, for a reason with these words.
async fn until_rejected(site: &Deployment, profile: &str, number: usize, reason: &str) {
    let rejected = async || {
        // The client repeats a rejected handshake until its deadline, and then reports the cause.
        let client = site
            .client(profile, number)
            .with_deadline(Duration::from_millis(300));
        let refusal = client.status().await.err()?;
        refusal.message.contains(reason).then_some(())
    };
    eventually(&format!("m{number} to reject {profile}"), rejected).await;
}

#[tokio::test]
async fn a_revocation_closes_connections_on_all_members_and_survives_a_restart() {
    let mut site = Deployment::running(3).await;
    site.run("cert user cluster worker --prefix app/");
    let leaked = leak(&site, "worker");
    let mut open = Vec::new();
    for number in 1..=3 {
        open.push(Caller::connect(&site.path(&leaked), &site.host(number), LIMIT).await);
    }
    site.run("cert renew cluster worker --new-keys");
    for caller in &open {
        caller
            .get("/version")
            .await
            .expect("the old key is still valid");
    }
    site.run("cert revoke cluster worker --superseded");
    for (number, caller) in (1..).zip(&open) {
        eventually("the connection to close", async || {
            caller.get("/version").await.err()
        })
        .await;
        until_rejected(&site, &leaked, number, "revoked").await;
        site.until_served("worker", number).await;
    }

    site.run("cert revoke cluster worker");
    site.run("cert renew cluster worker");
    (1..=3).for_each(|number| site.kill(number));
    (1..=3).for_each(|number| site.start(number));
    for number in 1..=3 {
        until_rejected(&site, "worker", number, "revoked").await;
    }
    site.run("cert renew cluster worker --new-keys");
    site.until_served("worker", 1).await;

    let refusal = site
        .try_run("cert revoke cluster m2 m3")
        .expect_err("m1 is no quorum");
    assert!(refusal.contains("--force"), "{refusal}");

    // A revoked member is cut off, and returns with new keys.
    site.until_served("worker", 2).await;
    site.run("cert revoke cluster m3");
    let refusal = site
        .try_run("cert revoke cluster m2 --command-timeout=4s")
        .expect_err("m3 only responds");
    assert!(refusal.contains("do not form a quorum"), "{refusal}");
    for dir in ["cluster", "cluster/m3"] {
        let listed = site.run(&format!("cert list {dir}"));
        let revoked = Vec::from_iter(listed.lines().filter(|it| it.ends_with(", revoked")));
        assert!(
            matches!(revoked[..], [it] if it.starts_with("cluster/m3/peer.crt")),
            "{listed}"
        );
    }
    let is_refused = async || {
        site.log(3)
            .contains("the certificate of the member m3 is revoked")
            .then_some(())
    };
    eventually("the others to refuse m3", is_refused).await;
    site.until_printed("status", "The certificate of m3 is revoked")
        .await;
    site.run("cert renew cluster m3 --new-keys");
    site.until_served("worker", 3).await;
}

#[tokio::test]
async fn status_reports_a_certificate_that_was_copied_without_its_key() {
    let site = Deployment::running(1).await;
    let key = site.path("m1/peer.key");
    let old = fs::read(&key).expect("a key");
    site.run("cert renew cluster m1 --new-keys");
    let new = fs::read(&key).expect("a key");
    fs::write(&key, old).expect("written");
    site.until_printed("status", "m1 cannot reload its certificate files")
        .await;
    fs::write(&key, new).expect("written");
    eventually("a healthy status", async || site.try_run("status").ok()).await;
}

#[tokio::test]
async fn a_name_that_is_used_again_shares_nothing_with_its_earlier_user() {
    let site = Deployment::running(1).await;
    site.run("cert user cluster worker --prefix billing/");
    let leaked = leak(&site, "worker");
    site.run("user delete worker");
    site.run("user add worker --no-password");
    until_rejected(&site, &leaked, 1, "revoked").await;

    // As after a deletion by an early build of 0.1.0.
    site.run("user delete worker");
    site.run("role delete keystead-revocations");
    fs::remove_dir_all(site.path("worker")).expect("removed");
    site.run("user grant-role root user-worker");
    let refusal = site.try_run("cert user cluster worker --prefix app/");
    assert!(
        refusal
            .expect_err("the role is in use")
            .contains("left from an earlier user")
    );
    site.run("user revoke-role root user-worker");
    site.run("cert user cluster worker --prefix app/");
    until_rejected(&site, &leaked, 1, "revoked").await;
    site.until_served("worker", 1).await;
    let inherited = site.client("worker", 1).get("billing/key").await;
    assert_eq!(inherited.expect_err("denied").kind, Kind::PermissionDenied);

    // As after the restore of an older snapshot.
    site.run("role delete keystead-revocations");
    site.until_served(&leaked, 1).await;
    site.run("cert revoke cluster");
    until_rejected(&site, &leaked, 1, "revoked").await;
}

async fn call_until_failure(client: Client, key: String) -> Error {
    loop {
        let written = client.put(key.clone(), "").await;
        if let Err(error) = written.and(client.get(key.clone()).await) {
            return error;
        }
    }
}

/// Each change of users or roles refuses the calls that are in flight.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn creating_users_fails_no_call_of_another_user() {
    let site = Deployment::running(1).await;
    site.run("cert user cluster app --prefix app/");
    site.until_served("app", 1).await;
    let client = site.client("app", 1).with_deadline(LIMIT);
    let writers = (0..4).map(|number| call_until_failure(client.clone(), format!("app/{number}")));
    let mut writers = JoinSet::from_iter(writers);

    for name in ["billing", "mail", "search"] {
        site.run(&format!("cert user cluster {name} --prefix {name}/"));
    }
    let failed = writers.try_join_next();
    assert!(failed.is_none(), "{failed:?}");
}

#[tokio::test]
async fn a_user_who_deletes_itself_is_deleted_although_that_closes_its_connection() {
    let site = Deployment::running(1).await;
    site.run("cert user cluster ops --role root");
    site.client("ops", 1).delete_user("ops").await.ok();
    let is_deleted = async || (!site.run("user list").contains("ops")).then_some(());
    eventually("the deletion", is_deleted).await;
}

#[tokio::test]
async fn a_removal_revokes_the_member_and_a_refused_one_does_not() {
    let mut site = Deployment::running(1).await;
    let members = async |site: &Deployment| {
        site.client("admin", 1)
            .members()
            .await
            .expect("a list")
            .members
    };
    let first = members(&site).await[0].id;
    site.try_run(&format!("member remove {first:x}"))
        .expect_err("it is the only member");
    assert!(!site.run("role get keystead-revocations").contains("m1"));

    site.run(&format!("cert member cluster {}", site.host(2)));
    site.start(2);
    site.until_served("admin", 2).await;
    let remove = format!("--endpoints {} member remove {first:x}", site.host(1));
    eventually("the removal", async || site.try_run(&remove).ok()).await;
    site.member(1).ended().await;
    site.kill(1);

    // Its certificate does not bring it back, not even as a new member.
    site.run(&format!(
        "member add m1 --learner --peer-urls {}",
        site.peer_url(1)
    ));
    fs::remove_dir_all(site.path("m1/data")).expect("removed");
    let (one, two) = (site.peer_url(1), site.peer_url(2));
    site.configure(
        1,
        &format!("initial-cluster: m1={one},m2={two}\ninitial-cluster-state: existing"),
    );
    let rejections = |site: &Deployment| {
        site.log(2)
            .matches("the certificate of the member m1 is revoked")
            .count()
    };
    let before = rejections(&site);
    site.start(1);
    eventually("m2 to reject m1", async || {
        (rejections(&site) > before).then_some(())
    })
    .await;
    site.kill(1);

    // As in etcd, a member that is added twice within a second gets the same id, which is refused.
    let replace = format!("cert member cluster m1={} --replace m1", site.host(1));
    eventually("the replacement", async || site.try_run(&replace).ok()).await;
    site.start(1);
    site.until_served("admin", 1).await;
}

#[tokio::test]
async fn a_lost_admin_profile_is_replaced_and_revoked() {
    let site = Deployment::running(1).await;
    let lost = leak(&site, "admin");
    for (words, reason) in [
        ("cert revoke cluster admin", "would lock you out"),
        ("cert revoke cluster root --superseded", "revoke admin"),
        ("cert revoke cluster nobody", "neither a member nor a user"),
    ] {
        assert!(site.try_run(words).expect_err(words).contains(reason));
    }
    fs::remove_dir_all(site.path("admin")).expect("removed");
    site.run("cert admin cluster");
    site.run("cert revoke cluster admin --superseded");
    until_rejected(&site, &lost, 1, "revoked").await;
    site.run("user list");

    // Certificates begin five minutes in the past, so this one is in the last third of its life.
    site.run("cert renew cluster admin --validity 149s");
    let verdict = site.try_run("status").expect_err("a warning");
    assert!(
        verdict.contains("The certificate root on this client expires in"),
        "{verdict}"
    );
}

#[tokio::test]
async fn each_step_of_a_ca_rotation_works_with_the_files_of_the_step_before() {
    let mut site = Deployment::running(2).await;
    site.run("cert user cluster gone --prefix app/");
    site.run("cert revoke cluster gone");
    let mut before = String::new();
    for step in ["prepare", "switch", "finish"] {
        fs::remove_dir_all(site.path("../leaked-admin")).ok();
        before = leak(&site, "admin");
        site.run(&format!("cert rotate-ca cluster {step}"));
        // The restart makes the members connect with the new files.
        site.kill(2);
        site.start(2);
        site.until_served(&before, 2).await;
        site.until_served("admin", 1).await;
        if step == "prepare" {
            fs::rename(site.path(&before), site.path("../first")).expect("moved");
        }
    }
    site.until_served(&before, 1).await;
    until_rejected(&site, "gone", 1, "revoked").await;
    fs::copy(site.path("admin/ca.crt"), site.path("../first/ca.crt")).expect("a copy");
    until_rejected(&site, "../first", 1, "authority").await;
}
