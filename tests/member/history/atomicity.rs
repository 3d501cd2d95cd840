//! An import or an undo changes all of its keys in one revision, or none. On Keystead and on etcd.

use std::fs;

use keystead_history::{Error, File, Import};
use keystead_tests::Server;
use serde_json::{Map, json};

use super::{connect, contents, fails, ok, on_each, revision};

/// A file in which the keys from `a/0000` on have this value, followed by `last`.
fn file(count: usize, value: &str, last: Option<(&str, &str)>) -> String {
    let mut keys = Map::from_iter((0..count).map(|it| (format!("a/{it:04}"), value.into())));
    keys.extend(last.map(|(key, value)| (key.to_owned(), value.into())));
    json!({ "prefix": "", "keys": keys }).to_string()
}

fn save(server: &Server, text: String) {
    fs::write(server.directory().join("file"), text).expect("a file");
}

#[tokio::test]
async fn thousands_of_keys_change_and_return_in_one_revision() {
    on_each(&[], async |server| {
        for (value, revision) in [("old", 2), ("new", 3)] {
            save(server, file(5000, value, None));
            let report = ok(server, "import file").await;
            assert!(report.ends_with(&format!("Changed 5000 keys at revision {revision}\n")));
        }
        assert!(
            ok(server, "undo 3")
                .await
                .ends_with("Changed 5000 keys at revision 4\n")
        );
        assert_eq!(contents(server, "a/").await.matches("old").count(), 5000);
    })
    .await;
}

#[tokio::test]
async fn a_write_of_another_client_to_any_key_stops_all_changes() {
    on_each(&[], async |server| {
        let client = &connect(server);
        let plan = async |count, value| {
            let file = File::parse(&file(count, value, None)).expect("a valid file");
            Import::default().plan(client, file).await.expect("a plan")
        };
        plan(299, "old")
            .await
            .apply(client, false)
            .await
            .expect("applied");
        for (count, rival) in [
            (10, "put a/0006 v"),
            (300, "del a/0150"),
            (300, "put a/0299 v"),
        ] {
            let plan = plan(count, "new").await;
            ok(server, rival).await;
            let before = revision(client).await;
            let error = plan.apply(client, false).await.expect_err(rival);
            assert!(
                matches!(error, Error::Conflict { written: 0 }),
                "{rival}: {error}"
            );
            assert_eq!(revision(client).await, before, "{rival}");
        }
    })
    .await;
}

#[tokio::test]
async fn new_keys_that_exceed_one_request_take_several_revisions() {
    on_each(&[], async |server| {
        let value = "x".repeat(100_000);
        save(server, file(30, &value, None));
        let report = ok(server, "import file").await;
        assert!(report.ends_with("Changed 30 keys between revisions 2 and 3\n"));
        ok(server, "del a/ --prefix").await;
        let report = ok(server, "undo 4").await;
        assert!(report.ends_with("Changed 30 keys between revisions 5 and 6\n"));
        assert_eq!(contents(server, "a/").await.matches(&value).count(), 30);
    })
    .await;
}

#[tokio::test]
async fn a_large_change_to_existing_keys_needs_split_and_is_validated_first() {
    let limits = [
        "--max-request-bytes=20000",
        "--max-txn-ops=10",
        "--bcrypt-cost=4",
    ];
    on_each(&limits, async |server| {
        let (long, too_long) = ("x".repeat(5000), "x".repeat(3_000_000));
        ok(server, "put a/0007 old").await;
        for (text, options, refusal) in [
            (
                file(7, &long, Some(("z", &too_long))),
                "",
                "\"z\" is too large",
            ),
            (file(50, "v", None), "", "--split allows"),
            (file(8, &long, None), "", "--split allows"),
            (
                file(8, &long, Some(("z", &too_long))),
                " --split",
                "\"z\" is too large",
            ),
            (file(1, "v", None), " -w fields", "not supported"),
        ] {
            save(server, text);
            fails(server, &format!("import file{options}"), refusal).await;
        }
        assert_eq!(revision(&connect(server)).await, 2);
        save(server, file(50, &long, None));
        assert!(
            ok(server, "import file --split")
                .await
                .contains("Changed 50 keys between")
        );

        ok(
            server,
            "user add root:pw; user grant-role root root; user add ann:pw; role add a",
        )
        .await;
        ok(
            server,
            "role grant-permission a readwrite a/ --prefix; role grant-permission a read z",
        )
        .await;
        ok(server, "user grant-role ann a; auth enable").await;
        save(server, file(50, "new", Some(("z", "v"))));
        fails(
            server,
            "import file --split --user=ann:pw",
            "permission denied",
        )
        .await;
        assert!(!contents(server, "a/ --user=ann:pw").await.contains("new"));
    })
    .await;
}

#[tokio::test]
async fn a_split_import_that_exceeds_the_quota_writes_nothing() {
    on_each(&["--quota-backend-bytes=4000000"], async |server| {
        save(server, file(10, &"x".repeat(500_000), None));
        fails(server, "import file", "quota").await;
        fails(server, "import file --split", "quota").await;
        assert_eq!(revision(&connect(server)).await, 1);
        assert_eq!(ok(server, "alarm list").await, "");
    })
    .await;
}
