//! Reads and writes of keys, with and without conditions.

use keystead_client::bytes::Bytes;
use keystead_client::{
    Compare, Delete, DeleteResult, Expected, Header, KeyRange, KeyValue, Op, OpResult, Put,
    PutResult, Range, RangeResult, Scan, Txn, TxnResult,
};

use crate::call::Call;
use crate::client::Client;
use crate::error::Error;
use crate::watch::Scanner;

impl Client {
    /// Reads one key.
    pub fn get_key(&self, key: Bytes) -> Call<Option<KeyValue>> {
        self.request(|client| async move { client.get(key).await })
    }

    /// Reads a range of keys, all at one revision.
    pub fn range(&self, range: Range) -> Call<RangeResult> {
        // Always on the I/O thread, which reads a large response in less than half the time that a
        // thread of Python needs.
        self.call(|client| async move { client.range(range).await })
    }

    /// Reads a range of any size in pages. Sends nothing until the first page is requested.
    pub fn scan(&self, scan: Scan) -> Scanner {
        Scanner::new(self.clone(), scan)
    }

    /// Writes one key.
    pub fn put(&self, put: Put) -> Call<PutResult> {
        self.request(|client| async move { client.put_with(put).await })
    }

    /// Writes one key if `expected` holds.
    ///
    /// # Errors
    /// `CompareFailed`: it did not hold. The error has the current key.
    pub fn put_if(&self, put: Put, expected: Expected) -> Call<PutResult> {
        let key = put.key.clone();
        self.change_if(key, expected, Op::Put(put), |header, done| match done {
            OpResult::Put(put) => Some(PutResult { header, ..put }),
            _ => None,
        })
    }

    /// Deletes keys.
    pub fn delete(&self, delete: Delete) -> Call<DeleteResult> {
        self.request(|client| async move { client.delete_with(delete).await })
    }

    /// Deletes one key if `expected` holds.
    ///
    /// # Errors
    /// `CompareFailed`: it did not hold. The error has the current key. `InvalidArgument`: the
    /// range has more than one key.
    pub fn delete_if(&self, delete: Delete, expected: Expected) -> Call<DeleteResult> {
        let key = delete.keys.key.clone();
        self.change_if(
            key,
            expected,
            Op::Delete(delete),
            |header, done| match done {
                OpResult::Delete(delete) => Some(DeleteResult { header, ..delete }),
                _ => None,
            },
        )
    }

    /// Runs `change` if `expected` holds, and reads the key otherwise. `done` takes the result of
    /// the change.
    fn change_if<T: Send + 'static>(
        &self,
        key: Bytes,
        expected: Expected,
        change: Op,
        done: fn(Header, OpResult) -> Option<T>,
    ) -> Call<T> {
        let read = Op::Range(Range::new(KeyRange::key(key.clone())));
        let txn = Txn::when([holds(key, expected)])
            .then([change])
            .otherwise([read]);
        Call::request(&self.0, move |client| async move {
            let TxnResult {
                header, results, ..
            } = client.txn(txn).await?;
            match results.into_iter().next() {
                Some(OpResult::Range(read)) => {
                    Err(Error::compare_failed(read.kvs.into_iter().next()))
                }
                changed => changed
                    .and_then(|changed| done(header, changed))
                    .ok_or_else(Error::mismatched_response),
            }
        })
    }
}

fn holds(key: Bytes, expected: Expected) -> Compare {
    use keystead_client::Relation::Equal;
    match expected {
        Expected::Missing => Compare::missing(key),
        Expected::Present => Compare::present(key),
        Expected::ModRevision(revision) => Compare::mod_revision(key, Equal, revision),
        Expected::Value(value) => Compare::value(key, Equal, value),
    }
}
