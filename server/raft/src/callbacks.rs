//! The callbacks from consensus to the server: results of proposals, and changes of the applied
//! state.
//!
//! Implementations must not block or hold locks for long, because most calls come from the core
//! thread.

use std::pin::Pin;

use bytes::Bytes;
use keystead_state::{Applied, Outcome, Reader};
use keystead_storage::wal::EntryId;

/// Receives the results of proposals.
pub trait ReplySink: Send + Sync {
    /// Delivers results, each with the token of its proposal. Every proposal gets a response
    /// exactly once. All results of one log entry for this sink come in one call.
    ///
    /// Called on the core thread. If a proposal is refused immediately, it is called inside
    /// `propose` on the caller's thread.
    fn deliver(&self, replies: Vec<(u64, Outcome)>);

    /// Whether the caller of a proposal has stopped waiting. It may already have made a later
    /// write, which this one would overwrite. So the record is neither proposed nor sent to a
    /// leader from then on, and gets `Refusal::Timeout` instead.
    fn is_abandoned(&self, _token: u64) -> bool {
        false
    }
}

/// A response to another member that is still being computed.
pub type ResponseFuture = Pin<Box<dyn Future<Output = Option<Bytes>> + Send>>;

/// Follows this member's state. Calls are in order and on the core thread, unless a method says
/// otherwise.
pub trait Observer: Send + Sync {
    /// The stored state was opened. Called on the starting thread, before any entry is applied or
    /// any member connects.
    fn opened(&self, _reader: &Reader) {}

    /// A log entry was applied. Readers can already see it. The proposers get a response after this
    /// returns.
    fn applied(&self, entry: EntryId, applied: &Applied);

    /// The state was replaced by another member's snapshot. The entries between the old and the new
    /// state are not reported one by one. Readers already see the new state.
    fn restored(&self, reader: &Reader);

    /// Another member reports that this member was removed from the cluster. May be called on any
    /// thread and more than once.
    fn removed(&self);

    /// Responds to a request that another member sent to the leader; `None` if this member cannot
    /// respond to it.
    fn respond_to_request(&self, request: Bytes) -> ResponseFuture;

    /// This member's leadership or the term changed. `leading` is true once this member leads in
    /// `term` and has applied everything from earlier terms.
    fn leader_changed(&self, leading: bool, term: u64);
}
