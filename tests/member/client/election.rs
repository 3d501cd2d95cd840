//! Elections: candidates lead one at a time, in order, and observers see every change.

use std::time::Duration;

use keystead_client::{Kind, LeaderEvent, Observer};
use tokio::time::timeout;

use super::{TIMEOUT, client as connect, eventually, keys_below, on_each};

/// The next event of an observer as text: the value of the leader, or the kind of event.
async fn next_event(observer: &mut Observer) -> String {
    let next_event = timeout(TIMEOUT, observer.next()).await;
    match next_event
        .expect("the observer reports in time")
        .expect("the server accepts the observer")
    {
        LeaderEvent::Leader(kv) => String::from_utf8_lossy(&kv.value).into_owned(),
        LeaderEvent::NoLeader => "no leader".to_owned(),
        LeaderEvent::Disconnected => "disconnected".to_owned(),
    }
}

#[tokio::test]
async fn candidates_lead_in_order_and_an_observer_sees_every_change() {
    on_each(async |server| {
        let (client, other) = (connect(server), connect(server));
        let election = client.election("elections/x");
        let mut observer = election.observe();
        assert_eq!(next_event(&mut observer).await, "no leader");
        assert_eq!(election.leader().await.expect("a read"), None);

        let first = election
            .campaign("first")
            .await
            .expect("no other candidate");
        assert_eq!(next_event(&mut observer).await, "first");
        let waiting = tokio::spawn(async move {
            let election = other.election("elections/x");
            election
                .campaign("second")
                .await
                .map(|leadership| (other, leadership))
        });
        eventually("the second candidate", async || {
            (keys_below(&client, "elections/x/").await == 2).then_some(())
        })
        .await;
        first
            .proclaim("first, still")
            .await
            .expect("it is the leader");
        first.put("decree", "1").await.expect("it is the leader");
        assert_eq!(next_event(&mut observer).await, "first, still");
        let leader = election
            .leader()
            .await
            .expect("a read")
            .expect("there is a leader");
        assert_eq!(
            (&leader.value[..], leader.create_revision),
            (&b"first, still"[..], first.term())
        );

        let term = first.term();
        first.resign().await.expect("it was the leader");
        let (_other, second) = waiting
            .await
            .expect("no panic")
            .expect("it becomes the leader");
        assert!(second.term() > term);
        assert_eq!(next_event(&mut observer).await, "second");
        drop(second);
        assert_eq!(next_event(&mut observer).await, "no leader");
    })
    .await;
}

#[tokio::test]
async fn a_candidate_whose_lease_ends_never_leads() {
    on_each(async |server| {
        let (client, other) = (connect(server), connect(server));
        let leadership = client
            .election("elections/x")
            .campaign("a")
            .await
            .expect("no other candidate");
        let session = other
            .session(Duration::from_secs(30))
            .await
            .expect("granted");
        let election = other.election("elections/x").with_session(&session);
        let candidacy = tokio::spawn(async move { election.campaign("b").await.map(|_| ()) });
        eventually("the second candidate", async || {
            (keys_below(&client, "elections/x/").await == 2).then_some(())
        })
        .await;
        client.revoke(session.lease()).await.expect("revoked");
        leadership.resign().await.expect("it was the leader");
        let error = candidacy
            .await
            .expect("no panic")
            .expect_err("its lease was revoked");
        assert!(
            matches!(error.kind, Kind::LockLost | Kind::LeaseNotFound),
            "{error}"
        );
        assert_eq!(
            client
                .election("elections/x")
                .leader()
                .await
                .expect("a read"),
            None
        );
    })
    .await;
}

#[tokio::test]
async fn a_deposed_leader_can_neither_proclaim_nor_depose_its_successor() {
    on_each(async |server| {
        let (client, other) = (connect(server), connect(server));
        let deposed = client
            .election("elections/x")
            .campaign("a")
            .await
            .expect("no other candidate");
        other.delete(deposed.key().clone()).await.expect("deleted");
        let election = other.election("elections/x");
        let leadership = election.campaign("b").await.expect("no other candidate");
        let error = deposed
            .proclaim("a, still")
            .await
            .expect_err("it is no longer the leader");
        assert_eq!(error.kind, Kind::LockLost);
        assert!(!deposed.held() && leadership.held());
        assert_eq!(
            deposed
                .resign()
                .await
                .expect_err("it is no longer the leader")
                .kind,
            Kind::LockLost
        );
        let leader = election
            .leader()
            .await
            .expect("a read")
            .expect("there is a leader");
        assert_eq!(leader.value, "b");
    })
    .await;
}

#[tokio::test]
async fn an_observer_continues_after_the_server_was_killed() {
    on_each(async |server| {
        let client = connect(server);
        // Longer than even a slow restart.
        let election = client
            .election("elections/x")
            .with_ttl(Duration::from_secs(60));
        let leadership = election.campaign("a").await.expect("no other candidate");
        let mut observer = election.observe();
        assert_eq!(next_event(&mut observer).await, "a");
        server.kill();
        assert_eq!(next_event(&mut observer).await, "disconnected");
        server.restart().await;
        assert_eq!(next_event(&mut observer).await, "a");
        leadership.proclaim("b").await.expect("it is the leader");
        assert_eq!(next_event(&mut observer).await, "b");
    })
    .await;
}
