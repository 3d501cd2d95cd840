//! Credentials as secret managers deliver them: in files that change, and with line ends.

use std::fs;

use keystead_tests::Server;

use super::bucket::Bucket;
use super::{assert_says, errors};

#[tokio::test]
async fn an_agent_follows_a_rotated_credential_file() {
    let (bucket, source) = (Bucket::start(None), Server::keystead().await);
    let mut destination = bucket.destination();
    let file = destination.dir.path().join("key");
    destination
        .environment
        .push(format!("AWS_ACCESS_KEY_ID_FILE={}", file.display()));
    let rotate = |key| {
        bucket.state().credential = key;
        fs::write(&file, format!("{key}\n")).expect("written");
    };
    rotate("first");
    let recorder = destination.recording(&source, &[]).await;
    fs::remove_file(&file).expect("removed");
    recorder.stores(&source, "a").await;
    recorder
        .process
        .logs("keeping the previous credentials")
        .await;
    rotate("second");
    recorder.stores(&source, "b").await;
    recorder.stop().await;
    destination.verify();
}

#[test]
fn a_line_end_is_ignored_after_a_variable_and_refused_inside_it() {
    let bucket = Bucket::start(None);
    for name in ["AWS_ACCESS_KEY_ID", "AWS_SESSION_TOKEN", "AWS_REGION"] {
        for (value, expected) in [
            ("a\r\n", "has no backup"),
            ("a\nb", "contains a line break"),
        ] {
            let mut destination = bucket.destination();
            destination.environment.push(format!("{name}={value}"));
            assert_says(&errors(&destination.run("list", &[])), expected);
        }
    }
}
