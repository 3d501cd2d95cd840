//! A request's body that can be taken back until a connection begins to read it. A request whose
//! body comes back has delivered no message, so it may go to another endpoint.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use http_body::Frame;
use keystead_client::mutex::Mutex;
use tonic::Status;
use tonic::body::Body;

/// Holds the body until its owner or the connection takes it.
pub(crate) struct BodySlot(Arc<Mutex<Option<Body>>>);

/// The connection's side. It takes the body at its first read.
struct ReclaimableBody {
    body_slot: BodySlot,
    taken: Option<Body>,
}

impl BodySlot {
    /// Stores `body`, and returns what to send in its place.
    pub(crate) fn new(body: Body) -> (BodySlot, Body) {
        let shared = Arc::new(Mutex::new(Some(body)));
        let reclaimable = ReclaimableBody {
            body_slot: BodySlot(shared.clone()),
            taken: None,
        };
        (BodySlot(shared), Body::new(reclaimable))
    }

    /// Takes the body, unless the other side has.
    pub(crate) fn take(&self) -> Option<Body> {
        self.0.lock().take()
    }
}

impl http_body::Body for ReclaimableBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        if self.taken.is_none() {
            self.taken = self.body_slot.take();
        }
        match &mut self.taken {
            Some(body) => Pin::new(body).poll_frame(cx),
            None => Poll::Ready(Some(Err(Status::cancelled(
                "the request went to another endpoint",
            )))),
        }
    }

    fn is_end_stream(&self) -> bool {
        self.taken.as_ref().is_some_and(Body::is_end_stream)
    }
}
