//! Clients that put, compare-and-swap, delete and read a few keys through all members, and record
//! every operation.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use bytes::Bytes;
use keystead_proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use keystead_proto::etcdserverpb::kv_client::KvClient;
use keystead_proto::etcdserverpb::request_op::Request as AnyRequest;
use keystead_proto::etcdserverpb::response_op::Response as AnyResponse;
use keystead_proto::etcdserverpb::{
    Compare, DeleteRangeRequest, DeleteRangeResponse, LeaseRevokeRequest, PutRequest, PutResponse,
    RangeRequest, RangeResponse, RequestOp, ResponseHeader, TxnRequest,
};
use keystead_tests::{Kind, Random, Unary};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use tonic::transport::Channel;
use tonic::{Code, Status};

use super::history::{Found, Op, Operation, Outcome, Request, Response};
use super::observations::Observations;

pub const CLIENTS: usize = 12;
/// Few, so that clients conflict often.
const KEYS: u64 = 5;
const FIRST_KEY: &str = "k/";
/// The end of the range with all keys.
const END_KEY: &str = "k0";
/// After this time a client gives up, and the outcome is unknown.
pub const RESPONSE_TIMEOUT: Duration = Duration::from_millis(1200);
/// Large enough that a member which misses a few hundred writes needs a snapshot, and that the
/// snapshot takes several messages.
const VALUE_BYTES: usize = 3000;
/// The longest pause between two operations of one client.
const MAX_PAUSE_MILLIS: u64 = 24;

/// All clients of an epoch, which work until `finish`.
pub struct Clients {
    stop: Arc<AtomicBool>,
    tasks: Vec<JoinHandle<Vec<Operation>>>,
}

impl Clients {
    /// Recorded times count from `clock`.
    pub fn start(
        kind: Kind,
        channels: &[Channel],
        clock: Instant,
        random: &mut Random,
        observations: &Arc<Observations>,
    ) -> Clients {
        let stop = Arc::new(AtomicBool::new(false));
        let client = |number: usize| {
            let client = Client {
                number,
                tag: random.bits(),
                channels: channels.to_vec(),
                member: number % channels.len(),
                has_range_stream: kind == Kind::Keystead,
                clock,
                random: Random::new(random.bits()),
                known: HashMap::new(),
                operations: Vec::new(),
                observations: observations.clone(),
            };
            tokio::spawn(client.work(stop.clone()))
        };
        let tasks = (0..CLIENTS).map(client).collect();
        Clients { stop, tasks }
    }

    /// Waits for the operations in progress and returns all recorded ones.
    pub async fn finish(self) -> Vec<Operation> {
        self.stop.store(true, Relaxed);
        let mut all = Vec::new();
        for task in self.tasks {
            all.extend(task.await.expect("a client does not panic"));
        }
        all
    }
}

struct Client {
    number: usize,
    /// A part of every value, which makes values unique.
    tag: u64,
    channels: Vec<Channel>,
    member: usize,
    /// etcd 3.6 has none.
    has_range_stream: bool,
    clock: Instant,
    random: Random,
    /// The last mod revision that the client saw of each key; 0 if the key did not exist.
    known: HashMap<Bytes, i64>,
    operations: Vec<Operation>,
    observations: Arc<Observations>,
}

impl Client {
    async fn work(mut self, stop: Arc<AtomicBool>) -> Vec<Operation> {
        while !stop.load(Relaxed) {
            let request = self.random_request();
            let called = self.now();
            let outcome = self.send(&request).await;
            self.learn(&request, &outcome);
            self.operations.push(Operation {
                client: self.number,
                member: self.member,
                called,
                returned: self.now(),
                request,
                outcome,
            });
            // Otherwise a member that all clients have left would get none until the next fault.
            if self.random.one_in(16) {
                self.change_member();
            }
            sleep(Duration::from_millis(self.random.below(MAX_PAUSE_MILLIS))).await;
        }
        self.operations
    }

    fn now(&self) -> u64 {
        self.clock.elapsed().as_nanos() as u64
    }

    fn random_request(&mut self) -> Request {
        let key: Bytes = format!("{FIRST_KEY}{}", self.random.below(KEYS)).into();
        let alone = || Bytes::new();
        let end = || Bytes::from(END_KEY);
        match self.random.below(100) {
            0..30 => Request::Single(self.put(key, 'p')),
            30..50 => self.compare_and_swap(key),
            50..58 => Request::Single(Op::Delete {
                key,
                range_end: alone(),
            }),
            58..60 => Request::Single(Op::Delete {
                key,
                range_end: end(),
            }),
            60..72 => Request::Single(Op::Get {
                key,
                range_end: alone(),
            }),
            72..78 => self.compare_and_read(key),
            78..84 if self.has_range_stream => Request::Streamed(read_all()),
            78..90 => Request::Single(read_all()),
            _ => Request::Serializable(read_all()),
        }
    }

    /// A transaction without writes, which a member serves without the log.
    fn compare_and_read(&self, key: Bytes) -> Request {
        Request::Txn {
            expected: self.known.get(&key).copied().unwrap_or(0),
            then: vec![read_all()],
            otherwise: vec![read_all()],
            key,
        }
    }

    fn put(&self, key: Bytes, kind: char) -> Op {
        let unique = format!("{:016x}-{}-{kind}", self.tag, self.operations.len());
        let value = format!("{unique:-<VALUE_BYTES$}");
        Op::Put {
            key,
            value: value.into(),
            lease: 0,
        }
    }

    /// A transaction that writes two keys, so that the checker notices a half-applied one.
    fn compare_and_swap(&mut self, key: Bytes) -> Request {
        let other: Bytes = format!("{FIRST_KEY}pair").into();
        let expected = self.known.get(&key).copied().unwrap_or(0);
        let get = |key: &Bytes| Op::Get {
            key: key.clone(),
            range_end: Bytes::new(),
        };
        let mut then = vec![self.put(key.clone(), 't'), get(&key)];
        if self.random.one_in(2) {
            then.push(self.put(other, 'o'));
        } else {
            then.push(Op::Delete {
                key: other,
                range_end: Bytes::new(),
            });
        }
        Request::Txn {
            expected,
            then,
            otherwise: vec![get(&key)],
            key,
        }
    }

    async fn send(&mut self, request: &Request) -> Outcome {
        let channel = self.channels[self.member].clone();
        let response = timeout(RESPONSE_TIMEOUT, send(request, channel)).await;
        match response {
            Ok(Ok(response)) => Outcome::CallResult(response),
            Ok(Err(status)) => {
                self.change_member();
                // A dead member refuses connections at once; don't retry in a tight loop.
                sleep(Duration::from_millis(20)).await;
                if is_refusal(&status) {
                    Outcome::Refused
                } else {
                    Outcome::Unknown
                }
            }
            Err(_) => {
                self.change_member();
                Outcome::Unknown
            }
        }
    }

    /// Usually picks another member. Sometimes the client stays, so that it uses a member that has
    /// just returned.
    fn change_member(&mut self) {
        if !self.random.one_in(4) {
            self.member = self.random.below(self.channels.len() as u64) as usize;
        }
    }

    fn learn(&mut self, request: &Request, outcome: &Outcome) {
        let Outcome::CallResult(response) = outcome else {
            return;
        };
        let written = match request {
            Request::Single(Op::Put { key, .. }) => Some(key),
            Request::Txn { key, then, .. }
                if response.succeeded && matches!(then[0], Op::Put { .. }) =>
            {
                Some(key)
            }
            _ => None,
        };
        if let Some(key) = written {
            self.known.insert(key.clone(), response.revision);
            self.observations.record_write(self.member);
            return;
        }
        if let Request::Txn { key, .. } = request {
            self.known.insert(key.clone(), 0);
        }
        for kv in response.found.iter().flatten() {
            self.known.insert(kv.key.clone(), kv.mod_revision);
        }
    }
}

fn read_all() -> Op {
    Op::Get {
        key: FIRST_KEY.into(),
        range_end: END_KEY.into(),
    }
}

/// Whether the error guarantees that nothing was written: etcd returns these codes before it
/// proposes anything.
pub fn is_refusal(status: &Status) -> bool {
    matches!(
        status.code(),
        Code::ResourceExhausted | Code::FailedPrecondition
    )
}

/// Sends the request to a member and translates the response to the model's types.
pub async fn send(request: &Request, channel: Channel) -> Result<Response, Status> {
    let (header, succeeded, found) = match request {
        Request::Revoke(lease) => {
            let response = LeaseRevokeRequest { id: *lease }.send(channel).await?;
            (response.header, true, vec![])
        }
        Request::Single(op) | Request::Serializable(op) => {
            let serializable = matches!(request, Request::Serializable(_));
            match proto_request(op, serializable) {
                AnyRequest::RequestPut(put) => {
                    let response = put.send(channel).await?;
                    (response.header, true, vec![put_found(response)])
                }
                AnyRequest::RequestDeleteRange(delete) => {
                    let response = delete.send(channel).await?;
                    (response.header, true, vec![delete_found(response)])
                }
                AnyRequest::RequestRange(range) => {
                    let response = range.send(channel).await?;
                    (response.header, true, vec![range_found(response)])
                }
                AnyRequest::RequestTxn(_) => unreachable!("an Op is not a transaction"),
            }
        }
        Request::Streamed(op) => {
            let AnyRequest::RequestRange(range) = proto_request(op, false) else {
                unreachable!("only reads are streamed")
            };
            let response = range_stream(range, channel).await?;
            (response.header, true, vec![range_found(response)])
        }
        Request::Txn {
            key,
            expected,
            then,
            otherwise,
        } => {
            let response = txn(key, *expected, then, otherwise).send(channel).await?;
            let found = response.responses.into_iter().map(|it| match it.response {
                Some(AnyResponse::ResponsePut(it)) => put_found(it),
                Some(AnyResponse::ResponseDeleteRange(it)) => delete_found(it),
                Some(AnyResponse::ResponseRange(it)) => range_found(it),
                other => panic!("the answer has an unexpected type: {other:?}"),
            });
            (response.header, response.succeeded, found.collect())
        }
    };
    let revision = header.as_ref().map_or(0, |it: &ResponseHeader| it.revision);
    Ok(Response {
        revision,
        succeeded,
        found,
    })
}

/// Joins the parts of a stream. The last one has the header and the count.
async fn range_stream(request: RangeRequest, channel: Channel) -> Result<RangeResponse, Status> {
    let mut parts = KvClient::new(channel)
        .range_stream(request)
        .await?
        .into_inner();
    let mut kvs = Vec::new();
    while let Some(part) = parts.message().await? {
        let mut part = part.range_response.expect("each part has a range");
        kvs.append(&mut part.kvs);
        if part.header.is_some() {
            return Ok(RangeResponse { kvs, ..part });
        }
    }
    Err(Status::unavailable("the stream ended before its last part"))
}

fn proto_request(op: &Op, serializable: bool) -> AnyRequest {
    match op.clone() {
        Op::Put { key, value, lease } => AnyRequest::RequestPut(PutRequest {
            key,
            value,
            lease,
            prev_kv: true,
            ..Default::default()
        }),
        Op::Delete { key, range_end } => AnyRequest::RequestDeleteRange(DeleteRangeRequest {
            key,
            range_end,
            prev_kv: true,
        }),
        Op::Get { key, range_end } => AnyRequest::RequestRange(RangeRequest {
            key,
            range_end,
            serializable,
            ..Default::default()
        }),
    }
}

fn txn(key: &Bytes, expected: i64, then: &[Op], otherwise: &[Op]) -> TxnRequest {
    let ops = |ops: &[Op]| -> Vec<RequestOp> {
        let op = |op: &Op| RequestOp {
            request: Some(proto_request(op, false)),
        };
        ops.iter().map(op).collect()
    };
    TxnRequest {
        compare: vec![Compare {
            result: CompareResult::Equal.into(),
            target: CompareTarget::Mod.into(),
            key: key.clone(),
            target_union: Some(TargetUnion::ModRevision(expected)),
            ..Default::default()
        }],
        success: ops(then),
        failure: ops(otherwise),
    }
}

fn put_found(response: PutResponse) -> Found {
    response.prev_kv.into_iter().collect()
}

fn delete_found(response: DeleteRangeResponse) -> Found {
    assert_eq!(
        response.deleted,
        response.prev_kvs.len() as i64,
        "{response:?}"
    );
    response.prev_kvs
}

fn range_found(response: RangeResponse) -> Found {
    let is_complete = response.count == response.kvs.len() as i64 && !response.more;
    assert!(is_complete, "{response:?}");
    response.kvs
}
