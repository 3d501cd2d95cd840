//! Watch: sends the events of each applied batch to the watchers of its keys.
//!
//! ```text
//! applier --Publisher--> HubQueue (one per shard) --> Hub --> send buffer of each Stream --> connection
//!                                                      ^
//!                                 Store --History-- catch-up of watchers that are behind
//! ```
//!
//! The hub works with revisions and knows nothing of gRPC calls. `service/watch.rs` passes it the
//! requests and sends out the buffers. `hub.rs` states the invariant that makes each event arrive
//! exactly once.
//!
//! 1. Sealing an entry yields its rows. The apply observer
//!    (`server/src/lifecycle/apply_observer.rs`) pushes them to each shard's queue (`hub_queue.rs`)
//!    with a single wake-up.
//! 2. The shard's hub (`hub.rs`) looks up the watchers of each key (`registry.rs`: a hash map for
//!    single keys, an interval tree for ranges), where watchers of the same range form one group.
//!    It encodes the event once (`event.rs`) and writes it to the streams of all watchers that are
//!    up to date. A large revision is shared by the streams of all shards instead of being copied
//!    (`shared_events.rs`).
//! 3. A watcher is a cursor, not a queue. One that starts in the past or reads slowly catches up by
//!    reading whole revisions from memory or LMDB (`catch_up.rs`), a bounded amount at a time,
//!    until it reaches the published revision. It does not delay other watchers. A revision with
//!    too many rows to hold them is read in parts (`oversized.rs`).
//! 4. A progress notification (`progress.rs`) is sent only after all events up to its revision have
//!    been sent on that stream. A progress request is dropped while a watcher is behind. The
//!    exception is a watcher that fell behind to read a previous value from disk: the response then
//!    follows its events.

mod catch_up;
mod create;
mod event;
mod history;
mod hub;
mod hub_queue;
mod hub_state;
mod intervals;
mod key_range;
mod live;
mod message;
mod metrics;
mod oversized;
mod progress;
mod queued_messages;
mod registry;
mod round;
mod send_buffer;
mod shared_events;
mod stream;
mod wait;
mod wait_request;

#[cfg(test)]
mod tests;

pub use create::Create;
pub(crate) use history::StoredHistory;
pub use history::{History, LaterRead};
pub use hub::Hub;
pub use hub_queue::{HubQueue, Publisher};
pub use hub_state::{Headers, Limits};
pub use key_range::{EmptyRange, KeyRange};
pub use metrics::WatchMetrics;
pub use queued_messages::Messages;
pub use shared_events::SharedEvents;
pub use stream::Stream;
pub use wait::{Changes, WaitError};
pub use wait_request::Change;
