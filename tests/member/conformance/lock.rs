//! The Lock service.

use keystead_proto::etcdserverpb::LeaseRevokeRequest;
use keystead_proto::v3lockpb::{LockRequest, UnlockRequest};
use keystead_tests::{Session, Unary, on_both};

use super::requests::{FROM_KEY, grant, put, range};

fn lock(name: &str, lease: i64) -> LockRequest {
    LockRequest {
        name: name.to_owned().into(),
        lease,
    }
}

#[tokio::test]
async fn a_lock_key_is_named_after_its_lease_and_the_next_waiter_gets_the_lock() {
    on_both(async |s| {
        s.call(grant(0x1f, 600)).await.ok();
        s.call(grant(0x2f, 600)).await.ok();
        let first = s.call(lock("l", 0x1f)).await.expect("the lock is free");
        s.call(range("l", FROM_KEY)).await.ok();
        let waiting = tokio::spawn(lock("l", 0x2f).send(s.channel()));
        let queued = async {
            while queue_length(s).await < 2 {
                tokio::time::sleep(std::time::Duration::from_millis(5)).await;
            }
        };
        tokio::time::timeout(std::time::Duration::from_secs(5), queued)
            .await
            .expect("the second client joins the queue");
        s.call(put("unrelated", "")).await.ok();
        s.call(UnlockRequest { key: first.key }).await.ok();
        let second = waiting
            .await
            .expect("the task does not panic")
            .expect("the second client gets the lock");
        s.note(format!(
            "next holder {:?} at {:?}",
            second.key,
            second.header.map(|header| header.revision)
        ));
        s.call(UnlockRequest {
            key: second.key.clone(),
        })
        .await
        .ok();
        s.call(UnlockRequest { key: second.key }).await.ok();
        s.call(range("l", FROM_KEY)).await.ok();
    })
    .await;
}

/// Keystead writes the key again, so the revisions differ.
#[tokio::test]
async fn locking_twice_with_one_lease_is_one_acquisition() {
    on_both(async |s| {
        s.call(grant(0x1f, 600)).await.ok();
        s.call(lock("l", 0x1f)).await.ok();
        let again = lock("l", 0x1f).send(s.channel()).await.expect("it holds");
        let held = range("l/", "l0").send(s.channel()).await.expect("a read");
        let held = held
            .kvs
            .iter()
            .map(|it| (&it.key, &it.value, it.lease, it.create_revision));
        s.note(format!("{:?} of {:?}", again.key, Vec::from_iter(held)));
    })
    .await;
}

/// The number of holders and waiters of the lock `l`. Not recorded, because the test polls it.
async fn queue_length(s: &Session) -> i64 {
    range("l/", "l0")
        .send(s.channel())
        .await
        .map_or(0, |response| response.count)
}

#[tokio::test]
async fn locking_without_a_lease_creates_one_and_an_expired_lease_is_refused() {
    on_both(async |s| {
        s.call(lock("l", 404)).await.ok();
        s.call(UnlockRequest { key: "".into() }).await.ok();
        let own = lock("own", 0)
            .send(s.channel())
            .await
            .expect("the server creates a lease");
        s.note(format!(
            "the key names a lease: {}",
            own.key.starts_with(b"own/")
        ));
        s.call(grant(0x5, 600)).await.ok();
        s.call(lock("", 0x5)).await.ok();
        s.call(LeaseRevokeRequest { id: 0x5 }).await.ok();
        s.call(range("l", "m")).await.ok();
    })
    .await;
}
