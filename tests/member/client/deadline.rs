//! Deadlines of calls to a paused member (SIGSTOP), whose kernel still accepts connections and
//! bytes, and to a killed one.

use std::time::{Duration, Instant};

use keystead_client::{Kind, Outcome};

use super::{client, eventually, on_each};

#[tokio::test]
async fn a_write_that_exceeds_its_deadline_has_an_unknown_outcome() {
    on_each(async |server| {
        let client = client(server);
        client.put("before", "v").await.expect("the member runs");
        server.pause();
        let short = client.with_deadline(Duration::from_millis(300));
        let begin = Instant::now();
        let write = short.put("k", "v").await.expect_err("the member is paused");
        let read = short.get("k").await.expect_err("the member is paused");
        let took = begin.elapsed();
        server.resume();
        assert_eq!(
            (write.kind, write.outcome, write.retryable),
            (Kind::DeadlineExceeded, Outcome::Unknown, false)
        );
        assert_eq!(
            (read.kind, read.outcome, read.retryable),
            (Kind::DeadlineExceeded, Outcome::NotApplied, true)
        );
        assert!(took >= Duration::from_millis(600), "{took:?}");
        // A busy machine adds a delay, but far less than the default deadline of ten seconds.
        assert!(took < Duration::from_secs(8), "{took:?}");
        // The write with the unknown outcome may have been applied, but at most once.
        let found = client.get("k").await.expect("the member runs again");
        assert!(found.is_none_or(|kv| kv.version == 1));
    })
    .await;
}

#[tokio::test]
async fn a_write_that_reaches_no_member_before_its_deadline_was_not_applied() {
    on_each(async |server| {
        let client = client(server);
        server.kill();
        let short = client.with_deadline(Duration::from_millis(300));
        // On a busy machine, the deadline may pass before the connection is refused.
        eventually("the refusal", async || {
            let error = short.put("k", "v").await.expect_err("no member is running");
            assert_eq!(error.outcome, Outcome::NotApplied);
            (error.kind == Kind::Unavailable).then_some(())
        })
        .await;
        server.restart().await;
        assert_eq!(client.get("k").await, Ok(None));
    })
    .await;
}
