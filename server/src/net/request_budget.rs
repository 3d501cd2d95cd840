//! Lets a large request in only when the budget has memory for all of it.
//!
//! A message begins with its length. Until a large one has its memory, its stream keeps a
//! [small window](super::frames::StreamWindows), and the little that has arrived is counted as a
//! waiting call. That part is taken out of the connection's window, so waiting calls block neither
//! keepalives nor the requests that were let in.

use std::cell::Cell;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use futures::FutureExt as _;
use futures::future::LocalBoxFuture;
use h2::RecvStream;

use super::frames::StreamWindows;
use crate::budget::{Budget, Pool, Share, Stall};
use crate::error::GrpcStatus;

/// The large requests of one connection. More would not be stored faster.
const CONNECTION_BYTES: usize = 16 << 20;

/// What the calls of one connection share.
pub(super) struct RequestBudget {
    budget: Budget,
    small_bytes: usize,
    own: Pool,
    windows: Rc<StreamWindows>,
    /// The bytes of large requests so far. A client may send them one after the other, so only all
    /// together can stall.
    received_bytes: Cell<usize>,
}

/// Admits the messages of one call.
pub(super) struct Gate {
    request_budget: Rc<RequestBudget>,
    has_full_window: bool,
    /// Boxed, because most messages arrive whole.
    incomplete: Option<Box<Incomplete>>,
}

/// A message that has begun to arrive.
enum Incomplete {
    Small {
        _place: Share,
    },
    Waiting {
        _place: Share,
        memory: LocalBoxFuture<'static, Vec<Share>>,
    },
    Admitted {
        memory: Vec<Share>,
        stall: Stall,
    },
}

impl RequestBudget {
    pub(super) fn new(budget: Budget, windows: Rc<StreamWindows>) -> Rc<Self> {
        Rc::new(Self {
            small_bytes: budget.small_request_bytes(),
            budget,
            own: Pool::new(CONNECTION_BYTES),
            windows,
            received_bytes: Cell::default(),
        })
    }

    fn try_admit(&self, bytes: usize) -> Option<Vec<Share>> {
        let own = self.own.try_take(bytes)?;
        Some(vec![own, self.budget.requests.try_take(bytes)?])
    }

    async fn admit(self: Rc<Self>, bytes: usize) -> Vec<Share> {
        let own = self.own.take(bytes).await;
        vec![own, self.budget.requests.take(bytes).await]
    }
}

impl Gate {
    pub(super) fn new(request_budget: Rc<RequestBudget>) -> Self {
        Self {
            request_budget,
            has_full_window: false,
            incomplete: None,
        }
    }

    /// The most bytes of a message, with its prefix, that may be read before it is admitted.
    pub(super) fn small_bytes(&self) -> usize {
        self.request_budget.small_bytes
    }

    /// Ready when there is memory for the incomplete message, which has `bytes` with its prefix.
    ///
    /// # Errors
    /// Too many calls wait already.
    pub(super) fn poll_admit(
        &mut self,
        cx: &mut Context<'_>,
        bytes: usize,
        body: &RecvStream,
    ) -> Poll<Result<(), GrpcStatus>> {
        let request_budget = &self.request_budget;
        let memory = match self.incomplete.as_deref_mut() {
            None if bytes > request_budget.small_bytes => request_budget.try_admit(bytes),
            Some(Incomplete::Waiting { memory, .. }) => Some(ready!(memory.poll_unpin(cx))),
            _ => return Poll::Ready(Ok(())),
        };
        let Some(memory) = memory else {
            self.incomplete = Some(Box::new(Incomplete::Waiting {
                _place: request_budget
                    .budget
                    .place_for_large(request_budget.small_bytes)?,
                memory: request_budget.clone().admit(bytes).boxed_local(),
            }));
            return self.poll_admit(cx, bytes, body);
        };
        let stall = Stall::default();
        self.incomplete = Some(Box::new(Incomplete::Admitted { memory, stall }));
        self.open_window(body);
        Poll::Ready(Ok(()))
    }

    /// Notes that `bytes` were read.
    pub(super) fn received(&self, bytes: usize) {
        if let Some(Incomplete::Admitted { .. }) = self.incomplete.as_deref() {
            let received = &self.request_budget.received_bytes;
            received.set(received.get().wrapping_add(bytes));
        }
    }

    /// Call it when nothing more has arrived. `read_bytes` is what the call has read so far, and
    /// `incomplete_bytes` the size of a message that has begun.
    ///
    /// # Errors
    /// The client has stalled while other calls wait for its memory, or too many calls wait.
    pub(super) fn wait_for_client(
        &mut self,
        cx: &mut Context<'_>,
        body: &RecvStream,
        read_bytes: usize,
        incomplete_bytes: Option<usize>,
    ) -> Result<(), GrpcStatus> {
        let request_budget = &self.request_budget;
        match (self.incomplete.as_deref_mut(), incomplete_bytes) {
            (Some(Incomplete::Waiting { .. }), _) => return Ok(()),
            (Some(Incomplete::Admitted { stall, .. }), _) => {
                let (received, pool) = (
                    request_budget.received_bytes.get(),
                    &request_budget.budget.requests,
                );
                if stall.poll(cx, received, &[pool]).is_ready() {
                    return Err(GrpcStatus::STALLED_REQUEST);
                }
            }
            (None, Some(bytes)) => {
                let _place = request_budget.budget.place_for_small(bytes)?;
                self.incomplete = Some(Box::new(Incomplete::Small { _place }));
            }
            _ => {}
        }
        if request_budget.windows.is_nearly_used(read_bytes) {
            self.open_window(body);
        }
        Ok(())
    }

    /// Ends a message of `bytes`, and returns its memory. The last share is that of the budget.
    ///
    /// # Errors
    /// The message has more bytes than it announced, because it was compressed, and there is no
    /// memory for them.
    pub(super) fn complete(&mut self, bytes: usize) -> Result<Vec<Share>, GrpcStatus> {
        let mut memory = match self.incomplete.take().map(|it| *it) {
            Some(Incomplete::Admitted { memory, .. }) => memory,
            _ => Vec::new(),
        };
        let request_budget = &self.request_budget;
        if bytes
            > memory
                .last()
                .map_or(request_budget.small_bytes, Share::bytes)
        {
            drop(memory);
            memory = match request_budget.try_admit(bytes) {
                Some(memory) => memory,
                None => vec![request_budget.budget.place_for_large(bytes)?],
            };
        }
        Ok(memory)
    }

    fn open_window(&mut self, body: &RecvStream) {
        if !std::mem::replace(&mut self.has_full_window, true) {
            self.request_budget.windows.open(body);
        }
    }
}
