//! A disk that fails reads, although no byte has changed. Only an error that lasts is damage.

use std::os::unix::process::ExitStatusExt as _;

use keystead_lossyfs::Reads;
use keystead_proto::etcdserverpb::StatusRequest;
use keystead_tests::{Unary, eventually, metric};
use rustix::process::Signal;

use super::{ColdMember, key};
use crate::conformance::requests::{get, put};

impl ColdMember {
    fn fail_reads(&self, reads: Option<Reads>) {
        self.0.directory.disk.fail_reads(reads);
    }

    async fn until_errors(&self, test: impl Fn(&str) -> bool) {
        eventually("another status", async || {
            let status = StatusRequest {}.send(self.channel()).await.ok()?;
            test(&status.errors.concat()).then_some(())
        })
        .await;
    }

    async fn until_scrub_fails(&self, fails: bool) {
        eventually("another state of the scrub", async || {
            let failing = metric(self.0.server.address(), "keystead_scrub_failing").await;
            (failing == f64::from(fails)).then_some(())
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs FUSE"]
async fn a_member_that_a_read_error_has_crashed_serves_again() {
    let Some(mut member) = ColdMember::load().await else {
        return;
    };
    member.cool().await;
    member.fail_reads(Some(Reads::All));
    let read = || get(&key(500));
    read().send(member.channel()).await.expect_err("a crash");
    let ended = eventually("the crash", async || member.0.server.ended()).await;
    assert_eq!(ended.signal(), Some(Signal::BUS.as_raw()));

    member.fail_reads(None);
    member.0.server.restart().await;
    member.until_errors(str::is_empty).await;
    assert!(member.0.server.log().contains("has verified the store"));
    read().send(member.channel()).await.expect("a read");
    put("k", "v").send(member.channel()).await.expect("a write");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs FUSE"]
async fn a_read_error_of_the_scrub_is_reported_and_is_damage_only_if_it_lasts() {
    let Some(mut member) = ColdMember::load().await else {
        return;
    };
    member.0.server.set_flag("--scrub-interval", "1s");
    member.cool().await;

    member.fail_reads(Some(Reads::Direct));
    member.until_scrub_fails(true).await;
    member.fail_reads(None);
    member.until_scrub_fails(false).await;
    member.until_errors(str::is_empty).await;

    member.fail_reads(Some(Reads::Direct));
    member
        .until_errors(|it| it.contains("condition:damaged"))
        .await;
}
