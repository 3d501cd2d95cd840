//! A backup that commit c6b9220 has recorded, with the data directory of its source. The file is
//! never made again.
//!
//! Its first chain has the keys `a`, `old1` and `old2`. The source was then restored to revision 2,
//! and got `b`, `c` and `d`. The second chain's recorder was killed before a head named the last
//! chunk.

use std::process::Command;

use keystead_tests::{Server, eventually, output_of};

use super::{Destination, assert_says, keys};

const OLD_CHAIN: &str = "0e38edc3";

#[tokio::test]
async fn a_backup_in_the_first_layout_is_restored_continued_and_trimmed() {
    let destination = Destination::new();
    let archive = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../tests/member/tools/backup/first-layout.tar.gz"
    );
    let mut tar = Command::new("tar");
    let unpacked = output_of(
        tar.args(["-xzf", archive, "-C"])
            .arg(destination.dir.path()),
    );
    assert!(unpacked.status.success(), "{unpacked:?}");
    let has_both_histories = async || {
        destination.verify();
        let refused = destination
            .restore_file(&["--revision=3"])
            .expect_err("both have it");
        assert_says(&refused, "choose one with --chain");
        let mut old = destination.restored(&["--chain", OLD_CHAIN]).await;
        assert_eq!(keys(&mut old).await, "a old1 old2");
    };
    has_both_histories().await;
    assert_eq!(keys(&mut destination.restored(&[]).await).await, "a b c d");

    let mut source = Server::keystead_at(&destination.dir.path().join("data"), &[]);
    source.restart().await;
    let recorder = destination.recording(&source, &[]).await;
    recorder.stores(&source, "e").await;
    recorder.stop().await;
    assert_eq!(destination.spans(), [(2, 4), (2, 6)]);
    has_both_histories().await;
    assert_eq!(
        keys(&mut destination.restored(&[]).await).await,
        "a b c d e"
    );

    let flags = ["--snapshot-interval=500ms", "--retention=1s"];
    let _recorder = destination.recording(&source, &flags).await;
    let is_trimmed = async || {
        (destination.spans() == [(6, 6)] && destination.files(OLD_CHAIN).is_empty()).then_some(())
    };
    eventually("the retention", is_trimmed).await;
}
