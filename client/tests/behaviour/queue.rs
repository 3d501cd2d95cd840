//! Queues with an item that is being removed when the time limit ends.

use std::time::Duration;

use bytes::Bytes;
use keystead_proto::etcdserverpb::response_op::Response;
use keystead_proto::etcdserverpb::{RangeResponse, ResponseHeader, ResponseOp, TxnResponse};
use keystead_proto::mvccpb::KeyValue;

use crate::fake::framed;
use crate::member::{Call, Member, Reply, say};
use crate::time_limit::with_enough_time;

fn header() -> Option<ResponseHeader> {
    Some(ResponseHeader {
        revision: 9,
        ..Default::default()
    })
}

/// The response to a read of the queue.
fn items(item: Option<&'static str>) -> Reply {
    let kvs = item.map(|item| KeyValue {
        key: Bytes::from_static(b"jobs/1"),
        value: Bytes::from_static(item.as_bytes()),
        create_revision: 7,
        mod_revision: 7,
        ..Default::default()
    });
    say(&RangeResponse {
        header: header(),
        kvs: kvs.into_iter().collect(),
        ..Default::default()
    })
}

/// The response to the removal of the item.
fn item_removed() -> TxnResponse {
    let deleted = ResponseOp {
        response: Some(Response::ResponseDeleteRange(Default::default())),
    };
    TxnResponse {
        header: header(),
        succeeded: true,
        responses: vec![deleted],
    }
}

/// Dequeues from a member that confirms the removal only after `limit`.
async fn dequeue_with_late_removal(limit: Duration) -> Result<Bytes, String> {
    let late = limit + Duration::from_millis(200);
    let member = Member::start(move |call: &Call| match &call.method[..] {
        "Range" => items(Some("job")),
        "Txn" => Reply::Late(late, framed(&item_removed())),
        _ => Reply::Silence,
    })
    .await;
    let item = member.client().queue("jobs").dequeue_within(limit).await;
    let item = item.expect("it is answered");
    assert_eq!(member.calls("Txn").len(), usize::from(item.is_some()));
    item.ok_or("the queue was not read".to_owned())
}

#[tokio::test]
async fn an_item_being_removed_at_the_time_limit_is_not_lost() {
    let item = with_enough_time(Duration::from_millis(250), dequeue_with_late_removal).await;
    assert_eq!(item, "job");
    assert_eq!(dequeue_with_late_removal(Duration::ZERO).await, Ok(item));
}

#[tokio::test]
async fn a_limit_of_zero_reads_the_queue_once() {
    let member = Member::start(|call: &Call| match &call.method[..] {
        "Range" => items(None),
        _ => Reply::Silence,
    })
    .await;
    let queue = member.client().queue("jobs");
    let none = queue.dequeue_within(Duration::ZERO).await;
    assert_eq!(none.expect("it is answered"), None);
    assert_eq!(member.calls("Range").len(), 1);
    let none = queue.dequeue_within(Duration::from_millis(50)).await;
    assert_eq!(none.expect("it is no error"), None);
}
