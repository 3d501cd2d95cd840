//! A prefix without its final slash changes no neighbour unless the user asks for that.

use std::fs;

use keystead_tests::Server;

use super::{connect, contents, fails, ok, revision};

#[tokio::test]
async fn a_forgotten_slash_is_refused_where_it_would_change_other_keys() {
    let server = &Server::keystead().await;
    ok(server, "put staging/db new; put app/db old").await;
    for (name, prefix) in [("staging", "staging/"), ("bare", "app")] {
        let text = ok(server, &format!("export {prefix}")).await;
        fs::write(server.directory().join(name), text).expect("a file");
    }
    ok(server, "put app2/db other; put app/db bad").await;
    for (line, refusal) in [
        ("import staging --prefix app", "\"appdb\""),
        ("import staging --prefix app --prune --dry-run", "\"appdb\""),
        ("import bare --prune", "\"app2/db\""),
        ("import bare --prefix copy/", "lacks the final slash"),
        ("undo --prefix app 3 --force", "\"app2/db\""),
        ("undo 4 --within app", "\"app2/db\""),
        ("export app", "\"app2/db\""),
    ] {
        fails(server, line, refusal).await;
    }
    assert!(
        !fails(server, "export app", "\"app2/db\"")
            .await
            .contains("app2")
    );
    assert!(ok(server, "export app --raw-prefix").await.contains("app2"));
    assert_eq!(revision(&connect(server)).await, 5);

    ok(
        server,
        "undo --prefix app 4 --force; import bare; import bare --prefix copy",
    )
    .await;
    assert_eq!(contents(server, "app").await, "app/db old app2/db other");
    assert_eq!(contents(server, "copy").await, "copy/db old");
    ok(server, "import bare --prune --raw-prefix").await;
    assert_eq!(contents(server, "app").await, "app/db old");
}
