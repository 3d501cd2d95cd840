//! A model of etcd's store: keys with their history, transactions and leases. It does no I/O.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::{Bound, RangeBounds};
use std::time::Duration;

use bytes::Bytes;
use keystead_proto::etcdserverpb::compare::{CompareResult, TargetUnion};
use keystead_proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use keystead_proto::etcdserverpb::request_op::Request;
use keystead_proto::etcdserverpb::response_op::Response;
use keystead_proto::etcdserverpb::*;
use keystead_proto::mvccpb::event::EventType;
use keystead_proto::mvccpb::{Event, KeyValue};
use tokio::time::Instant;
use tonic::Code;

use crate::types::deadline;
use crate::types::mutex::Mutex;

/// The status of a refused request.
pub(super) type Refusal = (Code, &'static str);

const NO_LEASE: Refusal = (Code::NotFound, "etcdserver: requested lease not found");
const COMPACTED: Refusal = (
    Code::OutOfRange,
    "etcdserver: mvcc: required revision has been compacted",
);

#[derive(Default)]
pub(super) struct Store {
    pub(super) keys: BTreeMap<Bytes, KeyValue>,
    /// Every change with the key after it. A compaction hides history from clients, and not from
    /// the checks.
    history: Vec<(EventType, KeyValue)>,
    /// The positions in `history` of the changes of each key.
    versions: BTreeMap<Bytes, Vec<usize>>,
    pub(super) compacted: i64,
    /// The TTL and the expiry of each lease.
    leases: BTreeMap<i64, (Duration, Instant)>,
    grants: i64,
    /// How many keys were sorted by the revision of their last write, as those of a queue are.
    pub(super) sorted_keys: Mutex<usize>,
    pub(super) max_txn_ops: Option<usize>,
    /// Transactions may not put keys with this prefix.
    pub(super) forbidden: Option<&'static [u8]>,
}

impl Store {
    pub(super) fn revision(&self) -> i64 {
        self.history.last().map_or(1, |(_, kv)| kv.mod_revision)
    }

    pub(super) fn header(&self) -> Option<ResponseHeader> {
        Some(ResponseHeader {
            cluster_id: 1,
            member_id: 1,
            revision: self.revision(),
            raft_term: 1,
        })
    }

    /// The changes at `revision` and later.
    pub(super) fn changes_from(&self, revision: i64) -> &[(EventType, KeyValue)] {
        &self.history[self
            .history
            .partition_point(|(_, kv)| kv.mod_revision < revision)..]
    }

    /// The events that `watch` has not received, if it has all before its start revision.
    pub(super) fn events(&self, watch: &WatchCreateRequest) -> Vec<Event> {
        let changes = self.changes_from(watch.start_revision).iter();
        // The number of a filter is that of the events it removes.
        let changes = changes.filter(|(kind, kv)| {
            bounds(&watch.key, &watch.range_end).contains(&kv.key[..])
                && !watch.filters.contains(&(*kind as i32))
        });
        let event = |(kind, kv): &(EventType, KeyValue)| Event {
            r#type: *kind as i32,
            kv: Some(kv.clone()),
            prev_kv: None,
        };
        changes.map(event).collect()
    }

    /// Writes a key in a revision of its own.
    pub(super) fn set(&mut self, key: impl Into<Bytes>, value: impl Into<Bytes>) {
        let put = PutRequest {
            key: key.into(),
            value: value.into(),
            ..PutRequest::default()
        };
        self.put(&put).expect("it needs no lease");
    }

    /// Deletes a key in a revision of its own.
    pub(super) fn unset(&mut self, key: impl Into<Bytes>) {
        self.remove(key.into(), self.revision() + 1);
    }

    pub(super) fn range(&self, range: &RangeRequest) -> Result<RangeResponse, Refusal> {
        if range.revision != 0 && range.revision < self.compacted {
            return Err(COMPACTED);
        }
        let mut kvs = match range.revision {
            0 => self.current(&range.key, &range.range_end),
            revision => self.past(range, revision),
        };
        let count = kvs.len() as i64;
        kvs.retain(|kv| {
            !range.count_only
                && kv.mod_revision >= range.min_mod_revision
                && kv.create_revision >= range.min_create_revision
                && (range.max_create_revision == 0
                    || kv.create_revision <= range.max_create_revision)
                && (range.max_mod_revision == 0 || kv.mod_revision <= range.max_mod_revision)
        });
        match range.sort_target() {
            SortTarget::Create => kvs.sort_by_key(|kv| kv.create_revision),
            SortTarget::Mod => {
                *self.sorted_keys.lock() += count as usize;
                kvs.sort_by_key(|kv| kv.mod_revision);
            }
            _ => {}
        }
        if range.sort_order() == SortOrder::Descend {
            kvs.reverse();
        }
        let more = range.limit > 0 && kvs.len() as i64 > range.limit;
        if more {
            kvs.truncate(range.limit as usize);
        }
        let mut kvs = Vec::from_iter(kvs.into_iter().cloned());
        if range.keys_only {
            kvs.iter_mut().for_each(|kv| kv.value.clear());
        }
        Ok(RangeResponse {
            header: self.header(),
            kvs,
            more,
            count,
        })
    }

    pub(super) fn put(&mut self, put: &PutRequest) -> Result<PutResponse, Refusal> {
        self.put_at(put, self.revision() + 1)
    }

    pub(super) fn delete(&mut self, delete: &DeleteRangeRequest) -> DeleteRangeResponse {
        self.delete_at(delete, self.revision() + 1)
    }

    /// The recipes put the only operation that can fail first, so this undoes nothing.
    pub(super) fn txn(&mut self, txn: &TxnRequest) -> Result<TxnResponse, Refusal> {
        if self
            .max_txn_ops
            .is_some_and(|most| txn.success.len() > most)
        {
            return Err((
                Code::InvalidArgument,
                "etcdserver: too many operations in txn request",
            ));
        }
        let is_forbidden = txn
            .success
            .iter()
            .any(|op| match (&op.request, self.forbidden) {
                (Some(Request::RequestPut(put)), Some(prefix)) => put.key.starts_with(prefix),
                _ => false,
            });
        if is_forbidden {
            return Err((Code::PermissionDenied, "etcdserver: permission denied"));
        }
        self.txn_at(txn, self.revision() + 1)
    }

    fn txn_at(&mut self, txn: &TxnRequest, revision: i64) -> Result<TxnResponse, Refusal> {
        let succeeded = txn.compare.iter().all(|it| self.holds(it));
        let mut responses = Vec::new();
        for op in if succeeded {
            &txn.success
        } else {
            &txn.failure
        } {
            let response = match op.request.as_ref().expect("an operation") {
                Request::RequestRange(range) => Response::ResponseRange(self.range(range)?),
                Request::RequestPut(put) => Response::ResponsePut(self.put_at(put, revision)?),
                Request::RequestDeleteRange(delete) => {
                    Response::ResponseDeleteRange(self.delete_at(delete, revision))
                }
                Request::RequestTxn(txn) => Response::ResponseTxn(self.txn_at(txn, revision)?),
            };
            responses.push(ResponseOp {
                response: Some(response),
            });
        }
        Ok(TxnResponse {
            header: self.header(),
            succeeded,
            responses,
        })
    }

    pub(super) fn grant(&mut self, grant: &LeaseGrantRequest) -> LeaseGrantResponse {
        self.grants += 1;
        let id = if grant.id == 0 { self.grants } else { grant.id };
        let ttl = Duration::from_secs(grant.ttl.unsigned_abs());
        self.leases.insert(id, (ttl, Instant::now() + ttl));
        LeaseGrantResponse {
            header: self.header(),
            id,
            ttl: grant.ttl,
            error: String::new(),
        }
    }

    pub(super) fn renew(&mut self, id: i64) -> LeaseKeepAliveResponse {
        let ttl = self.leases.get_mut(&id).map_or(0, |(ttl, expiry)| {
            *expiry = Instant::now() + *ttl;
            ttl.as_secs() as i64
        });
        LeaseKeepAliveResponse {
            header: self.header(),
            id,
            ttl,
        }
    }

    pub(super) fn time_to_live(&self, request: &LeaseTimeToLiveRequest) -> LeaseTimeToLiveResponse {
        let lease = self.leases.get(&request.id);
        LeaseTimeToLiveResponse {
            header: self.header(),
            id: request.id,
            ttl: lease.map_or(-1, |(_, expiry)| deadline::left(*expiry).as_secs() as i64),
            granted_ttl: lease.map_or(0, |(ttl, _)| ttl.as_secs() as i64),
            keys: Vec::new(),
        }
    }

    pub(super) fn revoke(&mut self, id: i64) -> Result<LeaseRevokeResponse, Refusal> {
        self.leases.remove(&id).ok_or(NO_LEASE)?;
        let revision = self.revision() + 1;
        let attached = self.keys.values().filter(|kv| kv.lease == id);
        for key in Vec::from_iter(attached.map(|kv| kv.key.clone())) {
            self.remove(key, revision);
        }
        Ok(LeaseRevokeResponse {
            header: self.header(),
        })
    }

    pub(super) fn expire_leases(&mut self) {
        let expired = self
            .leases
            .iter()
            .filter(|(_, (_, expiry))| *expiry <= Instant::now());
        for id in Vec::from_iter(expired.map(|(id, _)| *id)) {
            self.revoke(id).expect("it exists");
        }
    }

    /// Gives every lease its full TTL, as a new leader does.
    pub(super) fn extend_leases(&mut self) {
        for (ttl, expiry) in self.leases.values_mut() {
            *expiry = Instant::now() + *ttl;
        }
    }

    fn current(&self, key: &[u8], end: &[u8]) -> Vec<&KeyValue> {
        let found = self.keys.range::<[u8], _>(bounds(key, end));
        found.map(|(_, kv)| kv).collect()
    }

    fn past(&self, range: &RangeRequest, revision: i64) -> Vec<&KeyValue> {
        let end = self.history.len() - self.changes_from(revision + 1).len();
        let bounds = bounds(&range.key, &range.range_end);
        let found = self.versions.range::<[u8], _>(bounds);
        let existing = found.filter_map(|(_, positions)| {
            let (kind, kv) = &self.history[*positions.iter().rfind(|it| **it < end)?];
            (*kind == EventType::Put).then_some(kv)
        });
        existing.collect()
    }

    fn put_at(&mut self, put: &PutRequest, revision: i64) -> Result<PutResponse, Refusal> {
        if put.lease != 0 && !self.leases.contains_key(&put.lease) {
            return Err(NO_LEASE);
        }
        let before = self.keys.get(&put.key);
        let kv = KeyValue {
            key: put.key.clone(),
            value: put.value.clone(),
            create_revision: before.map_or(revision, |kv| kv.create_revision),
            mod_revision: revision,
            version: before.map_or(0, |kv| kv.version) + 1,
            lease: before
                .filter(|_| put.ignore_lease)
                .map_or(put.lease, |kv| kv.lease),
        };
        self.keys.insert(kv.key.clone(), kv.clone());
        self.record(EventType::Put, kv);
        Ok(PutResponse {
            header: self.header(),
            prev_kv: None,
        })
    }

    fn delete_at(&mut self, delete: &DeleteRangeRequest, revision: i64) -> DeleteRangeResponse {
        let found = self.current(&delete.key, &delete.range_end);
        let deleted = found.len() as i64;
        for key in Vec::from_iter(found.iter().map(|kv| kv.key.clone())) {
            self.remove(key, revision);
        }
        DeleteRangeResponse {
            header: self.header(),
            deleted,
            prev_kvs: Vec::new(),
        }
    }

    fn remove(&mut self, key: Bytes, revision: i64) {
        self.keys.remove(&key);
        let kv = KeyValue {
            key,
            mod_revision: revision,
            ..KeyValue::default()
        };
        self.record(EventType::Delete, kv);
    }

    fn record(&mut self, kind: EventType, kv: KeyValue) {
        let positions = self.versions.entry(kv.key.clone()).or_default();
        positions.push(self.history.len());
        self.history.push((kind, kv));
    }

    fn holds(&self, compare: &Compare) -> bool {
        let missing = KeyValue::default();
        let mut kvs = self.current(&compare.key, &compare.range_end);
        if kvs.is_empty() {
            kvs.push(&missing);
        }
        kvs.iter().all(|kv| {
            let order = match compare.target_union.as_ref().expect("an operand") {
                TargetUnion::Version(version) => kv.version.cmp(version),
                TargetUnion::CreateRevision(revision) => kv.create_revision.cmp(revision),
                TargetUnion::ModRevision(revision) => kv.mod_revision.cmp(revision),
                TargetUnion::Value(value) => kv.value.cmp(value),
                TargetUnion::Lease(lease) => kv.lease.cmp(lease),
            };
            match compare.result() {
                CompareResult::Equal => order == Ordering::Equal,
                CompareResult::NotEqual => order != Ordering::Equal,
                CompareResult::Greater => order == Ordering::Greater,
                CompareResult::Less => order == Ordering::Less,
            }
        })
    }
}

fn bounds<'a>(start: &'a [u8], end: &'a [u8]) -> impl RangeBounds<[u8]> + 'a {
    let end = match end {
        [] => Bound::Included(start),
        [0] => Bound::Unbounded,
        _ => Bound::Excluded(end.max(start)),
    };
    (Bound::Included(start), end)
}
