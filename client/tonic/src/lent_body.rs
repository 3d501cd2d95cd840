//! A request's body that can be taken back until a connection begins to read it. A request whose body comes back has
//! delivered no message, so it may go to another endpoint.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use http_body::Frame;
use keystead_client::mutex::Mutex;
use tonic::Status;
use tonic::body::Body;

/// The owner's side of a lent body.
pub(crate) struct Loan(Arc<Mutex<Option<Body>>>);

/// The connection's side. It takes the body at its first read.
struct LentBody {
    loan: Loan,
    taken: Option<Body>,
}

impl Loan {
    /// Lends `body`, and returns what to send in its place.
    pub(crate) fn new(body: Body) -> (Loan, Body) {
        let shared = Arc::new(Mutex::new(Some(body)));
        let lent = LentBody {
            loan: Loan(shared.clone()),
            taken: None,
        };
        (Loan(shared), Body::new(lent))
    }

    /// Takes the body, unless the other side has.
    pub(crate) fn take(&self) -> Option<Body> {
        self.0.lock().take()
    }
}

impl http_body::Body for LentBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        if self.taken.is_none() {
            self.taken = self.loan.take();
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
