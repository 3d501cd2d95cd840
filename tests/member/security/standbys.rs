//! Standbys from `keystead cert standby`: one profile reaches all sites, whichever of them is the
//! primary.

use std::fs;

use keystead_tests::Deployment;

/// Runs a command with a profile of the directory.
fn at(profile: &str, words: &str) -> String {
    format!("--profile cluster/{profile} {words}")
}

/// Creates a site whose only member has this number, and starts it.
fn add_site(site: &mut Deployment, name: &str, number: usize, options: &str) {
    let host = site.host(number);
    site.run(&format!(
        "cert standby cluster {name} m{number}={host}{options}"
    ));
    site.start(number);
}

fn restart(site: &mut Deployment, number: usize) {
    site.kill(number);
    site.start(number);
}

/// Writes as the application, and waits until these sites have the value.
async fn write(site: &Deployment, value: &str, sites: &[&str]) {
    let put = at("worker", &format!("put app/key {value}"));
    site.until_printed(&put, "OK").await;
    for name in sites {
        let get = at(name, "get app/key --consistency s");
        site.until_printed(&get, value).await;
    }
}

#[tokio::test]
async fn a_removed_member_is_no_longer_root_as_its_replication_user() {
    let mut site = Deployment::running(2).await;
    site.run(&format!("cert standby cluster dr m3={}", site.host(3)));
    let read = format!(
        "--endpoints {} --cert cluster/m2/replication.crt --key cluster/m2/replication.key get k",
        site.host(1)
    );
    site.run(&read);
    site.until_printed("member remove m2", "removed").await;
    site.kill(2);
    let read = format!("{read} --command-timeout=2s");
    site.until_printed(&read, "certificate as revoked").await;
}

#[tokio::test]
async fn profiles_and_further_standbys_follow_a_promotion_and_the_failback() {
    let mut site = Deployment::running(1).await;
    site.run("cert user cluster worker --prefix app/");
    add_site(&mut site, "dr", 2, "");
    add_site(&mut site, "far", 3, "");
    site.run("cert renew cluster");
    (1..=2).for_each(|number| restart(&mut site, number));
    write(&site, "first", &["dr", "far"]).await;
    let status = at("worker", "status");
    site.until_printed(&status, "OK: The cluster is healthy")
        .await;

    site.until_printed(&at("dr", "standby promote"), "is primary")
        .await;
    write(&site, "second", &["admin", "far"]).await;
    site.run("cert user cluster late --prefix app/");
    site.until_printed(&at("late", "status"), "OK: The cluster is healthy")
        .await;

    site.until_printed("standby promote", "is primary").await;
    write(&site, "third", &["dr", "far"]).await;

    site.kill(3);
    site.until_printed(
        "status",
        "cannot confirm that the cluster in its --standby-of",
    )
    .await;
    site.run("cert standby cluster far --remove");
    restart(&mut site, 1);
    site.until_printed(&status, "OK: The cluster is healthy")
        .await;
    assert!(!site.run("user list").contains("replication-m3"));
}

#[tokio::test]
async fn a_lost_site_is_rebuilt_as_a_standby_and_its_old_members_are_revoked() {
    let mut site = Deployment::running(1).await;
    site.run("cert user cluster worker --prefix app/");
    add_site(&mut site, "dr", 2, "");
    write(&site, "first", &["dr"]).await;
    let again = format!("cert standby cluster dr {}", site.host(3));
    let refused = site.try_run(&again).expect_err("it exists");
    assert!(refused.contains("add --replace"), "{refused}");

    site.kill(1);
    site.run(&at("dr", "standby promote --force"));
    site.until_printed(&at("dr", "standby status"), "cannot check for split brain")
        .await;
    add_site(&mut site, "admin", 3, " --replace");
    write(&site, "second", &["admin"]).await;
    let users = site.run(&at("dr", "user list"));
    assert_eq!(users, "replication-m2\nreplication-m3\nroot\nworker\n");
    let endpoints = fs::read_to_string(site.path("worker/endpoints")).expect("a profile");
    assert_eq!(
        endpoints,
        format!("https://{}\nhttps://{}\n", site.host(2), site.host(3))
    );

    // The primary stores the revocations for a member of the standby.
    site.run(&format!(
        "cert member cluster m4={} --site admin",
        site.host(4)
    ));
    site.start(4);
    site.until_printed("status", "This standby follows its source: all 2 members")
        .await;
    let primary = fs::read_to_string(site.path("m2/keystead.yaml")).expect("a configuration");
    assert!(primary.contains(&site.host(4)), "{primary}");

    site.run("cert renew cluster admin --new-keys");
    let revoked = site.run("cert revoke cluster admin --superseded");
    assert!(
        revoked.contains("cluster/dr is also one of root"),
        "{revoked}"
    );
    site.run(&at("dr", "put key value"));
}
