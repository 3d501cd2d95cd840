//! Carries renewals to the cluster. It replaces a keepalive stream that has ended, and hedges one
//! that is late.
//!
//! A late response may mean a dead member or only a slow one. So the late stream stays open while
//! its renewals are sent again on another connection, and the first stream that confirms all of its
//! renewals is kept.
//!
//! A renewal waits at its member for the end of an election, which costs less than refusals and
//! retries. If that member is cut off instead, the renewal becomes late.
//!
//! When the client changes its connection, the renewals stay on their stream until one on the new
//! connection has responded.

use std::collections::HashMap;
use std::future::poll_fn;
use std::pin::pin;
use std::task::{Context, Poll, ready};

use keystead_proto::etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse};
use tokio::time::{Instant, sleep_until, timeout};

use super::clock::BootInstant;
use super::lease_validity::LeaseValidity;
use crate::config::options::CallOptions;
use crate::engine::channel::{
    Boxed, Channel, Hedge, Pacer, ProxyCheck, Receiver, Replacement, SESSION_RETRY_DELAY, Sender,
    rpc,
};
use crate::types::backoff::ATTEMPTS;
use crate::types::error::{Error, Result};

/// The most late streams that stay open. The oldest are kept, because a slow cluster responds
/// to those first.
const MAX_LATE_STREAMS: usize = 3;

/// No lease has this id, so its renewal only shows whether a stream works.
const NO_LEASE: i64 = 0;

/// The keepalive stream of a group of leases, and its late predecessors.
pub(super) struct Link {
    channel: Channel,
    options: CallOptions,
    pacer: Pacer,
    current: Current,
    late: Vec<Stream>,
    proxy_check: ProxyCheck,
}

enum Current {
    /// With the end of the pause before the next stream.
    Closed(Option<Instant>),
    Opening(Boxed<'static, Result<Stream>>),
    /// With its successor, which is ready once there is a better connection.
    Open(Box<Stream>, Boxed<'static, Stream>),
}

struct Stream {
    sender: Sender<LeaseKeepAliveRequest>,
    receiver: Receiver<LeaseKeepAliveResponse>,
    /// A lease has at most one unconfirmed renewal on a stream, so a response always belongs to it.
    pending: HashMap<i64, PendingRenewal>,
}

/// A renewal that was sent.
pub(super) struct PendingRenewal {
    pub sent: BootInstant,
    /// The highest revision seen before it was sent. A server at a lower revision has lost data.
    pub revision: i64,
    hedge: Hedge,
}

impl PendingRenewal {
    fn late_from(&self) -> BootInstant {
        self.sent.after(self.hedge.delay)
    }
}

/// What has happened on a link.
pub(super) enum Event {
    /// Another stream takes the renewals from now on.
    Opened,
    Response(LeaseKeepAliveResponse, PendingRenewal),
    /// The stream has ended or could not be opened; `None` means with status OK.
    Ended(Option<Error>),
}

impl Link {
    pub(super) fn new(channel: Channel, options: CallOptions) -> Link {
        Link {
            pacer: Pacer::new(ATTEMPTS.at_most(SESSION_RETRY_DELAY)),
            channel,
            options,
            current: Current::Closed(None),
            late: Vec::new(),
            proxy_check: ProxyCheck::default(),
        }
    }

    /// Begins to open a stream if there is none.
    pub(super) fn open(&mut self) {
        let Current::Closed(pause_end) = self.current else {
            return;
        };
        let channel = self.channel.clone();
        let options = CallOptions {
            requires_leader: false,
            ..self.options
        };
        self.current = Current::Opening(Box::pin(async move {
            if let Some(end) = pause_end {
                sleep_until(end).await;
            }
            Stream::open(&channel, &options).await
        }));
    }

    /// Drops the streams if the client was closed, so that its leases expire. Returns whether it
    /// was.
    pub(super) fn close_with_client(&mut self) -> bool {
        let is_closed = self.channel.balancer.is_closed();
        if is_closed {
            (self.current, self.late) = (Current::Closed(None), Vec::new());
        }
        is_closed
    }

    /// Sends a renewal, unless the stream has one for this lease.
    pub(super) fn renew(&mut self, lease: &LeaseValidity, now: BootInstant) {
        let (id, remaining) = (lease.lease(), lease.remaining_at(now));
        let Current::Open(stream, _) = &mut self.current else {
            return;
        };
        if stream.pending.contains_key(&id) {
            return;
        }
        let renewal = PendingRenewal {
            sent: now,
            revision: lease.revision(),
            hedge: self.channel.balancer.hedge(remaining),
        };
        stream.pending.insert(id, renewal);
        stream.sender.send(&LeaseKeepAliveRequest { id });
    }

    /// Whether the renewals are known to go through `etcd grpc-proxy`.
    pub(super) fn leads_to_etcd_proxy(&self) -> bool {
        self.proxy_check.is_etcd_proxy()
    }

    /// When an unconfirmed renewal makes the stream late.
    pub(super) fn late_from(&self) -> Option<BootInstant> {
        self.first_late().map(PendingRenewal::late_from)
    }

    fn first_late(&self) -> Option<&PendingRenewal> {
        let Current::Open(stream, _) = &self.current else {
            return None;
        };
        stream.pending.values().min_by_key(|it| it.late_from())
    }

    /// Sets a late stream aside and ejects its endpoint.
    pub(super) fn replace_late_stream(&mut self, now: BootInstant) {
        let late = self.first_late().filter(|it| it.late_from() <= now);
        if let Some(hedge) = late.map(|it| it.hedge)
            && let Current::Open(stream, _) =
                std::mem::replace(&mut self.current, Current::Closed(None))
        {
            stream.receiver.record_late_renewal(hedge);
            self.late.truncate(MAX_LATE_STREAMS - 1);
            self.late.push(*stream);
        }
    }

    /// Waits for the next event. No event is lost when the future is dropped.
    pub(super) async fn event(&mut self) -> Event {
        // This comes first, so that no further stream is opened on the connection that has recovered.
        if let Some(index) = self.late.iter().position(|it| it.pending.is_empty()) {
            let stream = std::mem::take(&mut self.late).swap_remove(index);
            return self.adopt(stream);
        }
        poll_fn(|context| match self.poll_current(context) {
            Poll::Pending => self.poll_late(context),
            event => event,
        })
        .await
    }

    fn poll_current(&mut self, context: &mut Context<'_>) -> Poll<Event> {
        let event = match &mut self.current {
            Current::Closed(_) => return Poll::Pending,
            Current::Opening(opening) => match ready!(opening.as_mut().poll(context)) {
                Ok(stream) => self.adopt(stream),
                Err(error) => Event::Ended(Some(error)),
            },
            Current::Open(stream, successor) => {
                if let Poll::Ready(successor) = successor.as_mut().poll(context) {
                    return Poll::Ready(self.adopt(successor));
                }
                let event = ready!(stream.poll(context));
                if matches!(event, Event::Response(..)) && stream.pending.is_empty() {
                    self.late.clear();
                    self.proxy_check.update(&self.channel, &stream.receiver);
                }
                event
            }
        };
        if matches!(event, Event::Ended(_)) {
            self.current = Current::Closed(self.pacer.failed());
        }
        Poll::Ready(event)
    }

    fn poll_late(&mut self, context: &mut Context<'_>) -> Poll<Event> {
        for index in (0..self.late.len()).rev() {
            match self.late[index].poll(context) {
                Poll::Pending => {}
                Poll::Ready(Event::Ended(_)) => drop(self.late.remove(index)),
                response => return response,
            }
        }
        Poll::Pending
    }

    fn adopt(&mut self, stream: Stream) -> Event {
        let replacement = stream.receiver.replacement();
        let successor = Stream::successor(self.channel.clone(), self.options, replacement);
        self.current = Current::Open(Box::new(stream), Box::pin(successor));
        Event::Opened
    }
}

impl Stream {
    async fn open(channel: &Channel, options: &CallOptions) -> Result<Stream> {
        let (sender, receiver) = channel.open(&rpc::LEASE_KEEP_ALIVE, options).await?;
        Ok(Stream {
            sender,
            receiver,
            pending: HashMap::new(),
        })
    }

    /// Opens streams on the replacement until one responds. A member that refuses is ejected.
    async fn successor(channel: Channel, options: CallOptions, replacement: Replacement) -> Stream {
        let mut pacer = Pacer::new(ATTEMPTS.at_most(SESSION_RETRY_DELAY));
        loop {
            replacement.better().await;
            let tested = timeout(options.deadline, async {
                let mut stream = Stream::open(&channel, &options).await.ok()?;
                stream.sender.send(&LeaseKeepAliveRequest { id: NO_LEASE });
                stream.receiver.next().await.ok()??;
                Some(stream)
            });
            if let Ok(Some(stream)) = tested.await {
                return stream;
            }
            if let Some(end) = pacer.failed() {
                sleep_until(end).await;
            }
        }
    }

    fn poll(&mut self, context: &mut Context<'_>) -> Poll<Event> {
        loop {
            let response = match ready!(pin!(self.receiver.next()).poll(context)) {
                Ok(Some(response)) => response,
                end => return Poll::Ready(Event::Ended(end.err())),
            };
            if let Some(renewal) = self.pending.remove(&response.id) {
                if self.pending.is_empty() {
                    let round_trip = renewal.sent.until(BootInstant::now());
                    self.receiver.record_round_trip(round_trip);
                }
                return Poll::Ready(Event::Response(response, renewal));
            }
        }
    }
}
