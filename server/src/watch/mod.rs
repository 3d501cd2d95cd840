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
mod progress;
mod queued_messages;
mod registry;
mod round;
mod send_buffer;
mod shared_events;
mod stream;
mod varint;
mod wait;
mod wait_request;

#[cfg(test)]
mod tests;

pub use create::Create;
pub(crate) use history::StoredHistory;
pub use history::{History, LaterRead};
pub use hub::Hub;
pub use hub_queue::{Batch, HubQueue, Publisher};
pub use hub_state::{Headers, Limits};
pub use key_range::{EmptyRange, KeyRange};
pub use metrics::WatchMetrics;
pub use queued_messages::Messages;
pub use shared_events::SharedEvents;
pub use stream::Stream;
pub use wait::{Changes, WaitError};
pub use wait_request::Change;
