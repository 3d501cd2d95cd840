//! KV.Compact: what it refuses, and what is readable at, below and above the compacted revision.

use keystead_proto::etcdserverpb::{CompactionRequest, HashKvRequest, RangeRequest};
use keystead_tests::on_both;

use super::requests::{compact, delete, everything, get, op, put, txn, watch};

#[tokio::test]
async fn a_new_store_accepts_one_compaction_at_revision_zero() {
    on_both(async |s| {
        for revision in [2, 0, 0, 1, 1, -1] {
            s.call(compact(revision)).await.ok();
        }
        s.call(put("a", "1")).await.ok();
        s.call(everything()).await.ok();
    })
    .await;
}

#[tokio::test]
async fn a_compaction_removes_earlier_revisions_and_keeps_its_own() {
    on_both(async |s| {
        for value in ["1", "2", "3"] {
            s.call(put("a", value)).await.ok();
            s.call(put("b", value)).await.ok();
        }
        s.call(delete("b")).await.ok();
        for revision in [9, 6, 6, 5, 8, 7, 8, 0, -3] {
            s.call(CompactionRequest {
                revision,
                physical: revision % 2 == 0,
            })
            .await
            .ok();
            for at in [5, 6, 7, 8] {
                s.call(RangeRequest {
                    revision: at,
                    ..everything()
                })
                .await
                .ok();
                s.call(txn(
                    vec![],
                    vec![op(RangeRequest {
                        revision: at,
                        ..get("a")
                    })],
                    vec![],
                ))
                .await
                .ok();
            }
        }
    })
    .await;
}

#[tokio::test]
async fn hashes_are_equal_around_a_compaction_at_a_tombstone() {
    on_both(async |s| {
        for value in ["1", "2", "3"] {
            s.call(put("a", value)).await.ok();
        }
        s.call(delete("a")).await.ok();
        s.call(put("b", "after")).await.ok();
        s.call(put("a", "back")).await.ok();
        for at in [0, 1, 2, 5, 7, 8] {
            s.call(HashKvRequest { revision: at }).await.ok();
        }
        for compacted in [3, 5, 6] {
            s.call(CompactionRequest {
                revision: compacted,
                physical: true,
            })
            .await
            .ok();
            for at in 0..=8 {
                s.call(HashKvRequest { revision: at }).await.ok();
            }
            let mut stream = s.watch();
            stream.create(s, watch("a", "", compacted));
            stream.next(s).await;
            stream
                .events(
                    s,
                    if compacted <= 5 {
                        2 + usize::from(compacted == 3)
                    } else {
                        1
                    },
                )
                .await;
        }
    })
    .await;
}

#[tokio::test]
async fn hashes_are_equal_after_compactions_that_remove_few_of_many_rows() {
    on_both(async |s| {
        let key = |number: i64| format!("k{:03}", number % 120);
        let mut revision = 1;
        for number in 0..120 {
            s.call(put(&key(number), "first")).await.ok();
            revision += 1;
        }
        for round in 0..12 {
            s.call(put(&key(round * 37), "again")).await.ok();
            s.call(delete(&key(round * 37))).await.ok();
            s.call(put(&key(round * 53), "other")).await.ok();
            revision += 3;
            let revision = revision - round % 3;
            let physical = true;
            s.call(CompactionRequest { revision, physical }).await.ok();
            s.call(HashKvRequest { revision }).await.ok();
        }
    })
    .await;
}
