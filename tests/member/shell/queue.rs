//! `keystead queue`.

use std::num::NonZeroU32;
use std::time::Duration;

use keystead_client::Kind;

use super::{connect, line, on_each, run};

#[tokio::test]
async fn an_operator_inspects_a_queue_releases_a_claim_and_moves_dead_letters_back() {
    on_each(async |server| {
        let queue = connect(server).queue("app/jobs");
        for item in ["dead", "delayed", "claimed", "ready"] {
            queue.enqueue(item).await.expect("written");
        }
        let one_attempt = queue.clone().with_max_attempts(NonZeroU32::MIN);
        let dead = one_attempt.claim().await.expect("an item");
        let delayed = queue.claim().await.expect("an item");
        for item in [&dead, &delayed] {
            item.retry(Duration::from_secs(3600))
                .await
                .expect("it is held");
        }
        let claimed = queue.claim().await.expect("an item");

        let (_, text, _) = run(server, "queue app/jobs").await;
        assert!(
            text.starts_with("1 ready, 1 claimed, 1 delayed, 1 dead; the oldest"),
            "{text}"
        );
        let (_, json, _) = run(server, "queue app/jobs -w json").await;
        let json: serde_json::Value = serde_json::from_str(&json).expect("it is JSON");
        assert_eq!(json["claims"][0]["id"], claimed.id());
        assert_eq!(json["claims"][0]["pid"], std::process::id());
        assert_eq!(json["delayed_ids"][0], delayed.id());

        let release = format!("queue app/jobs --release {}", claimed.id());
        assert_eq!(run(server, &release).await.0, 0);
        assert_eq!(
            claimed.ack().await.map_err(|it| it.kind),
            Err(Kind::LockLost)
        );
        for (command, message) in [
            (&release[..], "no claimed or delayed item"),
            (
                "queue app/jobs --release deliveries",
                "not the id of an item",
            ),
            (
                "queue app/jobs --redrive --dead-letter app/jobs",
                "its own dead-letter",
            ),
        ] {
            let (code, _, errors) = run(server, command).await;
            assert!(code != 0 && errors.contains(message), "{errors}");
        }

        let moved = run(server, "queue app/jobs --redrive").await;
        assert_eq!(moved, line(0, "dead letters moved back: 1\n", ""));
        for item in ["claimed", "ready"] {
            assert_eq!(queue.dequeue().await, Ok(item.into()));
        }
        let again = queue.claim().await.expect("an item");
        assert_eq!((again.value(), again.deliveries()), (dead.value(), 1));
    })
    .await;
}
