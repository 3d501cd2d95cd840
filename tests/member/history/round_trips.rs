//! Properties of random histories, on Keystead and on etcd: undo and import each restore exactly an
//! earlier state.

use std::collections::BTreeMap;

use bytes::Bytes;
use keystead_client::{Client, Delete, KeyRange, Op, Put, Range, Scan, Txn};
use keystead_harness::{is_long, seed};
use keystead_history::{File, Import, Overrides, Prefix, Undo, export};
use keystead_tests::Random;

use super::{connect, on_each, revision};

const CHUNKS: [&[u8]; 7] = [b"a", b"/", b"\n", b"\\x41", b"\xff", b"\0", "é".as_bytes()];

/// Few enough choices that keys and values recur.
fn text(random: &mut Random) -> Vec<u8> {
    (0..random.below(3))
        .flat_map(|_| random.pick(&CHUNKS).to_vec())
        .collect()
}

/// Makes one revision that changes up to 40 keys below `a/`.
async fn change(client: &Client, random: &mut Random) -> i64 {
    let mut operations = BTreeMap::new();
    for number in 0..=random.below(40) {
        let key = Bytes::from([b"a/", &text(random)[..]].concat());
        let operation = match number > 0 && random.one_in(3) {
            true => Op::Delete(Delete::new(KeyRange::key(key.clone()))),
            false => Op::Put(Put::new(key.clone(), text(random))),
        };
        operations.entry(key).or_insert(operation);
    }
    let changed = client
        .txn(Txn::default().then(operations.into_values()))
        .await;
    changed.expect("a write").header.revision
}

async fn state(client: &Client, revision: i64) -> Vec<(Bytes, Bytes)> {
    let read = client
        .range(Range {
            revision,
            ..Range::new(KeyRange::all())
        })
        .await;
    let kvs = read.expect("a read").kvs.into_iter();
    kvs.map(|kv| (kv.key, kv.value)).collect()
}

fn rounds() -> usize {
    if is_long() { 200 } else { 5 }
}

#[tokio::test]
async fn undoing_the_latest_changes_in_turn_passes_through_each_earlier_state() {
    on_each(&[], async |server| {
        let (client, random) = (&connect(server), &mut Random::new(seed()));
        let undo = Undo {
            client,
            prefix: Prefix::default(),
            backup: None,
            overrides: Overrides::default(),
        };
        for _ in 0..rounds() {
            let mut changes = Vec::new();
            for _ in 0..5 {
                changes.push(change(client, random).await);
            }
            for changed in changes.into_iter().rev().take(4) {
                let plan = undo.revision(changed).await.expect("a plan");
                plan.apply(client, false).await.expect("applied");
                assert_eq!(state(client, 0).await, state(client, changed - 1).await);
            }
        }
    })
    .await;
}

#[tokio::test]
async fn importing_an_export_restores_its_state_in_one_revision() {
    on_each(&[], async |server| {
        let (client, random) = (&connect(server), &mut Random::new(seed()));
        let import = Import {
            prune: true,
            ..Import::default()
        };
        for _ in 0..4 * rounds() {
            let (exported, mut text) = (change(client, random).await, Vec::new());
            export(
                client,
                &Prefix {
                    bytes: "a/".into(),
                    is_raw: false,
                },
                Scan::default(),
                &mut text,
            )
            .await
            .expect("exported");
            let changed = change(client, random).await;
            let file = File::parse(str::from_utf8(&text).expect("text")).expect("a valid file");
            let plan = import.plan(client, file).await.expect("a plan");
            plan.apply(client, false).await.expect("applied");
            assert_eq!(state(client, 0).await, state(client, exported).await);
            assert!(revision(client).await <= changed + 1);
        }
    })
    .await;
}
