//! Clients that grant leases, attach keys, renew through any member, and then revoke the lease or
//! let it expire. Some leases stay until the run ends. The clients record all responses about
//! leases, and their operations on keys.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use bytes::Bytes;
use keystead_proto::etcdserverpb::LeaseGrantRequest;
use keystead_tests::{Random, Unary, keep_alive};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use tonic::Status;
use tonic::transport::Channel;

use super::clients::{RESPONSE_TIMEOUT, is_refusal, send};
use super::history::{Op, Operation, Outcome, Request};
use super::lease_rules::{LeaseRecord, Renewal};
use super::observations::Observations;

const CLIENTS: usize = 4;
/// Each client uses two keys with this prefix.
const FIRST_KEY: &str = "l/";
const END_KEY: &str = "l0";
/// Short, so that leases may expire during a fault.
const MAX_TTL_SECS: u64 = 3;
const MAX_KEEPALIVES: u64 = 12;
/// The TTL of a permanent lease, which outlives the run without renewals.
const PERMANENT_SECS: i64 = 100_000;

/// All lease clients of an epoch, which work until `finish`.
pub struct LeaseClients {
    stop: Arc<AtomicBool>,
    tasks: Vec<JoinHandle<LeaseClient>>,
}

impl LeaseClients {
    /// Recorded times count from `clock`. Client numbers begin with `first`.
    pub fn start(
        channels: &[Channel],
        clock: Instant,
        first: usize,
        random: &mut Random,
        observations: &Arc<Observations>,
    ) -> LeaseClients {
        let stop = Arc::new(AtomicBool::new(false));
        let client = |number: usize| {
            let client = LeaseClient {
                number: first + number,
                channels: channels.to_vec(),
                member: number % channels.len(),
                clock,
                random: Random::new(random.bits()),
                operations: Vec::new(),
                leases: Vec::new(),
                observations: observations.clone(),
            };
            tokio::spawn(client.work(stop.clone()))
        };
        let tasks = (0..CLIENTS).map(client).collect();
        LeaseClients { stop, tasks }
    }

    /// Waits for the requests in progress and returns all records. No lease is renewed afterwards.
    pub async fn finish(self) -> (Vec<Operation>, Vec<LeaseRecord>) {
        self.stop.store(true, Relaxed);
        let (mut operations, mut leases) = (Vec::new(), Vec::new());
        for task in self.tasks {
            let client = task.await.expect("a client does not panic");
            operations.extend(client.operations);
            leases.extend(client.leases);
        }
        (operations, leases)
    }
}

struct LeaseClient {
    number: usize,
    channels: Vec<Channel>,
    member: usize,
    clock: Instant,
    random: Random,
    operations: Vec<Operation>,
    leases: Vec<LeaseRecord>,
    observations: Arc<Observations>,
}

impl LeaseClient {
    async fn work(mut self, stop: Arc<AtomicBool>) -> LeaseClient {
        while !stop.load(Relaxed) {
            let Some(mut lease) = self.grant().await else {
                continue;
            };
            for key in 0..2 {
                self.put(key, lease.id).await;
            }
            if !lease.is_permanent {
                self.renew_for_a_while(&mut lease, &stop).await;
                if self.random.one_in(3) {
                    self.send(Request::Revoke(lease.id)).await;
                }
            }
            self.leases.push(lease);
        }
        self
    }

    fn now(&self) -> u64 {
        self.clock.elapsed().as_nanos() as u64
    }

    /// Returns the lease if the grant got a response. Otherwise the lease may exist too, so it is
    /// recorded here.
    async fn grant(&mut self) -> Option<LeaseRecord> {
        let is_permanent = self.random.one_in(8);
        let ttl = 1 + self.random.below(MAX_TTL_SECS) as i64;
        let id = (self.random.bits() >> 1) as i64;
        let request = LeaseGrantRequest {
            ttl: if is_permanent { PERMANENT_SECS } else { ttl },
            id,
        };
        let sent = self.now();
        let responded = self.call(request.send(self.channel())).await;
        let renewals = match &responded {
            Some(granted) => vec![Renewal {
                sent,
                returned: self.now(),
                ttl_secs: granted.ttl,
            }],
            None => vec![],
        };
        let lease = LeaseRecord {
            id,
            is_permanent,
            renewals,
        };
        if responded.is_none() {
            self.leases.push(lease);
            return None;
        }
        Some(lease)
    }

    async fn put(&mut self, key: u64, lease: i64) {
        let key = format!("{FIRST_KEY}{}/{key}", self.number);
        let value = format!("{lease:x}-{}", self.operations.len());
        self.send(Request::Single(Op::Put {
            key: key.into(),
            value: value.into(),
            lease,
        }))
        .await;
    }

    /// Renews the lease a few times and reads the keys of all leases.
    async fn renew_for_a_while(&mut self, lease: &mut LeaseRecord, stop: &AtomicBool) {
        for _ in 0..self.random.below(MAX_KEEPALIVES) {
            sleep(Duration::from_millis(50 + self.random.below(600))).await;
            if stop.load(Relaxed) {
                return;
            }
            self.member = self.random.below(self.channels.len() as u64) as usize;
            let sent = self.now();
            let responded = self.call(keep_alive(self.channel(), lease.id)).await;
            if let Some(ttl_secs) = responded {
                let returned = self.now();
                self.observations.record_keepalive(self.member);
                lease.renewals.push(Renewal {
                    sent,
                    returned,
                    ttl_secs,
                });
            }
            if self.random.one_in(2) {
                let all = Op::Get {
                    key: FIRST_KEY.into(),
                    range_end: Bytes::from(END_KEY),
                };
                self.send(Request::Single(all)).await;
            }
            if responded == Some(0) {
                return;
            }
        }
    }

    fn channel(&self) -> Channel {
        self.channels[self.member].clone()
    }

    async fn send(&mut self, request: Request) {
        let (called, member) = (self.now(), self.member);
        let response = timeout(RESPONSE_TIMEOUT, send(&request, self.channel())).await;
        let outcome = match response {
            Ok(Ok(response)) => Outcome::CallResult(response),
            Ok(Err(status)) if is_refusal(&status) => Outcome::Refused,
            _ => Outcome::Unknown,
        };
        self.operations.push(Operation {
            client: self.number,
            member,
            called,
            returned: self.now(),
            request,
            outcome,
        });
        if !matches!(self.operations.last(), Some(it) if matches!(it.outcome, Outcome::CallResult(_)))
        {
            self.change_member().await;
        }
    }

    /// Waits for a response. Changes the member after an error or a timeout.
    async fn call<T>(&mut self, response: impl Future<Output = Result<T, Status>>) -> Option<T> {
        match timeout(RESPONSE_TIMEOUT, response).await {
            Ok(Ok(response)) => Some(response),
            _ => {
                self.change_member().await;
                None
            }
        }
    }

    /// Picks another member after a short pause: a dead member refuses connections at once.
    async fn change_member(&mut self) {
        self.member = self.random.below(self.channels.len() as u64) as usize;
        sleep(Duration::from_millis(20)).await;
    }
}
