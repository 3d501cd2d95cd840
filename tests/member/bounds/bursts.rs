//! A member returns the memory that a burst has taken.

use futures::future::join_all;
use keystead_tests::{Server, Unary, eventually};

use super::{MB, anonymous_bytes, fill, key};
use crate::conformance::requests::{compact, range};

/// Their values take more than the recent rows in memory, so the lists copy them from the store.
const KEYS: usize = 800;
/// A page has 3.5 MB, which the test's client still accepts.
const PAGE_KEYS: usize = 35;
/// The recent rows and the newest log entries have 40 MiB, and always stay.
const IDLE_BYTES: u64 = 100 * MB;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn memory_returns_to_the_system_after_a_burst_of_lists() {
    let server = Server::keystead().await;
    fill(&server, KEYS).await;
    // It gets a response after a flush.
    let flushed = compact(2).send(server.channel()).await;
    flushed.expect("a compaction");
    let list = async |_| {
        let page = range(&key(0), &key(PAGE_KEYS)).send(server.channel()).await;
        assert_eq!(page.expect("a page").kvs.len(), PAGE_KEYS);
    };
    for _ in 0..4 {
        join_all((0..32).map(list)).await;
    }
    let is_returned = async || (anonymous_bytes(server.pid()) < IDLE_BYTES).then_some(());
    eventually("the memory is returned", is_returned).await;
}
