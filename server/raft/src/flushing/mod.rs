//! Background work after a write is acknowledged: the storage crate's flusher writes applied
//! changes to the store, with the member as its `host`. Then the log's older entries are purged.

pub(crate) mod host;
pub(crate) mod log_sync;
pub(crate) mod purge;
