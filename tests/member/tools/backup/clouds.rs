//! Backups in Azure and in Google Cloud Storage. The long run installs Azurite; `KEYSTEAD_AZURITE`
//! names its program `azurite-blob` for any run.

use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;

use base64::prelude::{BASE64_STANDARD, Engine};
use http::Request;
use keystead_tests::{Process, Server, eventually, free_address, http, is_long, skip};

use super::bucket::Bucket;
use super::{Destination, assert_says, errors};

const AZURITE: &str = "azurite@3.37.0";
const VERSION: &str = "2023-11-03";

#[tokio::test]
async fn a_backup_in_google_cloud_storage_is_continued_restored_and_trimmed() {
    let (bucket, mut destination) = (Bucket::start(None), Destination::new());
    destination.url = "gs://bucket/some/prefix".to_owned();
    destination.environment.extend([
        format!("GOOGLE_BASE_URL=http://{}", bucket.address),
        "GOOGLE_BEARER_TOKEN=token".to_owned(),
        format!("GCE_METADATA_HOST={}", free_address()),
        format!("GCE_METADATA_IP={}", free_address()),
    ]);
    use_fully(&destination).await;
}

#[tokio::test]
#[ignore = "only in the long run"]
async fn a_backup_in_azure_is_continued_restored_and_trimmed() {
    let program = env::var_os("KEYSTEAD_AZURITE").map(PathBuf::from);
    let Some(program) = program.or_else(|| is_long().then(install)?) else {
        return skip("only the long run installs Azurite, with npm");
    };
    let (address, key) = (free_address(), BASE64_STANDARD.encode("secret"));
    let words: [&str; 7] = [
        &format!("AZURITE_ACCOUNTS=test:{key}"),
        &program.display().to_string(),
        "--blobHost=127.0.0.1",
        &format!("--blobPort={}", address.port()),
        "--inMemoryPersistence",
        "--disableTelemetry",
        "--skipApiVersionCheck",
    ];
    let mut azurite = Process::start("env", &words);
    azurite.listens(address).await;
    let created = http(address, create_container("backups"), "").await;
    assert!(created.head().starts_with("201"), "{}", created.head());

    let destination = |container: &str, key: &str| {
        let mut destination = Destination::new();
        destination.url = format!("az://{container}/some/prefix");
        destination.environment.extend([
            format!("AZURE_STORAGE_ENDPOINT=http://{address}/test"),
            format!("AZURE_MSI_ENDPOINT=http://{}", free_address()),
            "AZURE_STORAGE_ACCOUNT_NAME=test".to_owned(),
            format!("AZURE_STORAGE_ACCOUNT_KEY={key}"),
        ]);
        destination
    };
    let endpoints = format!("--endpoints={}", free_address());
    for (destination, code) in [
        (destination("backups", "d3Jvbmc="), "AuthorizationFailure"),
        (destination("missing", &key), "ContainerNotFound"),
    ] {
        assert_says(&errors(&destination.run("run", &[&endpoints])), code);
    }
    use_fully(&destination("backups", &key)).await;
}

async fn use_fully(destination: &Destination) {
    let source = Server::keystead().await;
    let recorder = destination.recording(&source, &[]).await;
    recorder.stores(&source, "a").await;
    drop(recorder);
    let recorder = destination.recording(&source, &[]).await;
    let last = recorder.stores(&source, "b").await;
    recorder.stop().await;
    assert_eq!(destination.spans(), [(1, last)]);
    assert_says(
        &destination.restore_file(&[]).expect("restored"),
        "Saved 2 keys",
    );

    let flags = ["--snapshot-interval=500ms", "--retention=1s"];
    let recorder = destination.recording(&source, &flags).await;
    let is_trimmed = async || (destination.spans() == [(last, last)]).then_some(());
    eventually("the retention", is_trimmed).await;
    recorder.stop().await;
    destination.verify();
}

/// A request that is signed with the account's key.
fn create_container(name: &str) -> http::request::Builder {
    use aws_lc_rs::hmac::{HMAC_SHA256, Key, sign};
    let date = "Thu, 01 Jan 2026 00:00:00 GMT";
    let text = format!(
        "PUT{}x-ms-date:{date}\nx-ms-version:{VERSION}\n/test/test/{name}\nrestype:container",
        "\n".repeat(12)
    );
    let signature =
        BASE64_STANDARD.encode(sign(&Key::new(HMAC_SHA256, b"secret"), text.as_bytes()));
    Request::put(format!("/test/{name}?restype=container"))
        .header("x-ms-date", date)
        .header("x-ms-version", VERSION)
        .header("authorization", format!("SharedKey test:{signature}"))
}

fn install() -> Option<PathBuf> {
    let prefix = Path::new(env!("CARGO_TARGET_TMPDIR")).join(AZURITE);
    let program = prefix.join("node_modules/.bin/azurite-blob");
    let mut npm = Command::new("npm");
    npm.args([
        "install",
        "--silent",
        "--ignore-scripts",
        AZURITE,
        "--prefix",
    ]);
    (program.exists() || npm.arg(&prefix).status().ok()?.success()).then_some(program)
}
