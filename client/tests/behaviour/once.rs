//! Exactly-once transactions, against a store that loses requests and responses. A lost request may
//! still arrive after a later copy has been completed.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use keystead_client::{Compare, Op, Put, Txn};
use keystead_proto::etcdserverpb::compare::{CompareResult, TargetUnion};
use keystead_proto::etcdserverpb::request_op::Request;
use keystead_proto::etcdserverpb::response_op::Response;
use keystead_proto::etcdserverpb::{
    LeaseGrantResponse, PutResponse, RangeResponse, ResponseHeader, ResponseOp, TxnRequest,
    TxnResponse,
};
use keystead_proto::mvccpb::KeyValue;

use crate::member::{Call, Member, Reply, say};

const SEEDS: u64 = 6;
const TRANSACTIONS: usize = 16;
/// Time limit for a transaction, including all retries.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A store that supports the operations of these transactions.
#[derive(Default)]
struct Store {
    revision: i64,
    keys: BTreeMap<Bytes, KeyValue>,
    /// Requests that the client considers failed, and that arrive later.
    late: Vec<TxnRequest>,
}

impl Store {
    fn run(&mut self, txn: &TxnRequest) -> TxnResponse {
        self.revision += 1;
        self.branch(txn)
    }

    fn branch(&mut self, txn: &TxnRequest) -> TxnResponse {
        let succeeded = txn.compare.iter().all(|compare| {
            let stored = self.keys.get(&compare.key);
            match (&compare.target_union, compare.result()) {
                (Some(TargetUnion::CreateRevision(0)), CompareResult::Equal) => stored.is_none(),
                (Some(TargetUnion::CreateRevision(0)), CompareResult::Greater) => stored.is_some(),
                (Some(TargetUnion::Value(value)), CompareResult::Less) => {
                    stored.is_some_and(|kv| kv.value < *value)
                }
                other => panic!("unexpected compare: {other:?}"),
            }
        });
        let ops = if succeeded {
            &txn.success
        } else {
            &txn.failure
        };
        let responses = ops.iter().map(|op| ResponseOp {
            response: op.request.as_ref().map(|request| self.op(request)),
        });
        TxnResponse {
            responses: responses.collect(),
            header: self.header(),
            succeeded,
        }
    }

    fn op(&mut self, request: &Request) -> Response {
        match request {
            Request::RequestPut(put) => {
                let revision = self.revision;
                let kv = self.keys.entry(put.key.clone()).or_insert(KeyValue {
                    key: put.key.clone(),
                    create_revision: revision,
                    ..Default::default()
                });
                kv.value = put.value.clone();
                kv.mod_revision = revision;
                kv.version += 1;
                Response::ResponsePut(PutResponse {
                    header: self.header(),
                    prev_kv: None,
                })
            }
            Request::RequestRange(range) => Response::ResponseRange(RangeResponse {
                kvs: self.keys.get(&range.key).cloned().into_iter().collect(),
                ..Default::default()
            }),
            Request::RequestTxn(txn) => Response::ResponseTxn(self.branch(txn)),
            other => panic!("unexpected operation: {other:?}"),
        }
    }

    fn header(&self) -> Option<ResponseHeader> {
        Some(ResponseHeader {
            revision: self.revision,
            ..Default::default()
        })
    }

    /// Decides at random whether a request, its response, both or neither are lost.
    fn deliver(&mut self, txn: TxnRequest, random: &mut fastrand::Rng) -> Reply {
        if !self.late.is_empty() && random.bool() {
            let late = self.late.swap_remove(random.usize(..self.late.len()));
            self.run(&late);
        }
        // Unlike a reset, this error does not make the client eject the endpoint.
        let lost = Reply::Fail(4, "context deadline exceeded");
        match random.u8(..16) {
            0 => Reply::Reset,
            1 => lost,
            2 | 3 => {
                self.late.push(txn);
                lost
            }
            4..7 => {
                self.run(&txn);
                lost
            }
            _ => say(&self.run(&txn)),
        }
    }
}

/// A transaction that writes its own key in both branches.
fn mark(number: usize) -> Txn {
    let put = Op::Put(Put::new(key(number), "ran"));
    let compare = match number % 2 {
        0 => Compare::missing("never"),
        _ => Compare::present("never"),
    };
    Txn::when([compare]).then([put.clone()]).otherwise([put])
}

fn key(number: usize) -> String {
    format!("mark/{number}")
}

#[tokio::test]
async fn every_transaction_runs_exactly_once_despite_lost_and_late_requests() {
    let first = keystead_harness::seed();
    join_all((first..first + SEEDS).map(run)).await;
}

async fn run(seed: u64) {
    let store = Arc::new(Mutex::new(Store::default()));
    let stored = store.clone();
    let random = Mutex::new(fastrand::Rng::with_seed(seed));
    let member = Member::start(move |call: &Call| match call.method.as_str() {
        "LeaseGrant" => say(&LeaseGrantResponse {
            id: 0x2a,
            ttl: 600,
            ..Default::default()
        }),
        "Txn" => {
            let mut random = random
                .lock()
                .expect("no thread panicked while it held the lock");
            let mut store = stored
                .lock()
                .expect("no thread panicked while it held the lock");
            store.deliver(call.read(), &mut random)
        }
        _ => Reply::Silence,
    })
    .await;
    let client = member.client().with_deadline(TIMEOUT);
    let runs = (0..TRANSACTIONS).map(|number| {
        let once = client.once(mark(number));
        async move { once.run().await }
    });
    let results = join_all(runs).await;
    let mut store = store
        .lock()
        .expect("no thread panicked while it held the lock");
    // Run the requests that have not arrived yet.
    for late in std::mem::take(&mut store.late) {
        store.run(&late);
    }
    for (number, results) in results.into_iter().enumerate() {
        let results = results.expect("the result is known before the deadline");
        let stored = &store.keys[key(number).as_bytes()];
        assert_eq!(
            (stored.version, stored.mod_revision, number % 2 == 0),
            (1, results.header.revision, results.succeeded),
            "seed {seed}, transaction {number}"
        );
    }
}
