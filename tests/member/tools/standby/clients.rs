//! What etcd's clients compare or remember stays valid through a promotion: the Raft term, and the
//! member list.

use std::process::Command;

use keystead_tests::{both_kinds, eventually, http, optional_oracle, output_of, post};

use super::site::{Site, put};

/// The term in the response headers.
async fn term(site: &Site) -> u64 {
    let client = site.client();
    let status = eventually("a status", async || client.status().await.ok());
    status.await.header.raft_term
}

#[tokio::test]
async fn the_term_of_a_cluster_id_never_goes_back() {
    for kind in both_kinds() {
        let Some(mut source) = Site::primary(kind, 1, &[]).await else {
            continue;
        };
        put(&source.client(), "k", "v").await;
        source.launch();
        let revision = put(&source.client(), "k", "v").await;
        let mut second = source.standby(3).await;
        second.reached(revision).await;
        assert_eq!(term(&second).await, 0, "a standby's term must not count");

        let before = term(&source).await;
        second.succeed(0, &["promote"]).await;
        source.kill();
        second.launch();
        let revision = put(&second.client(), "k", "v").await;
        let promoted = term(&second).await;
        assert!(promoted > before + 1000, "{promoted} after {before}");

        // After its restart, this standby has never seen the term of its source.
        let mut third = second.standby(1).await;
        third.reached(revision).await;
        second.kill();
        third.launch();
        third.succeed(0, &["promote", "--force"]).await;
        assert!(term(&third).await > promoted);
    }
}

#[tokio::test]
async fn only_the_primary_gives_its_members_to_clients_that_may_take_them_as_endpoints() {
    const LIST: &str = "/v3/cluster/member/list";
    let source = Site::keystead(1).await;
    let standby = source.standby(1).await;
    standby.reached(put(&source.client(), "k", "v").await).await;
    let check = async |primary: &Site, other: &Site| {
        let address = |site: &Site| site.cluster.members()[0].address();
        let listed = post(address(primary), LIST, "{}").await.text().await;
        assert!(listed.contains(primary.endpoint(0)), "{listed}");
        for path in [LIST, "/v3/kv/put"] {
            let refused = post(address(other), path, r#"{"key":"aw=="}"#).await;
            assert!(refused.head().starts_with("503"), "{}", refused.head());
        }
        let operator = http::Request::post(LIST).header("grpc-metadata-keystead-any-role", "true");
        let listed = http(address(other), operator, "{}").await.text().await;
        assert!(listed.contains(other.endpoint(0)), "{listed}");
        assert!(other.run(0, &["member", "list"]).await.status.success());

        let Some(etcdctl) = optional_oracle("etcdctl") else {
            return;
        };
        let both = format!("--endpoints={},{}", other.endpoint(0), primary.endpoint(0));
        for _ in 0..5 {
            let mut command = Command::new(&etcdctl);
            let listed = output_of(command.args([&both, "member", "list"]));
            let members = String::from_utf8_lossy(&listed.stdout);
            assert!(members.contains(primary.endpoint(0)), "{listed:?}");
        }
    };
    check(&source, &standby).await;
    standby.succeed(0, &["promote"]).await;
    check(&standby, &source).await;
}
