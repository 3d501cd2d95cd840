//! Copies with rsync and tar, during which the agent stores changes and merges chunks.

use std::fs;
use std::process::Command;

use keystead_tests::{Server, eventually, output_of, skip};

use super::{Destination, assert_says, errors};

/// Enough chunks for a merge.
const WRITES: usize = 20;

#[tokio::test]
#[ignore = "needs rsync"]
async fn a_copy_of_a_running_backup_restores_what_existed_when_it_began() {
    if Command::new("rsync").arg("--version").output().is_err() {
        return skip("rsync is missing");
    }
    let (destination, source) = (Destination::new(), Server::keystead().await);
    let shell = |script: &str, copy: &str| {
        let mut command = Command::new("sh");
        command.args(["-ec", script]).env("COPY", copy);
        let output = output_of(command.current_dir(&destination.url));
        assert!(output.status.success(), "{script}: {output:?}");
    };
    let recorder = destination.recording(&source, &[]).await;
    for key in 0..WRITES {
        recorder.stores(&source, &key.to_string()).await;
    }
    // The tools get this listing, as if they had been slow since they made it.
    shell("find . -type f ! -name '*#*' > ../listed", "");

    // A stop merges the chunks.
    recorder.stop().await;
    let recorder = destination.recording(&source, &[]).await;
    recorder.stores(&source, "later").await;
    let heads = destination.files("/heads/").len();
    let has_later_head = async || destination.files("/heads/").get(heads + 1).map(drop);
    eventually("a later head", has_later_head).await;
    drop(recorder);

    for (script, has_later_heads) in [
        (r#"rsync -a --files-from ../listed . "$COPY""#, false),
        // tar lists a directory only when it gets there.
        (
            r#"mkdir "$COPY"; tar -cf - -T ../listed */*/heads | tar -xf - -C "$COPY""#,
            true,
        ),
    ] {
        let copy = Destination::new();
        shell(script, &copy.url);
        copy.verify();
        let said = copy.restore_file(&[]).expect(script);
        assert_says(&said, &format!("Saved {WRITES} keys"));
        assert_eq!(said.contains("copy of a running backup"), has_later_heads);
        assert_eq!(copy.list()["uncopied"][0].is_string(), has_later_heads);

        let chunks = copy.files("/changes/");
        let recorder = copy.recording(&source, &[]).await;
        recorder.stores(&source, "in the copy").await;
        recorder.stop().await;
        copy.verify();

        fs::remove_file(&chunks[WRITES / 2]).expect("removed");
        let verified = copy.run("verify", &[]);
        assert!(!verified.status.success(), "{verified:?}");
        assert_says(&errors(&verified), "Error: the changes between");
    }
}

#[tokio::test]
async fn a_copy_that_has_only_the_changes_of_the_newest_chain_is_refused() {
    let (destination, source) = (Destination::new(), Server::keystead().await);
    let recorder = destination.recording(&source, &[]).await;
    let old = recorder.stores(&source, "old").await;
    recorder.stop().await;
    let earlier = destination.files("");
    // Another key begins another chain.
    let key = "--encrypt-to=age1d5rsrmn0f8h6pzp657pl93mgt5hnfxpmtna7yr3yx50u76v0p4uqs3aygk";
    let recorder = destination.recording(&source, &[key]).await;
    recorder.stores(&source, "new").await;
    recorder.stop().await;
    let later = ["/heads/", "/snapshots/"].map(|it| destination.files(it));
    for file in later.concat().iter().filter(|it| !earlier.contains(it)) {
        fs::remove_file(file).expect("removed");
    }

    let verified = destination.run("verify", &[]);
    assert!(!verified.status.success(), "{verified:?}");
    assert_says(&errors(&verified), "but no snapshot to apply them to");
    let refused = destination.restore_file(&[]).expect_err("changes are lost");
    let chain = refused.split("--chain ").nth(1).expect(&refused);
    let restored = destination.restore_file(&["--chain", &chain[..8]]);
    assert_says(&restored.expect("restored"), &format!("at revision {old}"));
}
