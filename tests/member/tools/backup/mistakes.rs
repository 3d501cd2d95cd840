//! Wrong places, clusters, rights and flags are refused with their cause.

use std::process::Command;

use keystead_tests::{Server, free_address, keystead, output_of};

use super::{Place, assert_says, errors};

#[tokio::test]
async fn the_backup_of_another_cluster_is_left_alone() {
    let (mut place, source) = (Place::new(), Server::keystead().await);
    place.recording(&source, &[]).await.stop().await;
    let (files, other) = (place.files(""), Server::keystead().await);
    let refused = place.run("run", &[&format!("--endpoints={}", other.address())]);
    assert_says(
        &errors(&refused),
        "give each cluster its own directory or prefix",
    );
    assert_eq!(place.files(""), files);

    let refused = place.restore_to(&other, &[]);
    assert_says(&errors(&refused), "is not empty");
    let refused = place
        .restore_file(&["--data-dir=x"])
        .expect_err("two outputs");
    assert_says(&refused, "cannot be used with");
    std::fs::write(format!("{}/Icon\r", place.url), "").expect("an unrelated file");
    place.url = format!("file://{}", place.url);
    assert_eq!(place.spans(), [(1, 1)]);
}

#[tokio::test]
async fn only_root_may_record_and_refused_writes_stay_refused() {
    let (place, source) = (Place::new(), Server::keystead().await);
    let endpoints = format!("--endpoints={}", source.address());
    let run = |endpoints: &str, line: &str| {
        output_of(
            Command::new(keystead())
                .arg(endpoints)
                .args(line.split(' ')),
        )
    };
    for line in [
        "user add root:pw",
        "user add ann:pw",
        "role add a",
        "role grant-permission a readwrite a",
        "user grant-role ann a",
        "auth enable",
    ] {
        assert!(run(&endpoints, line).status.success(), "{line}");
    }
    let refused = place.run("run", &[&endpoints, "--user=ann:pw"]);
    assert_says(&errors(&refused), "permission denied");

    let recorder = place.recording(&source, &["--user=root:pw"]).await;
    assert!(!run(&endpoints, "--user=ann:pw put b 1").status.success());
    assert!(run(&endpoints, "--user=ann:pw put a 1").status.success());
    recorder.reports("revision", |it| it >= 2.0).await;
    let mut restored = place.restored(&[]).await;
    let endpoints = format!("--endpoints={}", restored.server().address());
    let all = run(&endpoints, "--user=root:pw get a z");
    assert_eq!(String::from_utf8_lossy(&all.stdout), "a\n1\n");
    assert!(!run(&endpoints, "get a").status.success());
}

#[test]
fn a_location_without_a_backup_is_refused() {
    let mut place = Place::new();
    // Nothing listens at these addresses, and no command may get as far as to call them.
    let nowhere = format!("http://{}", free_address());
    let variables = [
        "AWS_ENDPOINT_URL",
        "AWS_METADATA_ENDPOINT",
        "AZURE_STORAGE_ENDPOINT",
        "AZURE_MSI_ENDPOINT",
        "GOOGLE_BASE_URL",
    ];
    place
        .environment
        .extend(variables.map(|name| format!("{name}={nowhere}")));
    let hosts =
        ["GCE_METADATA_HOST", "GCE_METADATA_IP"].map(|name| format!("{name}={}", free_address()));
    place.environment.extend(hosts);
    place.environment.push("AWS_ACCESS_KEY_ID=".to_owned());
    for (url, reason) in [
        (place.url.clone(), "cannot be used: No such file"),
        (place.dir.path().display().to_string(), "has no backup"),
        (
            "ftp://127.0.0.1/backup".to_owned(),
            "is not a valid backup location",
        ),
        (
            "file://relative".to_owned(),
            "is not a valid backup location",
        ),
        ("s3:/bucket".to_owned(), "is not a valid backup location"),
        ("gs:bucket".to_owned(), "is not a valid backup location"),
        (
            "az://container".to_owned(),
            "there are no credentials for Azure",
        ),
        (
            "gs://bucket".to_owned(),
            "there are no credentials for Google",
        ),
        ("s3:///prefix".to_owned(), "is not a valid backup location"),
        (
            "s3://bucket/prefix".to_owned(),
            "there are no credentials for S3",
        ),
    ] {
        place.url = url;
        let refused = place.run("list", &[]);
        assert!(!refused.status.success(), "{refused:?}");
        assert_says(&errors(&refused), reason);
    }
}
