//! Software transactions: transfers between accounts keep their sum, and a compaction makes none of them fail.

use bytes::Bytes;
use tokio::time::{Instant, sleep};

use super::cluster::{Cluster, HOSTS};
use super::{assert_outage, cancellable, millis, simulate, together};
use crate::error::Result;
use crate::txn::stm::{Isolation, Stm};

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
