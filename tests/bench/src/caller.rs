//! The unary workloads: builds each client's next request.

use anyhow::Result;
use bytes::Bytes;
use clap::ValueEnum;
use keystead_proto::etcdserverpb::request_op::Request as Operation;
use keystead_proto::etcdserverpb::{PutRequest, RangeRequest, RequestOp, TxnRequest};

use crate::pages::PAGE_KEYS;
use crate::values::Values;
use crate::wire::{Rpc, Server, frame};

/// The puts and bytes in a transaction of `fill`, within etcd's default limits.
const FILL_PUTS: usize = 128;
const FILL_BYTES: usize = 1 << 20;
/// A prime above any number of keys, so that its multiples reach each key once.
const SCATTER: u128 = 0x9E37_79B9_7F4A_7C55;
/// The prefix of all keys, and the end of its range.
pub const PREFIX: &[u8] = b"bench/";
const PREFIX_END: &[u8] = b"bench0";

/// The operation that a client repeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Workload {
    /// Put a random key.
    Put,
    /// Put every key once, in transactions of many puts.
    Fill,
    /// Read a random key, linearizable.
    Range,
    /// Read a random key, serializable.
    RangeSerializable,
    /// Read a page of 500 keys from a random start.
    List,
    /// Read the first key of the whole range, which also returns the count.
    LimitOne,
    /// Count the keys of the whole range.
    Count,
}

impl Workload {
    /// The name on the command line and in the report.
    pub fn name(self) -> String {
        self.to_possible_value()
            .map_or_else(String::new, |value| value.get_name().to_owned())
    }
}

/// The keys and values, which are the same for all clients.
#[derive(Clone)]
pub struct Shape {
    pub keys: u64,
    /// Where a pass over the keys begins.
    pub first_key: u64,
    /// Whether a pass writes the keys in a random order.
    pub is_scattered: bool,
    pub values: Values,
    pub value_bytes: usize,
}

impl Shape {
    fn key_in_pass(&self, number: u64) -> Bytes {
        match self.is_scattered {
            true => key((u128::from(number) * SCATTER % u128::from(self.keys)) as u64),
            false => key(number),
        }
    }
}

/// The RPCs of the unary workloads.
pub struct Rpcs {
    put: Rpc,
    range: Rpc,
    txn: Rpc,
}

impl Rpcs {
    pub fn new(server: Server) -> Result<Rpcs> {
        Ok(Rpcs {
            put: Rpc::new(server, "/etcdserverpb.KV/Put")?,
            range: Rpc::new(server, "/etcdserverpb.KV/Range")?,
            txn: Rpc::new(server, "/etcdserverpb.KV/Txn")?,
        })
    }
}

/// One client's state.
pub struct Caller {
    workload: Workload,
    shape: Shape,
    random: u64,
    /// For `fill`, the number of the next request.
    position: u64,
    stride: u64,
}

impl Caller {
    /// Creates client number `index` of `clients`.
    pub fn new(workload: Workload, shape: Shape, index: usize, clients: usize) -> Caller {
        let seed = (index as u64 + 1).wrapping_mul(0x9E37_79B9_7F4A_7C15);
        Caller {
            workload,
            shape,
            random: seed,
            position: index as u64,
            stride: clients as u64,
        }
    }

    /// Returns the next request. `None` means that a `fill` client has written its share of the
    /// keys.
    pub fn request<'a>(&mut self, rpcs: &'a Rpcs) -> Option<(&'a Rpc, Bytes)> {
        Some(match self.workload {
            Workload::Put => (&rpcs.put, self.put_random()),
            Workload::Fill => (&rpcs.txn, self.fill()?),
            Workload::Range => (&rpcs.range, self.read_random(false)),
            Workload::RangeSerializable => (&rpcs.range, self.read_random(true)),
            Workload::List => (&rpcs.range, self.page()),
            Workload::LimitOne => (
                &rpcs.range,
                whole_range(RangeRequest {
                    limit: 1,
                    ..Default::default()
                }),
            ),
            Workload::Count => (
                &rpcs.range,
                whole_range(RangeRequest {
                    count_only: true,
                    ..Default::default()
                }),
            ),
        })
    }

    fn put_random(&mut self) -> Bytes {
        let key = self.random_key();
        frame(&self.put(key))
    }

    fn put(&mut self, key: Bytes) -> PutRequest {
        let number = self.random();
        PutRequest {
            key,
            value: self.shape.values.get(number, self.shape.value_bytes),
            ..Default::default()
        }
    }

    /// The client's next `count` puts of a pass over all keys. Fewer at the end.
    fn next_puts(&mut self, count: u64) -> Vec<PutRequest> {
        let first = self.shape.first_key + self.position * count;
        self.position += self.stride;
        (first..self.shape.keys.min(first + count))
            .map(|number| self.put(self.shape.key_in_pass(number)))
            .collect()
    }

    fn fill(&mut self) -> Option<Bytes> {
        let count = (FILL_BYTES / self.shape.value_bytes.max(1)).clamp(1, FILL_PUTS);
        let puts = self.next_puts(count as u64).into_iter();
        let success: Vec<_> = puts
            .map(|put| RequestOp {
                request: Some(Operation::RequestPut(put)),
            })
            .collect();
        (!success.is_empty()).then(|| {
            frame(&TxnRequest {
                success,
                ..Default::default()
            })
        })
    }

    fn read_random(&mut self, serializable: bool) -> Bytes {
        frame(&RangeRequest {
            key: self.random_key(),
            serializable,
            ..Default::default()
        })
    }

    fn page(&mut self) -> Bytes {
        let last_start = self.shape.keys.saturating_sub(PAGE_KEYS as u64).max(1);
        let start = key(self.random() % last_start);
        whole_range(RangeRequest {
            key: start,
            limit: PAGE_KEYS,
            ..Default::default()
        })
    }

    fn random_key(&mut self) -> Bytes {
        let position = self.random() % self.shape.keys;
        key(position)
    }

    /// xorshift64*: fast, and random enough to spread keys.
    fn random(&mut self) -> u64 {
        self.random ^= self.random >> 12;
        self.random ^= self.random << 25;
        self.random ^= self.random >> 27;
        self.random.wrapping_mul(0x2545_F491_4F6C_DD1D) >> 11
    }
}

/// The key for a number. Keys have 18 bytes and sort like their numbers.
pub fn key(position: u64) -> Bytes {
    let mut key = *b"bench/000000000000";
    let mut rest = position;
    for digit in key[PREFIX.len()..].iter_mut().rev() {
        *digit = b'0' + (rest % 10) as u8;
        rest /= 10;
    }
    Bytes::copy_from_slice(&key)
}

fn whole_range(request: RangeRequest) -> Bytes {
    let start = if request.key.is_empty() {
        Bytes::from_static(PREFIX)
    } else {
        request.key.clone()
    };
    frame(&RangeRequest {
        key: start,
        range_end: Bytes::from_static(PREFIX_END),
        ..request
    })
}
