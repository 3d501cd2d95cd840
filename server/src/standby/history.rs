//! Lets a promotion compare a standby's data with its source's: by their hashes, or key by key.

use bytes::Bytes;
use keystead_mvcc::{HashKv, Read, ReadError, Store};
use keystead_proto::etcdserverpb::RangeRequest;
use keystead_proto::mvccpb::KeyValue;
use keystead_state::{Refusal, ResponseBudget, range};

use super::{Standby, StandbyError};
use crate::threads::low_priority::spawn_low_priority;

/// The most keys of a page.
const PAGE_KEYS: usize = 1000;
/// The most bytes of a page with several keys. Every source can respond with this much.
const PAGE_BYTES: usize = 1 << 20;
/// The lowest key. As the end of a range, it means that there is no upper bound.
const UNBOUNDED: &[u8] = b"\0";

/// Consecutive keys of one revision.
pub struct Page {
    /// The request for which an identical store returns the same keys.
    pub request: RangeRequest,
    /// The keys and their values.
    pub kvs: Vec<KeyValue>,
    /// The first key of the next page, if there is one.
    pub next: Option<Bytes>,
}

impl Standby {
    /// The result of HashKV at `revision`.
    ///
    /// # Errors
    /// [`StandbyError::Refused`] if the store does not have the revision.
    pub async fn hash(&self, revision: i64) -> Result<HashKv, StandbyError> {
        self.read(move |store| Ok(hash(store, revision)?)).await
    }

    /// The keys of `revision` from `first` on, or from the beginning.
    ///
    /// # Errors
    /// [`StandbyError::Refused`] if the store does not have the revision.
    pub async fn page(&self, revision: i64, first: Option<Bytes>) -> Result<Page, StandbyError> {
        let first = first.unwrap_or(Bytes::from_static(UNBOUNDED));
        self.read(move |store| page(store, revision, first)).await
    }

    async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Store) -> Result<T, Refusal> + Send + 'static,
    ) -> Result<T, StandbyError> {
        let store = self.reader.store().clone();
        let read = spawn_low_priority(move || read(&store)).await;
        Ok(read.map_err(|_| Refusal::Stopped)??)
    }
}

/// For the revision of a compaction, a store responds with the hash from before it, unless it is
/// asked for its newest.
fn hash(store: &Store, revision: i64) -> Result<HashKv, ReadError> {
    if store.current() == revision {
        let newest = store.hash_kv(0)?;
        if newest.hash_revision == revision {
            return Ok(newest);
        }
    }
    store.hash_kv(revision)
}

fn page(store: &Store, revision: i64, first: Bytes) -> Result<Page, Refusal> {
    let mut keys = PAGE_KEYS;
    loop {
        match page_of(keys, store, revision, first.clone()) {
            Err(Refusal::ResponseTooLarge { .. }) if keys > 1 => keys /= 2,
            page => return page,
        }
    }
}

/// The range has an end and no limit, because a store counts all keys of a range.
fn page_of(max_keys: usize, store: &Store, revision: i64, first: Bytes) -> Result<Page, Refusal> {
    let (mut keys, mut next) = (0, None);
    let view = store.view_at(revision.min(store.current()));
    view.metas_in(&first, UNBOUNDED, &mut |key, _| {
        keys += 1;
        next = (keys > max_keys).then(|| Bytes::copy_from_slice(key));
        next.is_none()
    })?;
    let request = RangeRequest {
        key: first,
        range_end: next.clone().unwrap_or(Bytes::from_static(UNBOUNDED)),
        revision,
        ..RangeRequest::default()
    };
    let mut response_budget =
        ResponseBudget::new(if max_keys > 1 { PAGE_BYTES } else { usize::MAX });
    let kvs = range::within(store, &request, &mut response_budget)?
        .into_response()?
        .kvs;
    Ok(Page { request, kvs, next })
}
