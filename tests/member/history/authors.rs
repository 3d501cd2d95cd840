//! Who is named for a change, who may see that, and how times stand for revisions.

use keystead_tests::{Kind, Server, eventually, post};

use super::{columns, fails, history, ok, on_each, run};

#[tokio::test]
async fn a_change_names_its_user_its_address_and_its_cause_to_those_who_may_read_it() {
    let server = Server::start(Kind::Keystead, &["--bcrypt-cost=4"], &[]).await;
    let server = server.expect("only etcd may be missing");
    let through_gateway = r#"{"key": "YXBwL2h0dHA="}"#;
    post(server.address(), "/v3/kv/put", through_gateway)
        .await
        .text()
        .await;
    ok(
        &server,
        "user add root:pw; user grant-role root root; user add ann:pw; role add app; user grant-role ann app; \
         role grant-permission app readwrite app/ --prefix; auth enable",
    )
    .await;
    ok(
        &server,
        "put app/k v --user ann:pw; del app/k --user root:pw; put secret v --user root:pw",
    )
    .await;
    for (key, revokes) in [("app/revoked", true), ("app/expired", false)] {
        // On a slow machine, a short lease may end before its key is written.
        let ttl = if revokes { 600 } else { 2 };
        let lease = eventually("a key with a lease", async || {
            let granted = ok(&server, &format!("lease grant {ttl} --user ann:pw")).await;
            let lease = granted.split(' ').nth(1)?.to_owned();
            let put = run(
                &server,
                &format!("put {key} v --lease {lease} --user ann:pw"),
            )
            .await;
            (put.0 == 0).then_some(lease)
        })
        .await;
        if revokes {
            ok(&server, &format!("lease revoke {lease} --user root:pw")).await;
        }
    }
    let changes = eventually("the end of the lease", async || {
        let changes = history(&server, "app/ --prefix --user ann:pw").await;
        (changes.len() == 7).then_some(changes)
    })
    .await;
    assert_eq!(
        columns(&changes, &["revision", "key", "kind", "user", "cause"]),
        [
            "9 app/expired expired null lease_expired",
            "8 app/expired put ann request",
            "7 app/revoked deleted root lease_revoked",
            "6 app/revoked put ann request",
            "4 app/k deleted root request",
            "3 app/k put ann request",
            "2 app/http put null request",
        ]
    );
    let addresses = columns(&changes, &["address"]);
    assert_eq!(addresses[0], "null");
    assert!(
        addresses[1..].iter().all(|it| it.starts_with("127.")),
        "{addresses:?}"
    );
    for line in ["history secret", "history a --prefix"] {
        fails(
            &server,
            &format!("{line} --user ann:pw"),
            "permission denied",
        )
        .await;
    }
    fails(&server, "history app/k", "user name is empty").await;
    fails(&server, "undo 4 --user ann:pw", "--within").await;
    ok(&server, "undo 4 --within app/ --user ann:pw").await;
}

#[tokio::test]
async fn deleted_keys_and_what_a_compaction_keeps_are_listed_on_etcd_too() {
    on_each(&[], async |server| {
        ok(
            server,
            "put a/1 v; put a/2 v; put b v; put a/2 w; del a/2; put a/3 v",
        )
        .await;
        let listed = async |arguments| {
            let changes = history(server, arguments).await;
            columns(&changes, &["revision", "kind", "key"]).join(", ")
        };
        assert_eq!(listed("a/2").await, "6 deleted a/2, 5 put a/2, 3 put a/2");
        assert_eq!(
            listed("a/ --prefix --limit 2").await,
            "7 put a/3, 6 deleted a/2"
        );
        assert_eq!(
            listed("a/ --prefix --since 3 --until 5").await,
            "5 put a/2, 3 put a/2"
        );
        assert_eq!(listed("never").await, "");
        ok(server, "compaction 7 --physical").await;
        assert_eq!(listed("a/ --prefix").await, "7 put a/3, 2 put a/1");
        let notes = run(server, "history a/1").await.2;
        assert!(notes.contains("before revision 7 is compacted"), "{notes}");
        assert_eq!(
            notes.contains("no times and authors"),
            server.kind() == Kind::Etcd
        );
    })
    .await;
}

#[tokio::test]
async fn a_time_from_the_history_stands_for_its_revision() {
    let server = Server::keystead().await;
    // Each command takes more than a millisecond.
    ok(&server, "put k first; put k second; put k third").await;
    let times = columns(&history(&server, "k").await, &["time"]);
    let (second, first) = (&times[1], &times[2]);
    assert_eq!(
        ok(&server, &format!("get k --rev {second}")).await,
        "k\nsecond\n"
    );
    assert_eq!(
        ok(&server, &format!("get k --max-mod-rev {second}")).await,
        ""
    );
    assert_eq!(ok(&server, "get k --rev 2020-01-01").await, "");
    let listed = history(&server, &format!("k --since {second} --until {second}")).await;
    assert_eq!(columns(&listed, &["revision"]), ["3"]);
    let compacted = ok(&server, &format!("compaction {second}")).await;
    assert_eq!(compacted, "compacted revision 3\n");
    fails(
        &server,
        &format!("get k --rev {first}"),
        "its times begin at",
    )
    .await;
    fails(&server, "get k --rev 2999-01-01", "in the future").await;
    assert_eq!(history(&server, "k --since 2020-01-01").await.len(), 2);
}
