//! RangeStream: sends a range of any size in messages of about the size of a request, all read at
//! the same revision. Each chunk is a separate read, so the stream pins no data between them. If
//! compaction passes the revision, the stream ends with an error.

use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};
use keystead_mvcc::KeyValueRef;
use keystead_proto::etcdserverpb::RangeRequest;
use keystead_proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use keystead_state::{Auth, Caller, RangeResult, Refusal, ResponseBudget, range};

use super::budgeted_read::{BudgetedRead, Counted, at_once};
use super::kv::{read_barrier, read_range};
use super::range_response::stream_message;
use crate::budget::GRPC_COPIES;
use crate::error::GrpcStatus;
use crate::gate;
use crate::member::local_member::LocalMember;
use crate::member::serving::Needs;
use crate::net::Call;
use crate::net::grpc::{Incoming, Metadata, Outgoing};
use crate::threads::task::spawn_local;

/// The rows of the first chunk.
const INITIAL_ROWS: i64 = 10;
/// The most rows of a chunk, because a shard's thread may read it in one go.
const MAX_ROWS: i64 = 1000;

/// Serves the call in its own task.
pub(super) fn serve(member: &Arc<LocalMember>, call: Call) {
    let Ok((metadata, mut incoming, mut outgoing)) = call.stream() else {
        return;
    };
    let member = member.clone();
    outgoing.holds_memory_of(&member.budget.responses);
    spawn_local(async move {
        match stream(&member, &metadata, &mut incoming, &mut outgoing).await {
            Ok(()) => outgoing.finish(GrpcStatus::OK),
            Err(status) => outgoing.finish(status),
        }
    });
}

async fn stream(
    member: &Arc<LocalMember>,
    metadata: &Metadata,
    incoming: &mut Incoming,
    outgoing: &mut Outgoing,
) -> Result<(), GrpcStatus> {
    let request = read_range(incoming.message().await?.unwrap_or_default())?;
    refuse_unsupported_options(&request)?;
    if !request.serializable {
        if let Err(refused) = gate::check(member, Needs::Primary, metadata) {
            return Err(refused.after_pause(member).await);
        }
        read_barrier(member, metadata).await?;
    }
    let (key, range_end) = (request.key.clone(), request.range_end.clone());
    let may_read = |auth: &Auth, caller: Caller<'_>| auth.permit_read(caller, &key, &range_end);
    let mut access = member.admit(metadata, may_read).await?;
    let mut chunks = Chunks::new(request, member.config.max_request_bytes);
    while !chunks.done {
        let message = chunks.next(member).await?;
        access.check(may_read)?;
        member.require_role(Needs::Data)?;
        outgoing.try_send_framed(message);
        tokio::select! {
            biased;
            ready = outgoing.ready() => ready.map_err(|_| GrpcStatus::cancelled())?,
            lost = access.clone().ended(may_read) => return Err(lost.into()),
        }
    }
    Ok(())
}

fn refuse_unsupported_options(request: &RangeRequest) -> Result<(), GrpcStatus> {
    if request.sort_order() == SortOrder::Descend || request.sort_target() != SortTarget::Key {
        return Err(GrpcStatus::STREAM_SORT);
    }
    let filters = [
        request.min_mod_revision,
        request.max_mod_revision,
        request.min_create_revision,
        request.max_create_revision,
    ];
    if filters.iter().any(|revision| *revision != 0) {
        Err(GrpcStatus::STREAM_FILTER)
    } else {
        Ok(())
    }
}

/// The position in a streamed range.
struct Chunks {
    /// The request for the remaining keys. The first chunk fixes its revision.
    rest: RangeRequest,
    /// How many rows the client may still get. None if it set no limit.
    remaining: Option<i64>,
    /// The rows of the next chunk.
    rows: i64,
    sent: i64,
    /// The number of keys in `rest`. Only the first chunk counts them.
    unsent: Option<u64>,
    /// The store's revision at the first chunk. The last message carries it.
    first_revision: Option<i64>,
    target_bytes: usize,
    done: bool,
}

impl Chunks {
    fn new(request: RangeRequest, target_bytes: usize) -> Self {
        let remaining = (request.limit > 0).then_some(request.limit);
        Self {
            rest: request,
            remaining,
            rows: INITIAL_ROWS,
            sent: 0,
            unsent: None,
            first_revision: None,
            target_bytes,
            done: false,
        }
    }

    /// Reads the next chunk and encodes its message.
    async fn next(&mut self, member: &Arc<LocalMember>) -> Result<Bytes, Refusal> {
        let (response, memory) = loop {
            match self.read(member).await {
                Err(Refusal::ResponseTooLarge { .. }) if self.rows > 1 => self.rows /= 2,
                counted => break counted?,
            }
        };
        let message = self.encode(member, response);
        Ok(match memory {
            Some(memory) => memory.attach(message),
            None => message,
        })
    }

    async fn read(&self, member: &Arc<LocalMember>) -> Result<Counted<RangeResult>, Refusal> {
        let request = RangeRequest {
            limit: self.remaining.unwrap_or(i64::MAX).min(self.rows),
            ..self.rest.clone()
        };
        let unsent = self.unsent;
        let read = move |member: &LocalMember, response_budget: &mut ResponseBudget| {
            let store = member.reader.store();
            match unsent {
                Some(count) => range::with_count(store, &request, count, response_budget),
                None => range::within(store, &request, response_budget),
            }
        };
        match at_once(member, GRPC_COPIES, &read) {
            Some(counted) => counted,
            None => {
                BudgetedRead::new(member.clone(), GRPC_COPIES, read)
                    .finish()
                    .await
            }
        }
    }

    fn encode(&mut self, member: &LocalMember, mut response: RangeResult) -> Bytes {
        let first_revision = *self.first_revision.get_or_insert(response.current);
        if self.rest.revision <= 0 {
            self.rest.revision = response.current;
        }
        let read = response.rows.len() as i64;
        self.remaining = self.remaining.map(|remaining| remaining - read);
        self.done = !response.more || self.remaining == Some(0);
        if self.done {
            response.count += self.sent;
            return stream_message(Some(member.headers.at(first_revision)), &response);
        }
        self.sent += read;
        self.unsent = u64::try_from(response.count - read).ok();
        self.advance(&response);
        response.more = false;
        response.count = 0;
        stream_message(None, &response)
    }

    /// Moves to the next key, and adapts the chunk size to the size of the last chunk.
    fn advance(&mut self, response: &RangeResult) {
        let bytes: usize = response.rows.iter().map(|row| row.payload.len()).sum();
        if bytes < self.target_bytes / 2 {
            self.rows = (self.rows * 2).min(MAX_ROWS);
        } else if bytes > self.target_bytes * 2 {
            self.rows = (self.rows / 2).max(1);
        }
        let last = response
            .rows
            .last()
            .and_then(|row| KeyValueRef::decode(&row.payload).ok());
        if let Some(last) = last {
            // The smallest key after a key is the key followed by a zero byte.
            let mut next = BytesMut::with_capacity(last.key.len() + 1);
            next.extend_from_slice(last.key);
            next.put_u8(0);
            self.rest.key = next.freeze();
        }
    }
}
