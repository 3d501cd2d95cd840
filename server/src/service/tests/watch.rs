//! Tests of the Watch service.

use keystead_proto::etcdserverpb::watch_request::RequestUnion;
use keystead_proto::etcdserverpb::{
    WatchCancelRequest, WatchCreateRequest, WatchProgressRequest, WatchRequest, WatchResponse,
};

use super::calls::{Call, Client, with_member};

const WATCH: &str = "/etcdserverpb.Watch/Watch";

fn request(union: RequestUnion) -> WatchRequest {
    WatchRequest {
        request_union: Some(union),
    }
}

fn create(key: &'static str, start_revision: i64) -> WatchRequest {
    let create = WatchCreateRequest {
        key: key.into(),
        start_revision,
        prev_kv: true,
        ..WatchCreateRequest::default()
    };
    request(RequestUnion::CreateRequest(create))
}

fn progress() -> WatchRequest {
    request(RequestUnion::ProgressRequest(WatchProgressRequest {}))
}

pub(super) async fn watching(client: &Client, key: &'static str, start_revision: i64) -> Call {
    let mut call = client.open(WATCH).await;
    call.send_message(&create(key, start_revision));
    let created: WatchResponse = call.expect_message().await;
    assert!(created.created && !created.canceled && created.watch_id == 0);
    call
}

fn revision(message: &WatchResponse) -> i64 {
    message.header.as_ref().expect("a header").revision
}

#[test]
fn a_watch_gets_past_events_and_then_live_ones_from_every_shard() {
    with_member(async |client| {
        let writer = client.another().await;
        assert_eq!(writer.put("a", "1", 0).await, 2);
        let mut call = watching(&client, "a", 1).await;
        let past: WatchResponse = call.expect_message().await;
        assert_eq!((past.events.len(), revision(&past)), (1, 2));
        writer.put("a", "2", 0).await;
        writer.put("b", "-", 0).await;
        writer.delete("a").await;
        let put: WatchResponse = call.expect_message().await;
        let header = put.header.as_ref().expect("a header");
        assert!(header.cluster_id != 0 && header.member_id != 0 && header.raft_term != 0);
        let event = &put.events[0];
        assert_eq!(
            (revision(&put), &event.kv.as_ref().expect("a kv").value[..]),
            (3, &b"2"[..])
        );
        assert_eq!(event.prev_kv.as_ref().expect("what it was").value, "1");
        let deleted: WatchResponse = call.expect_message().await;
        let kv = deleted.events[0].kv.as_ref().expect("a kv");
        assert_eq!(
            (revision(&deleted), kv.mod_revision, kv.create_revision),
            (5, 5, 0)
        );
        assert!(call.gets_no_message::<WatchResponse>().await);
    });
}

#[test]
fn progress_includes_a_revision_that_was_just_written() {
    with_member(async |client| {
        let mut call = watching(&client, "a", 0).await;
        for round in 0..200 {
            let written = client.put("other", "-", 0).await;
            call.send_message(&progress());
            let progress: WatchResponse = call.expect_message().await;
            assert_eq!(
                (progress.watch_id, progress.events.len()),
                (-1, 0),
                "round {round}"
            );
            assert!(revision(&progress) >= written);
        }
    });
}

#[test]
fn watchers_of_a_half_closed_stream_continue_until_they_are_cancelled() {
    with_member(async |client| {
        let mut call = watching(&client, "a", 0).await;
        call.send_message(&create("a", 0));
        let second: WatchResponse = call.expect_message().await;
        assert_eq!(second.watch_id, 1);
        call.send_message(&request(RequestUnion::CancelRequest(WatchCancelRequest {
            watch_id: 1,
        })));
        let canceled: WatchResponse = call.expect_message().await;
        assert!(canceled.canceled && canceled.watch_id == 1);
        call.half_close();
        client.put("a", "1", 0).await;
        let event: WatchResponse = call.expect_message().await;
        assert_eq!((event.watch_id, event.events.len()), (0, 1));
        assert!(call.gets_no_message::<WatchResponse>().await);
    });
}

#[test]
fn a_watch_that_starts_below_the_compaction_is_created_and_then_canceled() {
    with_member(async |client| {
        for _ in 0..5 {
            client.put("a", "1", 0).await;
        }
        client.compact(4).await;
        let mut call = watching(&client, "a", 3).await;
        let canceled: WatchResponse = call.expect_message().await;
        assert!(canceled.canceled && canceled.cancel_reason.is_empty());
        assert_eq!((canceled.compact_revision, revision(&canceled)), (4, 0));
        let mut call = watching(&client, "a", 4).await;
        let history: WatchResponse = call.expect_message().await;
        assert_eq!(history.events.len(), 3);
        assert!(
            history.events[0].prev_kv.is_none(),
            "the previous version is compacted"
        );
        assert!(history.events[1].prev_kv.is_some());
    });
}

#[test]
fn an_idle_watch_gets_progress_at_intervals_if_it_asked_for_it() {
    with_member(async |client| {
        let mut call = client.open(WATCH).await;
        let create = WatchCreateRequest {
            key: "a".into(),
            progress_notify: true,
            ..WatchCreateRequest::default()
        };
        call.send_message(&request(RequestUnion::CreateRequest(create)));
        let created: WatchResponse = call.expect_message().await;
        assert!(created.created);
        let written = client.put("other", "-", 0).await;
        loop {
            let progress: WatchResponse = call.expect_message().await;
            assert!(progress.events.is_empty() && progress.watch_id == 0);
            if revision(&progress) == written {
                break;
            }
        }
    });
}

#[test]
fn a_member_still_serves_after_thousands_of_cancelled_streams() {
    with_member(async |client| {
        for _ in 0..50 {
            let mut calls = Vec::new();
            for _ in 0..100 {
                let mut call = client.open(WATCH).await;
                call.send_message(&create("a", 0));
                calls.push(call);
            }
            client.put("a", "1", 0).await;
            let _: WatchResponse = calls[0].expect_message().await;
            calls.into_iter().for_each(Call::cancel);
        }
        let mut call = watching(&client, "a", 0).await;
        client.put("a", "2", 0).await;
        let event: WatchResponse = call.expect_message().await;
        assert_eq!(event.events.len(), 1);
    });
}

#[test]
fn a_member_stops_while_a_watch_is_open() {
    let mut held = None;
    with_member(async |client| held = Some(watching(&client, "a", 0).await));
    // The test's runtime has already ended the connection. The test only checks that stopping did
    // not hang.
    assert!(held.is_some());
}
