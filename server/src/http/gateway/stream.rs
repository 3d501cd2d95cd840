//! Runs one gRPC call for an HTTP client. Requests are sent while responses arrive. In a streamed
//! response, each message becomes one line of JSON.

use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use futures::stream::unfold;
use http::Response;
use keystead_json::status::{last_line, refuse_stream};
use prost_reflect::MessageDescriptor;
use tokio::time::{Sleep, sleep};

use super::body::Documents;
use super::translate::Line;
use super::{HttpResponse, success};
use crate::budget::Share;
use crate::error::{Code, GrpcStatus};
use crate::net::{Received, Requests, ResponseBody, Responses};

/// The future that sends the requests of a call.
type Sending = Pin<Box<dyn Future<Output = Result<(), GrpcStatus>>>>;

/// A running call. Dropping it cancels the call.
pub(super) struct Exchange {
    /// None when all requests have been sent.
    sending: Option<Sending>,
    responses: Responses,
    /// The end of the client's time limit.
    deadline: Option<Pin<Box<Sleep>>>,
}

impl Exchange {
    /// Ends the call with an error when `limit` has passed. Services end only unary calls by
    /// themselves.
    pub(super) fn within(self, limit: Option<Duration>) -> Self {
        Self {
            deadline: limit.map(|limit| Box::pin(sleep(limit))),
            ..self
        }
    }

    /// Sends one request, and gives back its `memory` when the service has taken it.
    pub(super) fn of_one(
        message: Bytes,
        memory: Option<Share>,
        mut requests: Requests,
        responses: Responses,
    ) -> Self {
        let sending = async move {
            // This fails if the service has already ended the call. The status in its response
            // tells why.
            if requests.send(message).await.is_ok() {
                requests.finish();
            }
            drop(memory);
            Ok(())
        };
        Self {
            sending: Some(Box::pin(sending)),
            responses,
            deadline: None,
        }
    }

    /// Sends one request for each document in the body, as soon as it arrives.
    pub(super) fn of_many(
        mut documents: Documents,
        kind: MessageDescriptor,
        mut requests: Requests,
        responses: Responses,
    ) -> Self {
        let sending = async move {
            while let Some(message) = documents.next(&kind).await? {
                if requests.send(message).await.is_err() {
                    return Ok(());
                }
            }
            requests.finish();
            Ok(())
        };
        Self {
            sending: Some(Box::pin(sending)),
            responses,
            deadline: None,
        }
    }

    /// Returns the next response, or None when the call has ended successfully.
    ///
    /// # Errors
    /// The status of a failed call, or the error in a request.
    pub(super) async fn next(&mut self) -> Result<Option<Received>, GrpcStatus> {
        poll_fn(|cx| {
            if let Some(sending) = &mut self.sending
                && let Poll::Ready(sent) = sending.as_mut().poll(cx)
            {
                self.sending = None;
                sent?;
            }
            if let Some(deadline) = &mut self.deadline
                && deadline.as_mut().poll(cx).is_ready()
            {
                let text = "context deadline exceeded";
                return Poll::Ready(Err(GrpcStatus::new(Code::DeadlineExceeded, text)));
            }
            self.responses.poll_message(cx)
        })
        .await
    }

    /// Returns the response of a unary call.
    ///
    /// # Errors
    /// The status of a failed call.
    pub(super) async fn only(mut self) -> Result<Received, GrpcStatus> {
        let response = self.next().await?;
        // Read on until the call's status, which follows the message.
        while self.next().await?.is_some() {}
        response.ok_or_else(|| GrpcStatus::new(Code::Internal, "the service returned no response"))
    }
}

/// The remaining part of a streamed response.
struct Lines {
    exchange: Exchange,
    kind: MessageDescriptor,
    one_chunk_bytes: usize,
    /// The message that is being sent.
    line: Option<Line>,
}

/// Responds with one line for each message. It waits for the first message before it sends the HTTP
/// status, so that a call that fails at once gets the status of its error.
pub(super) async fn respond(
    mut exchange: Exchange,
    kind: MessageDescriptor,
    one_chunk_bytes: usize,
) -> HttpResponse {
    let first = match exchange.next().await {
        Ok(Some(first)) => Line::new(kind.clone(), first, one_chunk_bytes),
        Ok(None) => return Response::new("".into()),
        Err(status) => return refuse_stream(status.code, &status.message).map(Into::into),
    };
    let lines = Lines {
        exchange,
        kind,
        one_chunk_bytes,
        line: Some(first),
    };
    let lines = unfold(Some(lines), |lines| async move {
        let mut lines = lines?;
        match lines.next().await {
            Ok(piece) => piece.map(|piece| (piece, Some(lines))),
            Err(status) => Some((last_line(status.code, &status.message).into(), None)),
        }
    });
    success(ResponseBody::Stream(Box::pin(lines)))
}

impl Lines {
    async fn next(&mut self) -> Result<Option<Bytes>, GrpcStatus> {
        let line = match self.line.take() {
            Some(line) => line,
            None => match self.exchange.next().await? {
                Some(message) => Line::new(self.kind.clone(), message, self.one_chunk_bytes),
                None => return Ok(None),
            },
        };
        let (piece, rest) = line.next_piece().await?;
        self.line = rest;
        Ok(Some(piece))
    }
}
