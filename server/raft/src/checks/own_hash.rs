//! The hash of this member's history.

use std::io;
use std::thread;

use keystead_mvcc::{HashKv, ReadError, Store};
use keystead_platform::lower_priority;
use tokio::sync::oneshot;

/// Computes a hash on a low-priority thread of its own. The thread is not joined when the member
/// stops.
pub(crate) async fn hash_store(store: Store, revision: i64) -> Result<HashKv, ReadError> {
    let (done, hashed) = oneshot::channel();
    let hashing = move || {
        lower_priority();
        // The caller may have stopped waiting.
        done.send(store.hash_kv(revision)).ok();
    };
    thread::Builder::new()
        .name("hash".to_owned())
        .spawn(hashing)
        .map_err(storage)?;
    hashed
        .await
        .unwrap_or_else(|_| Err(storage(io::Error::other("the hash thread panicked"))))
}

fn storage(error: io::Error) -> ReadError {
    ReadError::Storage(error.into())
}
