//! Software transactions: transfers between accounts keep their sum, and a compaction makes none of
//! them fail.

use bytes::Bytes;
use tokio::time::{Instant, sleep};

use super::cluster::{Cluster, HOSTS};
use super::{assert_outage, cancellable, millis, secs, simulate, together, without_faults};
use crate::txn::stm::{Isolation, Stm};
use crate::txn::swap::Change;
use crate::types::error::{Kind, Result};

const ACCOUNTS: usize = 12;

fn balance(value: &Bytes) -> i64 {
    String::from_utf8_lossy(value).parse().expect("a number")
}

async fn transfer(stm: Stm) -> Result<()> {
    for amount in [-1, 1] {
        let account = fastrand::usize(..ACCOUNTS).to_string();
        let before = stm.get(account.clone()).await?.as_ref().map_or(0, balance);
        stm.put(account, (before + amount).to_string());
        sleep(millis(1500)).await;
    }
    Ok(())
}

#[test]
fn transactions_keep_their_invariants() {
    simulate(async |cluster, end| {
        together((0..HOSTS).map(async |host| {
            let client = Cluster::client(host);
            while Instant::now() < end {
                if let Some(Err(error)) =
                    cancellable(client.stm(Isolation::default(), transfer)).await
                {
                    assert_outage(&error);
                }
                assert_eq!(
                    cluster
                        .store()
                        .keys
                        .values()
                        .map(|kv| balance(&kv.value))
                        .sum::<i64>(),
                    0
                );
                sleep(millis(500)).await;
            }
        }))
        .await;
        assert!(
            cluster.store().revision() > 5,
            "the faults leave too few transfers"
        );
    });
}

#[test]
fn a_slow_function_that_always_conflicts_runs_64_times() {
    without_faults(async |cluster| {
        let conflict = |stm: Stm| async move {
            stm.get("key").await?;
            sleep(secs(5)).await;
            cluster.shared.write(|store| store.set("key", "other"));
            stm.put("key", "own");
            Result::Ok(())
        };
        let client = Cluster::client(0).with_deadline(secs(60));
        let failed: Result<_> = client.stm(Isolation::default(), conflict).await;
        assert_eq!(failed.err().map(|it| it.kind), Some(Kind::CompareFailed));
        assert_eq!(cluster.store().keys[&b"key"[..]].version, 64);
    });
}

#[test]
fn an_update_returns_the_value_of_the_attempt_that_was_written() {
    without_faults(async |cluster| {
        let client = Cluster::client(0);
        let counted = client.update_and_get("key", |current| {
            if current.is_none() {
                cluster.shared.write(|store| store.set("key", "41"));
            }
            let next = current.map_or(0, |kv| balance(&kv.value)) + 1;
            Change::Put(next.to_string().into())
        });
        assert_eq!(counted.await, Ok(Some("42".into())));
        for (change, value) in [(Change::Keep, Some("42".into())), (Change::Delete, None)] {
            assert_eq!(
                client.update_and_get("key", |_| change.clone()).await,
                Ok(value)
            );
        }
    });
}
