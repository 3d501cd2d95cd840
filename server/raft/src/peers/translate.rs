//! Converts openraft's messages to protobuf and back. Pure functions without state.

use keystead_proto::peer;
use keystead_proto::peer::append_entries_response::Outcome;
use openraft::raft::{
    AppendEntriesRequest, AppendError, ConflictHint, TransferLeaderError, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};

use crate::types::encoding::{self, DecodeError};
use crate::types::type_config::{Entry, LogId, TypeConfig, Vote};

/// A follower's response to an append.
pub(crate) type AppendResult = Result<Option<LogId>, AppendError<TypeConfig>>;

/// A message that this release cannot interpret.
#[derive(Debug, thiserror::Error)]
pub(crate) enum InvalidMessage {
    #[error("a message lacks its {0}")]
    Missing(&'static str),
    #[error(transparent)]
    Entry(#[from] DecodeError),
}

pub(crate) fn log_id(id: &LogId) -> peer::LogId {
    peer::LogId {
        term: id.leader_id.term,
        index: id.index,
    }
}

pub(crate) fn parse_log_id(id: peer::LogId) -> LogId {
    LogId::new_term_index(id.term, id.index)
}

pub(crate) fn vote(vote: &Vote) -> peer::Vote {
    peer::Vote {
        term: vote.leader_id.term,
        candidate: vote.leader_id.voted_for,
        committed: vote.committed,
    }
}

pub(crate) fn parse_vote(vote: Option<peer::Vote>) -> Result<Vote, InvalidMessage> {
    let vote = vote.ok_or(InvalidMessage::Missing("vote"))?;
    Ok(Vote {
        committed: vote.committed,
        ..Vote::new(vote.term, vote.candidate)
    })
}

pub(crate) fn append_request(
    request: &AppendEntriesRequest<TypeConfig>,
) -> peer::AppendEntriesRequest {
    let entry = |entry: &Entry| peer::Entry {
        id: Some(log_id(&entry.log_id)),
        stored: encoding::payload(&entry.payload),
    };
    peer::AppendEntriesRequest {
        vote: Some(vote(&request.vote)),
        prev: request.prev_log_id.as_ref().map(log_id),
        committed: request.leader_commit.as_ref().map(log_id),
        entries: request.entries.iter().map(entry).collect(),
    }
}

pub(crate) fn parse_append_request(
    append: peer::AppendEntriesRequest,
) -> Result<AppendEntriesRequest<TypeConfig>, InvalidMessage> {
    let entry = |entry: peer::Entry| {
        Ok::<_, InvalidMessage>(Entry {
            log_id: parse_log_id(entry.id.ok_or(InvalidMessage::Missing("log id"))?),
            payload: encoding::parse_payload(entry.stored)?,
        })
    };
    Ok(AppendEntriesRequest {
        vote: parse_vote(append.vote)?,
        prev_log_id: append.prev.map(parse_log_id),
        entries: append
            .entries
            .into_iter()
            .map(entry)
            .collect::<Result<_, _>>()?,
        leader_commit: append.committed.map(parse_log_id),
    })
}

pub(crate) fn append_response(count: u64, result: &AppendResult) -> peer::AppendEntriesResponse {
    let outcome = match result {
        Ok(matched) => matched.as_ref().map(|id| Outcome::Matched(log_id(id))),
        Err(AppendError::Conflict { log_id: id, .. }) => Some(Outcome::Conflict(log_id(id))),
        Err(AppendError::HigherVote(higher)) => Some(Outcome::HigherVote(vote(higher))),
    };
    let hint = match result {
        Err(AppendError::Conflict {
            hint: Some(hint), ..
        }) => hint.log_ids.iter().map(log_id).collect(),
        _ => Vec::new(),
    };
    peer::AppendEntriesResponse {
        count,
        outcome,
        hint,
    }
}

pub(crate) fn parse_append_response(
    message: &peer::AppendEntriesResponse,
) -> Result<AppendResult, InvalidMessage> {
    let hint = Vec::from_iter(message.hint.iter().copied().map(parse_log_id));
    Ok(match message.outcome {
        None => Ok(None),
        Some(Outcome::Matched(id)) => Ok(Some(parse_log_id(id))),
        Some(Outcome::Conflict(id)) => Err(AppendError::Conflict {
            log_id: parse_log_id(id),
            // Releases before 0.3.0 send none, and to openraft an empty hint means an empty log.
            hint: (!hint.is_empty()).then(|| ConflictHint::new(hint)),
        }),
        Some(Outcome::HigherVote(higher)) => {
            Err(AppendError::HigherVote(parse_vote(Some(higher))?))
        }
    })
}

pub(crate) fn vote_request(request: &VoteRequest<TypeConfig>, pre_vote: bool) -> peer::VoteRequest {
    peer::VoteRequest {
        vote: Some(vote(&request.vote)),
        last: request.last_log_id.as_ref().map(log_id),
        transfer: request.leadership_transfer_from.is_some(),
        pre_vote,
    }
}

/// The message does not say which leader has asked for a transfer, so it counts as that of the
/// receiver's `own_vote`.
pub(crate) fn parse_vote_request(
    message: &peer::VoteRequest,
    own_vote: Vote,
) -> Result<VoteRequest<TypeConfig>, InvalidMessage> {
    let request = VoteRequest::new(parse_vote(message.vote)?, message.last.map(parse_log_id));
    Ok(VoteRequest {
        leadership_transfer_from: message.transfer.then_some(own_vote),
        ..request
    })
}

pub(crate) fn vote_response(response: &VoteResponse<TypeConfig>) -> peer::VoteResponse {
    peer::VoteResponse {
        vote: Some(vote(&response.vote)),
        granted: response.vote_granted,
        last: response.last_log_id.as_ref().map(log_id),
    }
}

pub(crate) fn parse_vote_response(
    message: &peer::VoteResponse,
) -> Result<VoteResponse<TypeConfig>, InvalidMessage> {
    Ok(VoteResponse {
        vote: parse_vote(message.vote)?,
        vote_granted: message.granted,
        last_log_id: message.last.map(parse_log_id),
    })
}

pub(crate) fn transfer_request(
    request: &TransferLeaderRequest<TypeConfig>,
) -> peer::TransferLeaderRequest {
    peer::TransferLeaderRequest {
        from: Some(vote(request.from_leader())),
        to: *request.to_node_id(),
        last: request.last_log_id().map(log_id),
    }
}

pub(crate) fn parse_transfer_request(
    transfer: &peer::TransferLeaderRequest,
) -> Result<TransferLeaderRequest<TypeConfig>, InvalidMessage> {
    let last = transfer.last.map(parse_log_id);
    Ok(TransferLeaderRequest::new(
        parse_vote(transfer.from)?,
        transfer.to,
        last,
    ))
}

pub(crate) fn transfer_response(
    response: &TransferLeaderResponse<TypeConfig>,
) -> peer::TransferLeaderResponse {
    match response {
        Ok(()) => peer::TransferLeaderResponse::default(),
        Err(TransferLeaderError::VoteChanged { actual, .. }) => peer::TransferLeaderResponse {
            vote_changed_to: Some(vote(actual)),
            ..peer::TransferLeaderResponse::default()
        },
        Err(TransferLeaderError::LogNotFlushed { actual, .. }) => peer::TransferLeaderResponse {
            not_flushed: true,
            flushed: actual.as_ref().map(log_id),
            ..peer::TransferLeaderResponse::default()
        },
    }
}

pub(crate) fn parse_transfer_response(
    message: &peer::TransferLeaderResponse,
    request: &TransferLeaderRequest<TypeConfig>,
) -> Result<TransferLeaderResponse<TypeConfig>, InvalidMessage> {
    if message.vote_changed_to.is_some() {
        return Ok(Err(TransferLeaderError::VoteChanged {
            expected: *request.from_leader(),
            actual: parse_vote(message.vote_changed_to)?,
        }));
    }
    if message.not_flushed {
        return Ok(Err(TransferLeaderError::LogNotFlushed {
            expected: request.last_log_id().copied(),
            actual: message.flushed.map(parse_log_id),
        }));
    }
    Ok(Ok(()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::type_config::{Payload, Proposal};
    use bytes::Bytes;

    fn id(term: u64, index: u64) -> LogId {
        LogId::new_term_index(term, index)
    }

    fn leader() -> Vote {
        Vote {
            committed: true,
            ..Vote::new(7, 3)
        }
    }

    #[test]
    fn an_append_survives_the_conversion_with_and_without_entries() {
        let proposal = Proposal {
            stored: Bytes::from_static(&[1, 8, 1]),
            permit: None,
        };
        let entries = [Payload::Blank, Payload::Normal(proposal)];
        let went_in = AppendEntriesRequest {
            vote: leader(),
            prev_log_id: Some(id(6, 40)),
            entries: (41..)
                .zip(entries)
                .map(|(index, payload)| Entry {
                    log_id: id(7, index),
                    payload,
                })
                .collect(),
            leader_commit: Some(id(6, 39)),
        };
        let came_out = parse_append_request(append_request(&went_in)).unwrap();
        let facts = |request: &AppendEntriesRequest<TypeConfig>| {
            let entries: Vec<_> = request
                .entries
                .iter()
                .map(|entry| (entry.log_id, encoding::payload(&entry.payload)))
                .collect();
            let AppendEntriesRequest {
                vote,
                prev_log_id,
                leader_commit,
                ..
            } = request;
            (*vote, *prev_log_id, *leader_commit, entries)
        };
        assert_eq!(facts(&came_out), facts(&went_in));
        let heartbeat = AppendEntriesRequest {
            prev_log_id: None,
            entries: Vec::new(),
            leader_commit: None,
            ..went_in
        };
        let came_out = parse_append_request(append_request(&heartbeat)).unwrap();
        assert_eq!(facts(&came_out), facts(&heartbeat));
    }

    #[test]
    fn every_response_to_an_append_survives_the_conversion() {
        let responses: [AppendResult; 4] = [
            Ok(None),
            Ok(Some(id(0, 0))),
            Err(AppendError::Conflict {
                log_id: id(3, 9),
                hint: None,
            }),
            Err(AppendError::HigherVote(Vote::new(9, 1))),
        ];
        for response in responses {
            let sent = append_response(3, &response);
            assert_eq!(parse_append_response(&sent).unwrap(), response);
        }
    }

    #[test]
    fn votes_and_transfers_survive_the_conversion_and_a_message_without_a_vote_is_refused() {
        let request = VoteRequest {
            leadership_transfer_from: Some(Vote::new(1, 2)),
            ..VoteRequest::new(Vote::new(9, 1), Some(id(8, 2)))
        };
        assert_eq!(
            parse_vote_request(&vote_request(&request, true), Vote::new(1, 2)).unwrap(),
            request
        );
        let response = VoteResponse::new(Vote::new(9, 1), None, true);
        assert_eq!(
            parse_vote_response(&vote_response(&response)).unwrap(),
            response
        );
        let request = TransferLeaderRequest::new(leader(), 5, Some(id(7, 41)));
        assert_eq!(
            parse_transfer_request(&transfer_request(&request)).unwrap(),
            request
        );
        let responses = [
            Ok(()),
            Err(TransferLeaderError::VoteChanged {
                expected: leader(),
                actual: Vote::new(9, 1),
            }),
            Err(TransferLeaderError::LogNotFlushed {
                expected: Some(id(7, 41)),
                actual: None,
            }),
        ];
        for response in responses {
            let sent = transfer_response(&response);
            assert_eq!(parse_transfer_response(&sent, &request).unwrap(), response);
        }
        parse_vote_request(&peer::VoteRequest::default(), Vote::new(1, 2)).unwrap_err();
        parse_append_request(peer::AppendEntriesRequest::default()).unwrap_err();
    }
}
