//! Tests of the Lock service, and of the wait that Campaign shares with it.

use std::time::Duration;

use keystead_proto::etcdserverpb::{
    LeaseRevokeRequest, LeaseRevokeResponse, RangeRequest, RangeResponse,
};
use keystead_proto::mvccpb::KeyValue;
use keystead_proto::v3lockpb::{LockRequest, LockResponse, UnlockRequest, UnlockResponse};

use super::calls::{Call, Client, Ended, with_member};

const LOCK: &str = "/v3lockpb.Lock/Lock";
/// The methods that wait in a queue, and their errors for a waiter whose lease has ended. Both
/// accept a `LockRequest`, whose fields are the first ones of a `CampaignRequest`.
const WAITING_METHODS: [(&str, &str); 2] = [
    (LOCK, "mutex: session is expired"),
    ("/v3electionpb.Election/Campaign", "election: not leader"),
];

pub(super) async fn lock(client: &Client, lease: i64) -> Result<LockResponse, Ended> {
    client
        .unary(
            LOCK,
            &LockRequest {
                name: "door".into(),
                lease,
            },
        )
        .await
}

pub(super) async fn waiting(client: &Client, lease: i64) -> Call {
    waiting_in(LOCK, client, lease).await
}

async fn call_in(method: &str, client: &Client, lease: i64) -> Call {
    let mut call = client.open(method).await;
    call.send_message(&LockRequest {
        name: "door".into(),
        lease,
    });
    call.half_close();
    call
}

async fn waiting_in(method: &str, client: &Client, lease: i64) -> Call {
    let before = queue_length(client).await;
    let call = call_in(method, client, lease).await;
    while queue_length(client).await == before {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    call
}

async fn queue_length(client: &Client) -> usize {
    entries(client).await.len()
}

async fn entries(client: &Client) -> Vec<KeyValue> {
    let request = RangeRequest {
        key: "door/".into(),
        range_end: "door0".into(),
        ..RangeRequest::default()
    };
    let response: RangeResponse = client
        .unary("/etcdserverpb.KV/Range", &request)
        .await
        .expect("a range");
    response.kvs
}

#[test]
fn only_one_client_holds_a_lock_and_the_next_in_the_queue_follows() {
    with_member(async |client| {
        let (first, second) = (client.grant(60).await, client.grant(60).await);
        let held = lock(&client, first).await.expect("the lock is free");
        assert_eq!(held.key, format!("door/{first:x}"));
        let again = lock(&client, first)
            .await
            .expect("the lease holds the lock");
        assert_eq!(again.key, held.key);
        let mut next = waiting(&client.another().await, second).await;
        assert!(next.gets_no_message::<LockResponse>().await);
        let _: UnlockResponse = client
            .unary("/v3lockpb.Lock/Unlock", &UnlockRequest { key: held.key })
            .await
            .expect("unlocked");
        let held: LockResponse = next.expect_message().await;
        assert_eq!(held.key, format!("door/{second:x}"));
        let _: UnlockResponse = client
            .unary(
                "/v3lockpb.Lock/Unlock",
                &UnlockRequest {
                    key: "door/none".into(),
                },
            )
            .await
            .expect("unlocking an absent key succeeds");
    });
}

#[test]
fn a_client_without_a_lease_gets_one() {
    with_member(async |client| {
        let held = lock(&client, 0).await.expect("the lock is free");
        assert!(held.key.starts_with(b"door/") && held.key.len() > 5);
    });
}

#[test]
fn a_client_that_cancels_leaves_the_queue() {
    with_member(async |client| {
        // The leases outlast the test, so that no expiry shortens the queue.
        let holder = client.grant(3600).await;
        lock(&client, holder).await.expect("the lock is free");
        for (method, _) in WAITING_METHODS {
            println!("{method}");
            let lease = client.grant(3600).await;
            waiting_in(method, &client, lease).await.cancel();
            while queue_length(&client).await > 1 {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        }
    });
}

#[test]
fn a_repeated_call_keeps_the_place_of_its_lease_and_leaves_the_queue_when_it_is_cancelled() {
    with_member(async |client| {
        let holder = client.grant(3600).await;
        lock(&client, holder).await.expect("the lock is free");
        for (method, _) in WAITING_METHODS {
            let lease = client.grant(3600).await;
            let first = waiting_in(method, &client, lease).await;
            let repeated = call_in(method, &client, lease).await;
            while entries(&client).await.iter().all(|it| it.version == 1) {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            assert_eq!(queue_length(&client).await, 2);

            first.cancel();
            repeated.cancel();
            while queue_length(&client).await > 1 {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        }
    });
}

#[test]
fn a_waiter_keeps_waiting_for_the_holder_when_its_predecessor_leaves() {
    with_member(async |client| {
        let held = lock(&client, 0).await.expect("the lock is free");
        let predecessor = waiting(&client, client.grant(60).await).await;
        let mut last = waiting(&client, client.grant(60).await).await;
        predecessor.cancel();
        while queue_length(&client).await > 2 {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        assert!(last.gets_no_message::<LockResponse>().await);

        let released: UnlockResponse = client
            .unary("/v3lockpb.Lock/Unlock", &UnlockRequest { key: held.key })
            .await
            .expect("unlocked");
        let next: LockResponse = last.expect_message().await;
        let [released, granted] =
            [released.header, next.header].map(|it| it.expect("a header").revision);
        assert!(
            granted >= released,
            "granted at {granted}, before {released}"
        );
    });
}

#[test]
fn a_waiting_client_whose_lease_ends_does_not_get_the_lock() {
    with_member(async |client| {
        for (method, error) in WAITING_METHODS {
            let first = lock(&client, 0).await.expect("the lock is free");
            let lease = client.grant(60).await;
            let mut call = waiting_in(method, &client, lease).await;
            let _: LeaseRevokeResponse = client
                .unary(
                    "/etcdserverpb.Lease/LeaseRevoke",
                    &LeaseRevokeRequest { id: lease },
                )
                .await
                .expect("revoked");
            let _: UnlockResponse = client
                .unary("/v3lockpb.Lock/Unlock", &UnlockRequest { key: first.key })
                .await
                .expect("unlocked");
            assert!(call.next_message::<LockResponse>().await.is_none());
            assert_eq!(call.ended, Some((2, error.into())));
        }
        let unknown = lock(&client, 99).await.expect_err("no such lease");
        assert_eq!(unknown, (2, "etcdserver: requested lease not found".into()));
    });
}
