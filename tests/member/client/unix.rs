//! The client connects to a Unix socket file of the member instead of a port.

use std::time::Duration;

use keystead_client::{Client, ConnectOptions, KeyRange, Notice, Watch};
use keystead_tests::{Server, kinds};
use tokio::time::timeout;

use super::TIMEOUT;

#[tokio::test]
async fn calls_watches_and_locks_over_a_socket_file_survive_a_restart() {
    for kind in kinds() {
        let Some(mut server) = Server::prepare(kind, &[], &[]) else {
            continue;
        };
        let file = server.directory().join("client.sock");
        let both = format!("http://{},unix://{}", server.address(), file.display());
        server.set_flag("--listen-client-urls", &both);
        server.restart().await;

        let url = format!("unix://{}", file.display());
        let client = Client::connect(ConnectOptions::new([url])).await;
        let client = client
            .expect("the member listens on the socket file")
            .with_deadline(TIMEOUT);
        let watch = Watch::new(KeyRange::prefix("k"));
        let watcher = client.watch(watch).await.expect("a watch");
        client.put("k", "1").await.expect("written");
        let lock = client.lock("lock").with_ttl(Duration::from_secs(60));
        let guard = lock.lock().await.expect("free");
        server.kill();
        server.restart().await;
        guard.put("k", "2").await.expect("the lock is still held");
        guard.unlock().await.expect("the lock is held");
        let mut seen = Vec::new();
        while seen.len() < 2 {
            let next = timeout(TIMEOUT, watcher.next()).await.expect("in time");
            if let Some(Notice::Events { events, .. }) = next.expect("the watch continues") {
                seen.extend(events.into_iter().map(|event| event.kv.value));
            }
        }
        assert_eq!(seen, ["1", "2"], "{kind:?}");
        let stored = client.get("k").await.expect("a read").expect("it exists");
        assert_eq!(stored.version, 2);
    }
}
