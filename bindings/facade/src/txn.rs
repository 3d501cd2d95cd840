//! Transactions.

use keystead_client::{OnceResult, Txn, TxnResult};

use crate::call::Call;
use crate::client::Client;

impl Client {
    /// Runs a transaction.
    pub fn txn(&self, txn: Txn) -> Call<TxnResult> {
        self.request(|client| async move { client.txn(txn).await })
    }

    /// Runs a transaction exactly once, even if connections break. It is sent again until its
    /// result is known or the deadline passes.
    pub fn once(&self, txn: Txn) -> Call<OnceResult> {
        self.call(|client| async move { client.once(txn).run().await })
    }
}
