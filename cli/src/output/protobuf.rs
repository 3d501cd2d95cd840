//! The output format `protobuf`: etcd's encoded messages without separators, for results about
//! keys, watches and members.

use std::io::{self, Write};

use keystead_client::{
    DeleteResult, Event, EventKind, Header, Member, Members, OpResult, PutResult, RangeResult,
    TxnResult,
};
use keystead_proto::etcdserverpb::{
    self as pb, DeleteRangeResponse, MemberAddResponse, MemberListResponse, PutResponse,
    RangeResponse, ResponseHeader, ResponseOp, TxnResponse, WatchResponse, response_op,
};
use keystead_proto::mvccpb;
use prost::Message;

use super::Written;
use super::response::Response;

pub(super) fn write(out: &mut impl Write, response: &Response) -> io::Result<Written> {
    let message = match response {
        Response::Put(result) => put(result).encode_to_vec(),
        Response::Range(result) => range(result).encode_to_vec(),
        Response::Delete(result) => deleted(result).encode_to_vec(),
        Response::Txn(result) => txn(result).encode_to_vec(),
        Response::Watch(changes) => WatchResponse {
            header: header(&changes.header),
            events: changes.events.iter().map(event).collect(),
            compact_revision: changes.compact_revision,
            canceled: changes.cancelled,
            ..WatchResponse::default()
        }
        .encode_to_vec(),
        Response::Members(listed)
        | Response::MemberChanged {
            members: listed, ..
        } => members(listed).encode_to_vec(),
        Response::MemberAdded { added, .. } => MemberAddResponse {
            header: header(&added.header),
            member: Some(member(&added.member)),
            members: added.members.iter().map(member).collect(),
        }
        .encode_to_vec(),
        Response::Downgrade { cluster, .. } => pb::DowngradeResponse {
            header: header(&cluster.header),
            version: cluster.version.clone(),
        }
        .encode_to_vec(),
        _ => return Ok(Written::Unsupported),
    };
    out.write_all(&message)?;
    Ok(Written::Yes)
}

fn header(header: &Header) -> Option<ResponseHeader> {
    Some(ResponseHeader {
        cluster_id: header.cluster_id,
        member_id: header.member_id,
        revision: header.revision,
        raft_term: header.raft_term,
    })
}

fn put(result: &PutResult) -> PutResponse {
    PutResponse {
        header: header(&result.header),
        prev_kv: result.prev_kv.clone(),
    }
}

fn range(result: &RangeResult) -> RangeResponse {
    RangeResponse {
        header: header(&result.header),
        kvs: result.kvs.clone(),
        more: result.more,
        count: result.count,
    }
}

fn deleted(result: &DeleteResult) -> DeleteRangeResponse {
    DeleteRangeResponse {
        header: header(&result.header),
        deleted: result.deleted,
        prev_kvs: result.prev_kvs.clone(),
    }
}

fn txn(result: &TxnResult) -> TxnResponse {
    let responses = result.results.iter().map(|result| ResponseOp {
        response: Some(match result {
            OpResult::Range(result) => response_op::Response::ResponseRange(range(result)),
            OpResult::Put(result) => response_op::Response::ResponsePut(put(result)),
            OpResult::Delete(result) => response_op::Response::ResponseDeleteRange(deleted(result)),
            OpResult::Txn(result) => response_op::Response::ResponseTxn(txn(result)),
        }),
    });
    TxnResponse {
        header: header(&result.header),
        succeeded: result.succeeded,
        responses: responses.collect(),
    }
}

fn event(event: &Event) -> mvccpb::Event {
    let kind = match event.kind {
        EventKind::Put => mvccpb::event::EventType::Put,
        EventKind::Delete => mvccpb::event::EventType::Delete,
    };
    mvccpb::Event {
        r#type: kind.into(),
        kv: Some(event.kv.clone()),
        prev_kv: event.prev_kv.clone(),
    }
}

/// The responses to all membership changes have the same fields as the list.
fn members(members: &Members) -> MemberListResponse {
    MemberListResponse {
        header: header(&members.header),
        members: members.members.iter().map(member).collect(),
    }
}

fn member(member: &Member) -> pb::Member {
    pb::Member {
        id: member.id,
        name: member.name.clone(),
        peer_urls: member.peer_urls.clone(),
        client_urls: member.client_urls.clone(),
        is_learner: member.is_learner,
    }
}
