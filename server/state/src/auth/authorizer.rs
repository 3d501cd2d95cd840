//! Checks the permissions that a request needs, in etcd's order.
//!
//! The applier checks each request before it changes anything, with the same result on every
//! member. Services check reads. While authentication is disabled nothing is checked.

use std::cell::Cell;

use keystead_proto::etcdserverpb::request_op::Request;
use keystead_proto::etcdserverpb::{DeleteRangeRequest, PutRequest, RequestOp, TxnRequest};

use super::grants::Grants;
use super::policy::{Auth, Caller};
use super::ranges::Ranges;
use crate::Refusal;
use crate::lease::LeaseTable;

/// Checks the permissions of one caller.
pub(crate) struct Authorizer<'a> {
    pub(crate) auth: &'a Auth,
    pub(crate) lease_table: &'a LeaseTable,
    pub(crate) caller: Caller<'a>,
    /// The last lease whose keys the caller may all write. It saves repeated checks when each put
    /// of a transaction names the same lease.
    pub(crate) writable: Cell<i64>,
}

impl Authorizer<'_> {
    /// A put with a lease needs write permission on all keys of the lease. Otherwise the caller
    /// could delete them by revoking the lease.
    pub(crate) fn put(&self, put: &PutRequest) -> Result<(), Refusal> {
        self.write(&put.key, b"")?;
        self.lease_write(put.lease)?;
        self.read_prev(put.prev_kv, &put.key, b"")
    }

    pub(crate) fn delete_range(&self, delete: &DeleteRangeRequest) -> Result<(), Refusal> {
        self.write(&delete.key, &delete.range_end)?;
        self.read_prev(delete.prev_kv, &delete.key, &delete.range_end)
    }

    /// Checks both branches, whichever will run.
    pub(crate) fn txn(&self, txn: &TxnRequest) -> Result<(), Refusal> {
        for compare in &txn.compare {
            self.read(&compare.key, &compare.range_end)?;
        }
        txn.success
            .iter()
            .chain(&txn.failure)
            .try_for_each(|op| self.op(op))
    }

    fn op(&self, op: &RequestOp) -> Result<(), Refusal> {
        match &op.request {
            Some(Request::RequestRange(range)) => self.read(&range.key, &range.range_end),
            Some(Request::RequestPut(put)) => self.put(put),
            Some(Request::RequestDeleteRange(delete)) => self.delete_range(delete),
            Some(Request::RequestTxn(txn)) => self.txn(txn),
            None => Ok(()),
        }
    }

    /// Revoking or renewing a lease needs write permission on all its keys. A lease that does not
    /// exist passes; the applier refuses it.
    pub(crate) fn lease_write(&self, id: i64) -> Result<(), Refusal> {
        if id != self.writable.get() {
            self.all_keys(id, Grants::writable)?;
            self.writable.set(id);
        }
        Ok(())
    }

    /// Listing the keys of a lease needs read permission on all of them.
    pub(crate) fn lease_read(&self, id: i64) -> Result<(), Refusal> {
        self.all_keys(id, Grants::readable)
    }

    pub(crate) fn admin(&self) -> Result<(), Refusal> {
        self.auth.permit_admin(self.caller.user)
    }

    /// `prev_kv` needs read permission.
    fn read_prev(&self, prev_kv: bool, key: &[u8], end: &[u8]) -> Result<(), Refusal> {
        if !prev_kv {
            return Ok(());
        }
        self.read(key, end)
    }

    fn read(&self, key: &[u8], end: &[u8]) -> Result<(), Refusal> {
        self.auth.permit_read(self.caller, key, end)
    }

    fn write(&self, key: &[u8], end: &[u8]) -> Result<(), Refusal> {
        self.auth.permit_write(self.caller, key, end)
    }

    /// Checks that all keys of a lease are in the caller's `ranges`. As in etcd, a caller with the
    /// role root always passes, and a lease without keys is open to every caller.
    ///
    /// A permitted key proves all keys up to the end of its range, so the cost does not grow with
    /// the lease.
    fn all_keys(&self, id: i64, ranges: fn(&Grants) -> &Ranges) -> Result<(), Refusal> {
        if id == 0 || self.admin().is_ok() {
            return Ok(());
        }
        let Some(mut key) = self.lease_table.first_key_from(id, b"") else {
            return Ok(());
        };
        self.auth.permit(self.caller, |grants| {
            while let Some(gap) = ranges(grants).next_gap(&key) {
                if gap == key {
                    return false;
                }
                match self.lease_table.first_key_from(id, gap) {
                    Some(next) => key = next,
                    None => break,
                }
            }
            true
        })
    }
}
