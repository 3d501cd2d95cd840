//! Situations in which every request succeeds or fails for a plausible cause, and a verdict could
//! still be false.

use std::fs;
use std::process::Command;

use keystead_tests::{Deployment, Process, eventually, free_address, keystead, output_of};
use rustix::process::Signal;

#[track_caller]
fn assert_says(text: &str, expected: &str) {
    assert!(text.contains(expected), "{expected:?} is not in: {text}");
}

#[track_caller]
fn assert_fails(site: &Deployment, line: &str, expected: &str) {
    assert_says(&site.try_run(line).expect_err(line), expected);
}

/// Adds the standby `dr` with these members.
async fn add_standby(site: &mut Deployment, members: &[usize]) {
    let hosts = Vec::from_iter(members.iter().map(|it| format!("m{it}={}", site.host(*it))));
    site.run(&format!("cert standby cluster dr {}", hosts.join(" ")));
    members.iter().for_each(|number| site.start(*number));
    let status = "--profile cluster/dr status";
    site.until_printed(status, "OK: This standby").await;
}

#[tokio::test]
async fn members_that_refuse_the_certificate_do_not_count_as_unreachable() {
    let site = Deployment::running(3).await;
    // Only the first member learns of the new CAs.
    let mine = site.path("../mine");
    let mut cp = Command::new("cp");
    fs::create_dir(&mine).expect("created");
    cp.arg("-a")
        .args(["authority", "admin"].map(|it| site.path(it)));
    assert!(output_of(cp.arg(&mine)).status.success());
    for member in ["m1", "m2", "m3"] {
        fs::create_dir_all(mine.join("removed").join(member)).expect("created");
    }
    site.run("cert rotate-ca mine prepare");
    fs::copy(mine.join("admin/ca.crt"), site.path("m1/ca.crt")).expect("a copy");
    site.run("cert rotate-ca mine switch");

    let line = format!("--profile mine/admin --endpoints https://{}", site.host(1));
    site.until_printed(&format!("{line} put key value"), "OK")
        .await;
    let said = site
        .try_run(&format!("{line} status"))
        .expect_err("two refuse");
    for text in [
        "m2 does not respond",
        "m3 does not respond",
        "does not trust",
    ] {
        assert_says(&said, text);
    }
}

#[tokio::test]
async fn status_names_what_a_user_may_not_check_and_succeeds() {
    let site = Deployment::reference(2).await;
    let line = "--profile cluster/app status";
    site.until_printed(line, "OK: The cluster").await;
    let expected = "Not checked: the data of m1 and m2: that needs the role root\n";
    assert_says(&site.run(line), expected);
    assert!(!site.run("status").contains("Not checked"));
}

#[tokio::test]
async fn endpoint_names_a_member_that_it_cannot_ask() {
    let site = Deployment::running(1).await;
    let add = format!("member add m2 --learner --peer-urls {}", site.peer_url(2));
    site.until_printed(&add, "added").await;
    assert_says(&site.run("endpoint health --cluster"), "it has not started");
}

#[tokio::test]
async fn standby_status_fails_while_a_member_of_the_standby_is_down() {
    let mut site = Deployment::running(1).await;
    add_standby(&mut site, &[2, 3, 4]).await;
    let line = "--profile cluster/dr standby status --command-timeout=2s";
    eventually("a healthy standby", async || site.try_run(line).ok()).await;
    site.kill(4);
    site.until_printed(line, "m4: it is down").await;
    site.try_run(line).expect_err("m4 is down");
    site.start(4);
    eventually("a healthy standby", async || site.try_run(line).ok()).await;
}

#[tokio::test]
async fn standby_status_accepts_members_that_only_their_peers_reach() {
    let mut site = Deployment::running(1).await;
    let hosts = [2, 3, 4].map(|it| format!("m{it}={}", site.host(it)));
    site.run(&format!("cert standby cluster dr {}", hosts.join(" ")));
    for number in [3, 4] {
        let nowhere = free_address();
        site.configure(number, &format!("advertise-client-urls: https://{nowhere}"));
    }
    (2..=4).for_each(|number| site.start(number));
    let line = format!(
        "--profile cluster/dr --endpoints https://{} standby status",
        site.host(2)
    );
    let said = eventually("a healthy standby", async || site.try_run(&line).ok()).await;
    assert_says(&said, "Not checked: m3, m4: this machine has no route");
}

#[tokio::test]
async fn only_a_key_that_has_replaced_another_has_superseded_ones() {
    let site = Deployment::running(1).await;
    site.run("cert user cluster worker --prefix app/");
    site.run("cert renew cluster");
    for name in ["worker", "m1", "admin"] {
        let line = format!("cert revoke cluster {name} --superseded");
        assert_fails(&site, &line, "has no superseded key");
        site.run(&format!("cert renew cluster {name} --new-keys"));
        assert!(!site.run(&line).contains("Warning"));
        assert_says(&site.run(&line), "were revoked already");
    }
}

#[tokio::test]
async fn superseded_keys_that_the_directory_does_not_know_cause_a_warning() {
    let site = Deployment::running(1).await;
    site.run("user add worker --no-password");
    site.run("cert user cluster worker --prefix app/");
    let line = "cert revoke cluster worker --superseded";
    assert_says(&site.run(line), "are unknown, and may not exist");
    site.run("cert renew cluster worker --new-keys");
    assert!(!site.run(line).contains("Warning"));
}

#[tokio::test]
async fn a_site_whose_directories_have_moved_is_not_overlooked() {
    let mut site = Deployment::running(1).await;
    site.run("cert user cluster worker --prefix app/");
    add_standby(&mut site, &[2]).await;
    site.kill(2);
    fs::rename(site.path("m2"), site.path("../m2")).expect("moved");

    let unknown = "member m2: its site is unknown";
    assert_fails(&site, "cert revoke cluster worker", unknown);
    for line in [
        "cert renew cluster".to_owned(),
        "cert rotate-ca cluster prepare".to_owned(),
        format!("cert member cluster m3={}", site.host(3)),
        format!("cert standby cluster other m3={}", site.host(3)),
    ] {
        assert_fails(&site, &line, "the directories of m2 are missing");
    }

    fs::create_dir_all(site.path("removed/m2")).expect("created");
    let revoked = site.run("cert revoke cluster m2 -w json");
    assert_says(&revoked, "replication-m2");
}

#[tokio::test]
async fn a_revocation_goes_to_the_current_primary() {
    let mut site = Deployment::running(1).await;
    for user in ["first", "second"] {
        site.run(&format!("cert user cluster {user} --prefix app/"));
    }
    add_standby(&mut site, &[2]).await;
    site.kill(1);
    site.start(1);
    site.until_printed("--profile cluster/dr standby promote", "is primary")
        .await;
    site.run("cert revoke cluster first");

    site.run("standby promote --force");
    site.until_printed("--profile cluster/dr standby status", "has taken over")
        .await;
    let line = "cert revoke cluster second --command-timeout=2s";
    site.until_printed(line, "member m2 of the site dr: this cluster is superseded")
        .await;
    let stored = site.run("role get keystead-revocations");
    // The first is from the creation of the user.
    assert_eq!(stored.matches("clients/second/").count(), 2, "{stored}");
}

#[tokio::test]
async fn a_revocation_names_the_site_that_lacks_it() {
    let mut site = Deployment::running(1).await;
    site.run("cert user cluster worker --prefix app/");
    add_standby(&mut site, &[2]).await;
    site.kill(2);
    let line = "cert revoke cluster worker";
    assert_fails(
        &site,
        &format!("{line} --command-timeout=5s"),
        "the site dr: No member responds",
    );

    // It runs, and cannot reach its source.
    let configuration = fs::read_to_string(site.path("m2/keystead.yaml")).expect("it exists");
    let detached = configuration.replace(&site.host(1), &site.host(3));
    fs::write(site.path("m2/keystead.yaml"), detached).expect("written");
    site.start(2);
    let lacks = "member m2 of the site dr: ";
    site.until_printed(&format!("{line} --command-timeout=2s"), lacks)
        .await;

    site.kill(2);
    fs::write(site.path("m2/keystead.yaml"), configuration).expect("written");
    site.start(2);
    site.until_printed("cert revoke cluster", "has all recorded revocations")
        .await;
}

#[tokio::test]
async fn a_snapshot_says_what_it_is_and_warns_unless_its_site_is_the_primary() {
    let mut site = Deployment::running(1).await;
    for _ in 0..3 {
        site.run(&format!("put key {}", "x".repeat(100_000)));
    }
    let said = site.run("snapshot save saved");
    assert_says(
        &said,
        &format!(
            "Snapshot of member m1 (https://{}) at revision 4\n",
            site.host(1)
        ),
    );
    assert!(!said.contains("Warning"), "{said}");

    add_standby(&mut site, &[2]).await;
    site.run("cert user cluster backup --role root");
    let of_both = "--profile cluster/backup snapshot save saved";
    assert_says(&site.run(of_both), "member m1");
    let of_standby = "--profile cluster/dr snapshot save saved";
    assert_says(&site.run(of_standby), "because its site is a standby");

    site.until_printed("--profile cluster/dr standby promote", "is primary")
        .await;
    assert_says(&site.run(of_both), "member m2");
    assert_says(&site.run("snapshot save saved"), "may lack recent writes");
}

#[tokio::test]
async fn a_snapshot_comes_from_a_member_that_can_serve_it() {
    let mut site = Deployment::running(3).await;
    site.member(1).pause();
    site.until_printed("put key value --command-timeout=5s", "OK")
        .await;
    assert_says(&site.run("snapshot save saved"), "Snapshot saved");
}

#[tokio::test]
async fn verify_refuses_the_files_that_a_restore_refuses() {
    let site = Deployment::running(1).await;
    site.run("put key precious");
    site.run("snapshot save cluster/saved");
    let said = site.run("snapshot verify cluster/saved");
    assert_eq!(said, "The snapshot can be restored. Keys: 1, revision: 2\n");

    let saved = fs::read(site.path("saved")).expect("the file");
    let at = saved
        .windows(8)
        .position(|it| it == b"precious")
        .expect("the value");
    let changed = [&saved[..at], b"P", &saved[at + 1..]].concat();
    for bytes in [&changed, &saved[..saved.len() - 32], &saved[..5000], b""] {
        fs::write(site.path("saved"), bytes).expect("written");
        let refusal = site.try_run("snapshot restore cluster/saved --data-dir new");
        assert!(refusal.is_err());
        assert_eq!(site.try_run("snapshot verify cluster/saved"), refusal);
    }
}

#[tokio::test]
async fn verify_fails_for_a_backup_that_is_older_than_allowed() {
    let site = Deployment::running(1).await;
    let [profile, backup] = ["admin", "backup"].map(|it| site.path(it).display().to_string());
    let mut agent = Process::start(
        keystead(),
        &["--profile", &profile, "backup", "run", &backup],
    );
    agent.logs("stored a snapshot").await;
    assert!(agent.stop(Signal::TERM).success());

    site.run("backup verify cluster/backup --max-age 1h");
    let line = "backup verify cluster/backup --max-age 1s";
    let said = eventually("the backup to age", async || site.try_run(line).err()).await;
    assert_says(&said, "--max-age: the newest state is");
}
