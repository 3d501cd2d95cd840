//! A member of the reference deployment learns of a revoked certificate from a snapshot.

use keystead_tests::{Deployment, eventually};
use rustix::process::Signal;

use super::{SNAPSHOT_BEGINS, until_purged};

/// The size of a log segment in a `Deployment`.
const SEGMENT_BYTES: usize = 1 << 20;

#[tokio::test]
async fn a_member_refuses_a_certificate_whose_revocation_it_got_in_a_snapshot() {
    let mut site = Deployment::reference(3).await;
    site.until_printed("move-leader m1", "transferred").await;
    site.member(3).signal(Signal::STOP);

    let (admin, filler) = (site.client("admin", 1), "x".repeat(SEGMENT_BYTES));
    let purge = async || {
        let data = ["m1/data", "m2/data"].map(|it| site.path(it));
        until_purged(data, async || drop(admin.delete(filler.clone()).await)).await;
    };
    // The first purge shows that the leader no longer sends entries, which would wait in a socket.
    purge().await;
    // The command fails if the peers still have their connections to the frozen member.
    let revoke = format!("--endpoints {} cert revoke cluster app", site.host(1));
    let (Ok(said) | Err(said)) = site.try_run(&revoke);
    assert!(said.contains("member m3 of the site admin"), "{said}");
    purge().await;

    site.member(3).signal(Signal::CONT);
    site.until_served("admin", 3).await;
    assert!(site.log(3).contains(SNAPSHOT_BEGINS));
    eventually("the refusal of the certificate", async || {
        let read = site.client("app", 3).get("app/key").await;
        let refusal = read.expect_err("the certificate is revoked");
        refusal.to_string().find("revoked")
    })
    .await;
}
