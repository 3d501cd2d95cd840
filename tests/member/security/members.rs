//! `keystead cert member` keeps the directory of a cluster in step with its members.

use std::fs;

use keystead_tests::Deployment;

fn configuration(site: &Deployment, number: usize) -> String {
    let file = site.path(&format!("m{number}/keystead.yaml"));
    fs::read_to_string(file).expect("a configuration")
}

#[tokio::test]
async fn members_that_a_forced_recovery_has_dropped_are_replaced_and_revoked() {
    let mut site = Deployment::running(3).await;
    let compared = "Data:     compared at revision";
    site.until_printed("status", compared).await;
    // An operator recovers two members by mistake.
    (1..=3).for_each(|number| site.kill(number));
    for number in 1..=2 {
        site.configure(number, "force-new-cluster: true");
        site.start(number);
    }
    site.until_printed("status", "PROBLEM: Split brain").await;
    let replace = format!("cert member cluster {} --replace m2", site.host(4));
    let refused = site.try_run(&replace).expect_err("two clusters run");
    assert!(refused.contains("Nothing was changed"), "{refused}");
    site.kill(2);

    let printed = site.run(&replace);
    assert!(printed.contains("cluster/m1/*"), "{printed}");
    assert!(configuration(&site, 4).contains("auto-compaction-retention: 1h"));
    assert!(!configuration(&site, 4).contains("force-new-cluster"));
    site.start(4);
    site.until_printed("status -w json", r#""role":"follower""#)
        .await;
    site.until_served("admin", 4).await;

    // The other one gets its old name and address back.
    site.run(&format!(
        "cert member cluster m3={} --replace m3",
        site.host(3)
    ));
    site.start(3);
    site.until_served("admin", 3).await;
    let members = [1, 4, 3].map(|number| format!("m{number}={}", site.peer_url(number)));
    let line = format!("initial-cluster: '{}'\n", members.join(","));
    for number in [1, 3, 4] {
        let text = configuration(&site, number);
        assert!(text.contains(&line), "{text}");
    }
    let revocations = site.run("role get keystead-revocations");
    assert!(revocations.contains("members/m2/"), "{revocations}");
}

#[tokio::test]
async fn a_member_that_was_restored_without_its_configuration_gets_its_address_back() {
    let mut site = Deployment::running(1).await;
    site.run("snapshot save saved.db");
    site.kill(1);
    fs::remove_dir_all(site.path("m1/data")).expect("removed");
    site.run("snapshot restore saved.db --data-dir cluster/m1/data");
    site.start(1);
    site.until_served("admin", 1).await;
    site.run(&format!("cert member cluster {}", site.host(2)));
    assert!(site.run("member list").contains(&site.peer_url(1)));
    site.start(2);
    site.until_served("admin", 2).await;
}

#[tokio::test]
async fn no_member_is_added_without_settings_to_copy() {
    let site = Deployment::running(1).await;
    site.until_served("admin", 1).await;
    fs::remove_file(site.path("m1/keystead.yaml")).expect("removed");

    let refused = site.try_run(&format!("cert member cluster {}", site.host(2)));
    let refused = refused.expect_err("the settings are unknown");
    assert!(refused.contains("copy one back"), "{refused}");
    assert!(!site.run("member list").contains(&site.peer_url(2)));
}

#[tokio::test]
async fn a_member_that_was_recovered_at_a_new_address_can_be_joined() {
    let mut site = Deployment::running(2).await;
    (1..=2).for_each(|number| site.kill(number));
    site.run(&format!("cert relocate cluster m1={}", site.host(4)));
    site.run("recover --config-file cluster/m1/keystead.yaml --yes");
    site.start(1);
    site.until_served("admin", 4).await;
    site.run(&format!(
        "cert member cluster {} --replace m2",
        site.host(3)
    ));
    assert!(site.run("member list").contains(&site.peer_url(4)));
    site.start(3);
    site.until_served("admin", 3).await;
}
