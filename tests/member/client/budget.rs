//! A member whose memory budget is too small for what the client asks. etcd has no such budget.

use keystead_client::{Client, Delete, KeyRange, Kind, Outcome, Scan, Watch};
use keystead_tests::Server;
use tokio::time::timeout;

use super::{TIMEOUT, client as connect};

/// Their values take 8 MB. A response may take 4 MiB, and the previous values of a revision 2 MiB.
const KEYS: usize = 8;

fn large() -> KeyRange {
    KeyRange::prefix("large/")
}

async fn filled_member() -> (Server, Client) {
    let flags = ["--memory-budget-bytes=16777216"];
    let server = Server::start(keystead_tests::Kind::Keystead, &flags, &[]).await;
    let server = server.expect("only etcd may be missing");
    let client = connect(&server);
    for number in 0..KEYS {
        let put = client.put(format!("large/{number}"), vec![b'x'; 1_000_000]);
        put.await.expect("written");
    }
    (server, client)
}

#[tokio::test]
async fn a_watch_that_can_never_fit_ends_alone() {
    let (_server, client) = filled_member().await;
    let with_previous = Watch {
        prev_kv: true,
        ..Watch::new(large())
    };
    let greedy = client.watch(with_previous).await.expect("a watch");
    let other = client.watch(Watch::new(KeyRange::key("small"))).await;
    let other = other.expect("a watch");
    let guard = client.lock("lock").lock().await.expect("free");

    let deleted = client.delete_with(Delete::new(large())).await;
    deleted.expect("deleted");
    let ended = timeout(TIMEOUT, greedy.next()).await.expect("it ends");
    assert_eq!(ended.expect_err("it is refused").kind, Kind::TooLarge);

    client.put("small", "").await.expect("written");
    let notice = timeout(TIMEOUT, other.next()).await.expect("an event");
    notice.expect("it goes on").expect("it goes on");
    client.delete(guard.key().clone()).await.expect("deleted");
    timeout(TIMEOUT, guard.lost()).await.expect("it is told");
}

#[tokio::test]
async fn a_write_whose_response_can_never_fit_is_not_applied() {
    let (_server, client) = filled_member().await;
    let deletion = Delete {
        prev_kv: true,
        ..Delete::new(large())
    };
    let error = client.delete_with(deletion).await.expect_err("refused");
    assert_eq!(
        (error.kind, error.outcome),
        (Kind::TooLarge, Outcome::NotApplied)
    );
}

#[tokio::test]
async fn a_scan_shrinks_its_pages_until_they_fit() {
    let (_server, client) = filled_member().await;
    let mut scanner = client.scan(Scan::new(large()));
    for number in 0..KEYS {
        let kv = scanner.next().await.expect("a page").expect("a key");
        assert_eq!(kv.key, format!("large/{number}"));
    }
    assert_eq!(scanner.next().await.expect("the end"), None);
}
