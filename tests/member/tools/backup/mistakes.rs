//! Wrong places, clusters, rights and flags are refused with their cause.

use std::process::Command;

use keystead_tests::{Server, free_address, keystead, output_of};

use super::{Destination, assert_says, errors};

#[tokio::test]
async fn the_backup_of_another_cluster_is_left_alone() {
    let (mut destination, source) = (Destination::new(), Server::keystead().await);
    destination.recording(&source, &[]).await.stop().await;
    let (files, other) = (destination.files(""), Server::keystead().await);
    let refused = destination.run("run", &[&format!("--endpoints={}", other.address())]);
    assert_says(
        &errors(&refused),
        "give each cluster its own directory or prefix",
    );
    assert_eq!(destination.files(""), files);

    let refused = destination.restore_to(&other, &[]);
    assert_says(&errors(&refused), "is not empty");
    let refused = destination
        .restore_file(&["--data-dir=x"])
        .expect_err("two outputs");
    assert_says(&refused, "cannot be used with");
    std::fs::write(format!("{}/Icon\r", destination.url), "").expect("an unrelated file");
    destination.url = format!("file://{}", destination.url);
    assert_eq!(destination.spans(), [(1, 1)]);
}

#[tokio::test]
async fn only_root_may_record_and_refused_writes_stay_refused() {
    let (destination, source) = (Destination::new(), Server::keystead().await);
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
    let refused = destination.run("run", &[&endpoints, "--user=ann:pw"]);
    assert_says(&errors(&refused), "permission denied");

    let recorder = destination.recording(&source, &["--user=root:pw"]).await;
    assert!(!run(&endpoints, "--user=ann:pw put b 1").status.success());
    assert!(run(&endpoints, "--user=ann:pw put a 1").status.success());
    recorder.reports("revision", |it| it >= 2.0).await;
    let mut restored = destination.restored(&[]).await;
    let endpoints = format!("--endpoints={}", restored.server().address());
    let all = run(&endpoints, "--user=root:pw get a z");
    assert_eq!(String::from_utf8_lossy(&all.stdout), "a\n1\n");
    assert!(!run(&endpoints, "get a").status.success());
}

#[test]
fn a_location_without_a_backup_is_refused() {
    let mut destination = Destination::new();
    // Nothing listens at these addresses, and no command may get as far as to call them.
    let nowhere = format!("http://{}", free_address());
    let variables = [
        "AWS_ENDPOINT_URL",
        "AWS_METADATA_ENDPOINT",
        "AZURE_STORAGE_ENDPOINT",
        "AZURE_MSI_ENDPOINT",
        "GOOGLE_BASE_URL",
    ];
    destination
        .environment
        .extend(variables.map(|name| format!("{name}={nowhere}")));
    let hosts =
        ["GCE_METADATA_HOST", "GCE_METADATA_IP"].map(|name| format!("{name}={}", free_address()));
    destination.environment.extend(hosts);
    destination
        .environment
        .push("AWS_ACCESS_KEY_ID=".to_owned());
    for (url, reason) in [
        (destination.url.clone(), "cannot be used: No such file"),
        (
            destination.dir.path().display().to_string(),
            "has no backup",
        ),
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
        destination.url = url;
        let refused = destination.run("list", &[]);
        assert!(!refused.status.success(), "{refused:?}");
        assert_says(&errors(&refused), reason);
    }
}
