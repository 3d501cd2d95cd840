//! Encodes RangeResponse by hand, because each stored row already is an encoded KeyValue and only
//! needs to be copied. Range and RangeStream use it.

use std::rc::Rc;
use std::sync::atomic::{AtomicI64, Ordering};

use bytes::{BufMut, Bytes, BytesMut};
use keystead_mvcc::{Query, Read, Row};
use keystead_proto::etcdserverpb::range_request::SortTarget;
use keystead_proto::etcdserverpb::{RangeRequest, ResponseHeader};
use keystead_proto::internal::Role;
use keystead_state::{RangeResult, Refusal, ResponseBudget, range};
use prost::Message;
use prost::encoding::{encode_varint, encoded_len_varint};

use super::store_reads::StoreReads;
use crate::auth::Caller;
use crate::log_text::shorten;
use crate::member::local_member::LocalMember;
use crate::member::serving::Needs;
use crate::net::Responder;
use crate::net::grpc::{PREFIX_BYTES, put_prefix};

/// Up to this many rows are read and encoded on the shard's thread. Larger responses get a reader
/// thread, so that listing the whole key space does not delay other calls.
const INLINE_ROWS: u64 = 1000;

const HEADER: u8 = 0x0a;
const KVS: u8 = 0x12;
const MORE: u8 = 0x18;
const COUNT: u8 = 0x20;

/// Responds to a range request if the caller has permission. The request must be checked, and the
/// applied state current enough for it.
pub(super) fn respond(
    member: &LocalMember,
    reads: &Rc<StoreReads>,
    request: RangeRequest,
    caller: Caller,
    responder: Responder,
) {
    let permitted = caller.permit(&member.reader, |auth, caller| {
        auth.permit_read(caller, &request.key, &request.range_end)
    });
    if let Err(refusal) = permitted {
        return responder.refuse(&refusal.into());
    }
    let is_large = is_large(member, &request);
    let page = Page {
        largest_bytes: member.budget.largest_response_bytes(responder.copies()),
        limit: AtomicI64::new(request.limit),
        request,
    };
    let read = move |member: &LocalMember, response_budget: &mut ResponseBudget| {
        encode(member, &page, &caller, response_budget)
    };
    if is_large {
        reads.respond_later(responder, read);
    } else {
        reads.respond(responder, read);
    }
}

/// Encodes a message of RangeStream with gRPC's prefix. Its only field is `range_response`.
pub(super) fn stream_message(header: Option<ResponseHeader>, response: &RangeResult) -> Bytes {
    let body = body_bytes(header.as_ref(), response);
    let length = 1 + encoded_len_varint(body as u64) + body;
    let mut frame = BytesMut::with_capacity(PREFIX_BYTES + length);
    put_prefix(&mut frame, length);
    put_length(&mut frame, 0x0a, body);
    put_body(&mut frame, header.as_ref(), response);
    frame.freeze()
}

/// A request whose limit is lowered until its rows fit in the memory budget. A client that sets a
/// limit continues while the response has `more`, but may never ask for fewer keys after an error.
/// kube-apiserver is such a client.
struct Page {
    request: RangeRequest,
    largest_bytes: usize,
    /// The limit in use, which the attempts of one read share.
    limit: AtomicI64,
}

impl Page {
    fn read(
        &self,
        member: &LocalMember,
        response_budget: &mut ResponseBudget,
    ) -> Result<RangeResult, Refusal> {
        let unspent = *response_budget;
        loop {
            let limit = self.limit.load(Ordering::Relaxed);
            let response = match limit == self.request.limit {
                true => read(member, &self.request, response_budget),
                false => read(
                    member,
                    &RangeRequest {
                        limit,
                        ..self.request.clone()
                    },
                    response_budget,
                ),
            };
            if response.is_ok()
                || limit <= 1
                || response_budget.needed_bytes() <= self.largest_bytes
            {
                return response;
            }
            if limit == self.request.limit {
                report_shortened(member, &self.request);
            }
            let rows = i64::try_from(count(member, &self.request)).unwrap_or(limit);
            self.limit
                .store((limit.min(rows) / 2).max(1), Ordering::Relaxed);
            *response_budget = unspent;
        }
    }
}

fn report_shortened(member: &LocalMember, request: &RangeRequest) {
    member.metrics.shortened_pages.add(1);
    tracing::warn!(
        key = shorten(&String::from_utf8_lossy(&request.key)),
        limit = request.limit,
        "shortened a page that does not fit in the memory budget"
    );
}

fn encode(
    member: &LocalMember,
    page: &Page,
    caller: &Caller,
    response_budget: &mut ResponseBudget,
) -> Result<Bytes, Refusal> {
    let response = page.read(member, response_budget)?;
    caller.still_permitted(&member.reader)?;
    let header = member.headers.at(response.current);
    let length = body_bytes(Some(&header), &response);
    let mut frame = BytesMut::with_capacity(PREFIX_BYTES + length);
    put_prefix(&mut frame, length);
    put_body(&mut frame, Some(&header), &response);
    Ok(frame.freeze())
}

/// A standby that loads a snapshot responds from its last whole revision.
fn read(
    member: &LocalMember,
    request: &RangeRequest,
    response_budget: &mut ResponseBudget,
) -> Result<RangeResult, Refusal> {
    let store = member.reader.store();
    if let Some(whole) = member.reader.whole_revision() {
        let unspent = *response_budget;
        let response = range::within(&store.view_at(whole), request, response_budget);
        // The end of the load compacts that revision.
        if member.reader.whole_revision() == Some(whole) {
            return response;
        }
        *response_budget = unspent;
    }
    let response = range::within(store, request, response_budget)?;
    // A load may have begun during the read. A held standby loads nothing.
    if !member.is_held() || member.role() == Role::Loading {
        member.require_role(Needs::Data)?;
    }
    Ok(response)
}

/// Whether the response may have too many rows for the shard's thread. Only ranges without a small
/// limit are counted, and counting is cheap.
fn is_large(member: &LocalMember, request: &RangeRequest) -> bool {
    let sorted = request.sort_target() != SortTarget::Key;
    let page = (1..=INLINE_ROWS as i64).contains(&request.limit) && !sorted;
    if request.range_end.is_empty() || request.count_only || page {
        return false;
    }
    count(member, request) > INLINE_ROWS
}

/// The number of keys in the range; 0 if the revision cannot be read.
fn count(member: &LocalMember, request: &RangeRequest) -> u64 {
    let query = Query {
        key: &request.key,
        end: &request.range_end,
        revision: request.revision,
        count_only: true,
        ..Query::default()
    };
    let page = member.reader.store().read(&query);
    page.map_or(0, |page| page.count)
}

fn body_bytes(header: Option<&ResponseHeader>, response: &RangeResult) -> usize {
    let field = |length: usize| 1 + encoded_len_varint(length as u64) + length;
    let header = header.map_or(0, |header| field(header.encoded_len()));
    let rows: usize = response
        .rows
        .iter()
        .map(|row: &Row| field(row.payload.len()))
        .sum();
    let count = if response.count == 0 {
        0
    } else {
        1 + encoded_len_varint(response.count as u64)
    };
    header + rows + 2 * usize::from(response.more) + count
}

fn put_body(frame: &mut BytesMut, header: Option<&ResponseHeader>, response: &RangeResult) {
    if let Some(header) = header {
        put_length(frame, HEADER, header.encoded_len());
        header.encode_raw(frame);
    }
    for row in &response.rows {
        put_length(frame, KVS, row.payload.len());
        frame.extend_from_slice(&row.payload);
    }
    if response.more {
        frame.extend_from_slice(&[MORE, 1]);
    }
    if response.count != 0 {
        frame.put_u8(COUNT);
        encode_varint(response.count as u64, frame);
    }
}

fn put_length(frame: &mut BytesMut, tag: u8, length: usize) {
    frame.put_u8(tag);
    encode_varint(length as u64, frame);
}

#[cfg(test)]
mod tests {
    use keystead_mvcc::{KeyValueRef, Revision};
    use keystead_proto::etcdserverpb::{RangeResponse, RangeStreamResponse};

    use super::*;

    fn result() -> RangeResult {
        let row = |key: &[u8], main: i64| {
            let mut payload = Vec::new();
            let value = vec![b'v'; 200];
            KeyValueRef {
                key,
                create_revision: main,
                mod_revision: main,
                version: 1,
                value: &value,
                lease: 0,
            }
            .encode_into(&mut payload);
            let revision = Revision { main, sub: 0 };
            Row {
                revision,
                previous: None,
                tombstone: false,
                payload: payload.into(),
                stamp: Default::default(),
            }
        };
        RangeResult {
            rows: vec![row(b"a", 2), row(b"b", 3)],
            more: true,
            count: 300,
            current: 9,
        }
    }

    #[test]
    fn hand_written_messages_equal_those_of_prost() {
        let response = result();
        let header = ResponseHeader {
            cluster_id: 1,
            member_id: u64::MAX,
            revision: 9,
            raft_term: 2,
        };
        let frame = stream_message(Some(header), &response);
        let message = RangeStreamResponse::decode(&frame[PREFIX_BYTES..]).expect("it is a message");
        assert_eq!(message.encode_to_vec(), frame[PREFIX_BYTES..]);
        let response: RangeResponse = message.range_response.expect("its only field");
        assert_eq!(response.header, Some(header));
        assert_eq!(
            (response.more, response.count, response.kvs.len()),
            (true, 300, 2)
        );
        assert_eq!(response.kvs[1].key, "b");
    }

    #[test]
    fn an_empty_response_is_an_empty_message() {
        let nothing = RangeResult {
            rows: Vec::new(),
            more: false,
            count: 0,
            current: 9,
        };
        assert_eq!(body_bytes(None, &nothing), 0);
    }
}
