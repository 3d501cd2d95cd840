//! Serves unary methods that are rarely called, each call in a task of its own. A method's future
//! is dropped when its client goes away or its deadline passes.

use bytes::Bytes;
use futures::future::LocalBoxFuture;
use prost::Message;

use super::decode;
use super::waiting_call::WaitingCall;
use crate::error::GrpcStatus;
use crate::net::Call;
use crate::net::grpc::{Metadata, framed};
use crate::threads::task::spawn_local;

/// A method that takes and returns encoded messages, so that the code around it is compiled once.
type EncodedMethod =
    Box<dyn FnOnce(Metadata, Bytes) -> LocalBoxFuture<'static, Result<Bytes, GrpcStatus>>>;

/// Responds to the call with the result of a method of `service`.
pub(super) fn serve<Service, Request, Response, Method>(
    call: Call,
    service: &Service,
    method: Method,
) where
    Service: Clone + 'static,
    Request: Message + Default,
    Response: Message,
    Method: AsyncFnOnce(&Service, &Metadata, Request) -> Result<Response, GrpcStatus> + 'static,
{
    let service = service.clone();
    let encoded: EncodedMethod = Box::new(move |metadata, message| {
        Box::pin(async move {
            let response = method(&service, &metadata, decode(&message)?).await?;
            Ok(framed(&response))
        })
    });
    serve_encoded(call, encoded);
}

/// Runs several proposals of a method, even if its call is cancelled between them.
pub(super) async fn to_the_end<Response: 'static>(
    steps: impl Future<Output = Result<Response, GrpcStatus>> + 'static,
) -> Result<Response, GrpcStatus> {
    let (reply, result) = tokio::sync::oneshot::channel();
    spawn_local(async move { drop(reply.send(steps.await)) });
    result.await.map_err(|_| GrpcStatus::cancelled())?
}

fn serve_encoded(call: Call, method: EncodedMethod) {
    call.unary(move |message, metadata, responder| {
        spawn_local(async move {
            let mut waiting = WaitingCall::new(responder, metadata.timeout);
            match waiting.wait(method(metadata, message)).await {
                Ok(response) => waiting.responder.respond(response),
                Err(status) => waiting.responder.refuse(&status),
            }
        });
    });
}
