//! What telemetry reports about watches and sessions when their member is killed and restarted.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use keystead_client::{
    Client, ConnectOptions, KeyRange, Loss, Notice, SessionChange, SessionState, Telemetry,
    TelemetrySink, Watch, WatchChange, WatchEvent,
};
use tokio::time::timeout;

use super::{TIMEOUT, eventually, on_each};

#[derive(Clone, Default)]
struct Recorder {
    sessions: Arc<Mutex<Vec<SessionChange>>>,
    watches: Arc<Mutex<Vec<(WatchEvent, usize)>>>,
}

impl Telemetry for Recorder {
    fn session(&self, change: &SessionChange) {
        let mut sessions = self.sessions.lock().expect("not poisoned");
        sessions.push(*change);
    }

    fn watch(&self, change: &WatchChange<'_>) {
        let mut watches = self.watches.lock().expect("not poisoned");
        watches.push((change.event, change.watches));
    }
}

#[tokio::test]
async fn telemetry_reports_a_lost_and_a_restored_connection_once_each() {
    on_each(async |server| {
        let recorder = Recorder::default();
        let client = Client::lazy(ConnectOptions {
            telemetry: Some(TelemetrySink::new(recorder.clone())),
            ..ConnectOptions::new([format!("http://{}", server.address())])
        });
        let client = client.expect("an address is an endpoint");
        let session = client.session(Duration::from_secs(60)).await;
        let session = session.expect("the session is created");
        let lease = session.lease();
        let watchers = [
            client.watch(Watch::new(KeyRange::key("a"))).await,
            client.watch(Watch::new(KeyRange::key("b"))).await,
        ]
        .map(|watcher| watcher.expect("the watch is created"));
        server.kill();
        for watcher in &watchers {
            let notice = timeout(TIMEOUT, watcher.next()).await.expect("in time");
            let notice = notice
                .expect("the watch continues")
                .expect("the watch is not cancelled");
            assert!(matches!(notice, Notice::Disconnected { .. }), "{notice:?}");
        }
        server.restart().await;
        for watcher in &watchers {
            let notice = timeout(TIMEOUT, watcher.next()).await.expect("in time");
            let notice = notice
                .expect("the watch continues")
                .expect("the watch is not cancelled");
            assert!(matches!(notice, Notice::Resumed { .. }), "{notice:?}");
        }
        let reported = eventually("both reports", async || {
            let reported = recorder.watches.lock().expect("not poisoned").clone();
            (reported.len() >= 2).then_some(reported)
        })
        .await;
        assert_eq!(
            reported,
            [(WatchEvent::Disconnected, 2), (WatchEvent::Resumed, 2)]
        );
        session.close().await.expect("the session exists");
        let states = [SessionState::Active, SessionState::Lost(Loss::Revoked)];
        eventually("the end of the session to be reported", async || {
            let reported = recorder.sessions.lock().expect("not poisoned").clone();
            let expected = states.map(|state| SessionChange { lease, state });
            (reported == expected).then_some(())
        })
        .await;
    })
    .await;
}
