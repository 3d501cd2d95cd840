//! `undo`, on Keystead and on etcd.

use keystead_tests::Server;

use super::{
    backed_up, columns, connect, contents, fails, history, ok, on_each, revision, run, start_backup,
};

const FORCE: &str = "--force overwrites";

#[tokio::test]
async fn a_deletion_is_taken_back_except_for_later_writes_and_leases() {
    on_each(&[], async |server| {
        let granted = ok(server, "lease grant 600").await;
        let lease = granted.split(' ').nth(1).expect("an id");
        ok(server, &format!("put a/leased v --lease {lease}")).await;
        ok(server, "put a/lost old; put a/newer old; del a/ --prefix").await;
        ok(server, "put a/newer new").await;
        let items = "keep    a/leased (has or had a lease)\n\
                     create  a/lost\n\
                     keep    a/newer (changed later, at revision 6)\n";
        let preview = fails(server, "undo 5 --dry-run", FORCE).await;
        assert_eq!(preview, format!("{items}Would change 1 key, 2 kept\n"));
        assert_eq!(contents(server, "a/").await, "a/newer new");
        let done = fails(server, "undo 5", FORCE).await;
        assert_eq!(
            done,
            format!("{items}Changed 1 key at revision 7, 2 kept\n")
        );
        let repeated = fails(server, "undo 5", FORCE).await;
        assert!(repeated.ends_with("Changed no key, 2 kept, 1 already as wanted\n"));
        ok(server, "undo 5 --force").await;
        assert_eq!(contents(server, "a/").await, "a/lost old a/newer old");
        fails(server, "undo 99", "future revision").await;
    })
    .await;
}

#[tokio::test]
async fn puts_are_taken_back_and_a_prefix_returns_to_its_state() {
    on_each(&[], async |server| {
        ok(
            server,
            "put a/1 old; put a/2 old; put a/1 new; undo 4; put a/3 new; undo 6",
        )
        .await;
        assert_eq!(contents(server, "a/").await, "a/1 old a/2 old");
        ok(server, "put a/1 new; del a/2; put a/3 new; put b new").await;
        fails(server, "undo --prefix a/ 3", FORCE).await;
        assert_eq!(contents(server, "a/").await, "a/1 new a/2 old a/3 new");
        ok(server, "undo --prefix a/ 3 --force").await;
        assert_eq!(contents(server, "").await, "a/1 old a/2 old b new");
    })
    .await;
}

#[tokio::test]
async fn undo_steps_back_through_several_revisions_without_force() {
    on_each(&[], async |server| {
        ok(server, "put k good; put k bad; del k; put k worse").await;
        fails(server, "undo 3", FORCE).await;
        ok(server, "undo 5; undo 4; undo 3").await;
        assert_eq!(contents(server, "k").await, "k good");
    })
    .await;
}

#[tokio::test]
async fn queues_and_jobs_are_restored_only_on_request() {
    let server = &Server::keystead().await;
    let client = connect(server);
    let queue = client.queue("app/mail");
    ok(server, "put app/color blue").await;
    queue.enqueue("finished").await.expect("an item");
    let before = revision(&client).await;
    let item = queue.claim().await.expect("an item");
    item.ack().await.expect("acknowledged");
    queue.enqueue("pending").await.expect("an item");
    ok(server, "del app/color; once report --every 1h -- true").await;

    for flags in [
        "--prefix app/",
        "--prefix app/ --force",
        "--prefix __jobs/ --force",
    ] {
        let report = ok(server, &format!("undo {before} {flags}")).await;
        assert!(report.contains("belongs to a queue or job"), "{report}");
    }
    assert_eq!(contents(server, "app/color").await, "app/color blue");
    let items = contents(server, "app/mail/").await;
    assert!(items.contains("pending") && !items.contains("finished"));
    assert_ne!(contents(server, "__jobs/").await, "");

    ok(
        server,
        &format!("undo {before} --prefix app/ --force --include-work"),
    )
    .await;
    let items = contents(server, "app/mail/").await;
    assert!(items.contains("finished") && !items.contains("pending"));
}

#[tokio::test]
async fn what_is_compacted_is_read_from_the_clusters_own_backup() {
    let server = Server::keystead().await;
    ok(&server, "put a/1 old; put a/2 old").await;
    let _recorder = start_backup(&server, 3).await;
    ok(
        &server,
        "put b old; put b new; del a/ --prefix; compaction 6; put a/2 new; compaction 7",
    )
    .await;
    backed_up(&server, 7).await;
    fails(&server, "undo 6", "--backup").await;
    fails(&server, "undo 6 --backup backup", FORCE).await;
    ok(&server, "undo 5 --backup backup").await;
    assert_eq!(contents(&server, "").await, "a/1 old a/2 new b old");
    ok(&server, "undo --prefix a/ 3 --backup backup --force").await;
    assert_eq!(contents(&server, "a/").await, "a/1 old a/2 old");

    let time = &columns(&history(&server, "a/1").await, &["time"])[0];
    ok(
        &server,
        &format!("del a/1; undo --prefix a/ {time} --force"),
    )
    .await;
    assert_eq!(contents(&server, "a/").await, "a/1 old a/2 new");
    let (_, _, note) = run(&server, &format!("undo --prefix a/ {time} --force")).await;
    assert_eq!(note, "The prefix is already as it was at that time\n");

    let other = Server::keystead().await;
    ok(
        &other,
        "put k v; put k v; put k v; put k v; put k v; compaction 6",
    )
    .await;
    let foreign = format!(
        "undo 6 --backup {}",
        server.directory().join("backup").display()
    );
    fails(&other, &foreign, "another cluster").await;
}
