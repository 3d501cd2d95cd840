//! Keeps leases alive. Several sessions share a keepalive stream, and each stream has a task. The task sends renewals,
//! reconnects when the stream ends or falls silent, and wakes often enough to publish losses in time. [`LeaseValidity`]
//! decides when a lease is lost.

use std::collections::HashMap;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use keystead_proto::etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::sleep;

use super::clock::BootInstant;
use super::lease_validity::LeaseValidity;
use crate::backoff::ATTEMPTS;
use crate::channel::{Channel, Receiver, Sender, rpc};
use crate::error::{Error, Kind, Result};
use crate::mutex::Mutex;
use crate::options::CallOptions;
use crate::ttl::ttl_duration;

/// The most leases on one stream. A server processes the messages of a stream in sequence, so a slow one delays at most
/// this many.
const LEASES_PER_STREAM: usize = 500;
/// The longest time between two checks. The task's timers stop while the machine is suspended, so a loss is published
/// at most this long after it wakes.
const MAX_SLEEP: Duration = Duration::from_secs(1);
/// The shortest time between two checks, so that leases with similar deadlines are handled together.
const MIN_SLEEP: Duration = Duration::from_millis(10);

/// The keepalive streams of a client.
pub(crate) struct KeepaliveStreams {
    channel: Channel,
    options: CallOptions,
    streams: Mutex<Vec<Stream>>,
}

struct Stream {
    /// Holds at most two orders for each lease, because the task processes them immediately.
    orders: UnboundedSender<Order>,
    leases: usize,
}

enum Order {
    KeepAlive(Arc<LeaseValidity>),
    Stop(i64),
}

/// Keeps a lease alive until it is dropped.
pub(crate) struct KeepaliveGuard {
    streams: Arc<KeepaliveStreams>,
    orders: UnboundedSender<Order>,
    lease: i64,
}

impl KeepaliveStreams {
    pub(crate) fn new(channel: Channel, options: CallOptions) -> KeepaliveStreams {
        KeepaliveStreams {
            channel,
            options,
            streams: Mutex::default(),
        }
    }

    /// Keeps a lease alive until the returned guard is dropped.
    pub(crate) fn keep(self: &Arc<Self>, validity: Arc<LeaseValidity>) -> KeepaliveGuard {
        let lease = validity.lease();
        let mut streams = self.streams.lock();
        let index = streams
            .iter()
            .position(|stream| stream.leases < LEASES_PER_STREAM);
        let index = index.unwrap_or_else(|| {
            streams.push(self.start());
            streams.len() - 1
        });
        let stream = &mut streams[index];
        stream.leases += 1;
        let _ = stream.orders.send(Order::KeepAlive(validity));
        KeepaliveGuard {
            streams: self.clone(),
            orders: stream.orders.clone(),
            lease,
        }
    }

    /// Starts the task of a stream. It ends when all senders of orders are dropped.
    fn start(&self) -> Stream {
        let (orders, receiver) = unbounded_channel();
        let task = Task {
            channel: self.channel.clone(),
            options: self.options,
            leases: HashMap::new(),
            link: Link::Closed(BootInstant::now()),
            failures: 0,
        };
        tokio::spawn(task.run(receiver));
        Stream { orders, leases: 0 }
    }
}

impl Drop for KeepaliveGuard {
    fn drop(&mut self) {
        let _ = self.orders.send(Order::Stop(self.lease));
        let mut streams = self.streams.streams.lock();
        if let Some(index) = streams
            .iter()
            .position(|stream| stream.orders.same_channel(&self.orders))
        {
            streams[index].leases -= 1;
            if streams[index].leases == 0 {
                streams.swap_remove(index);
            }
        }
    }
}

struct Task {
    channel: Channel,
    options: CallOptions,
    leases: HashMap<i64, LeaseEntry>,
    link: Link,
    /// Consecutive failures of the stream.
    failures: u32,
}

struct LeaseEntry {
    validity: Arc<LeaseValidity>,
    /// When to send the next renewal.
    next: BootInstant,
    /// The unconfirmed renewal. There is at most one, so a response always belongs to it.
    pending: Option<PendingRenewal>,
}

impl LeaseEntry {
    /// Whether the unconfirmed renewal has waited so long that one more silent stream would cost the lease.
    fn is_overdue(&self, now: BootInstant) -> bool {
        let limit = self.validity.ttl() / 6;
        self.pending.is_some_and(|it| it.sent.after(limit) <= now)
    }

    /// When the unconfirmed renewal makes the stream count as silent.
    fn silent_from(&self) -> Option<BootInstant> {
        Some(self.pending?.sent.after(self.validity.ttl() / 3))
    }
}

/// A renewal that was sent.
#[derive(Clone, Copy)]
struct PendingRenewal {
    sent: BootInstant,
    /// The highest revision seen before it was sent. A server at a lower revision has lost data.
    revision: i64,
}

type Halves = (
    Sender<LeaseKeepAliveRequest>,
    Receiver<LeaseKeepAliveResponse>,
);
type Opening = Pin<Box<dyn Future<Output = Result<Halves>> + Send>>;

/// The state of the stream.
enum Link {
    /// Must not be opened before this time.
    Closed(BootInstant),
    Opening(Opening),
    Open(Halves),
}

/// An event of the stream.
enum Event {
    Opened(Halves),
    Answer(LeaseKeepAliveResponse),
    /// The stream ended; `None` means with status OK.
    Ended(Option<Error>),
}

impl Link {
    /// Waits for the next event. No event is lost when the future is dropped.
    async fn event(&mut self) -> Event {
        match self {
            Link::Closed(_) => std::future::pending().await,
            Link::Opening(opening) => match opening.await {
                Ok(halves) => Event::Opened(halves),
                Err(error) => Event::Ended(Some(error)),
            },
            Link::Open((_, receiver)) => match receiver.next().await {
                Ok(Some(answer)) => Event::Answer(answer),
                Ok(None) => Event::Ended(None),
                Err(error) => Event::Ended(Some(error)),
            },
        }
    }
}

impl Task {
    async fn run(mut self, mut orders: UnboundedReceiver<Order>) {
        let mut wake = BootInstant::now();
        loop {
            let now = BootInstant::now();
            if now >= wake {
                wake = self.check(now);
            }
            tokio::select! {
                order = orders.recv() => match order {
                    Some(order) => {
                        self.handle_order(order);
                        wake = now;
                    }
                    None => return,
                },
                event = self.link.event() => wake = wake.min(self.handle_event(event)),
                () = sleep(now.until(wake)) => {}
            }
        }
    }

    fn handle_order(&mut self, order: Order) {
        match order {
            Order::KeepAlive(validity) => {
                let next = validity.counts_from().after(interval(validity.ttl()));
                let pending = None;
                self.leases.insert(
                    validity.lease(),
                    LeaseEntry {
                        validity,
                        next,
                        pending,
                    },
                );
            }
            Order::Stop(lease) => {
                self.leases.remove(&lease);
            }
        }
    }

    /// Publishes losses, opens the stream and sends renewals that are due. Returns when to check again.
    fn check(&mut self, now: BootInstant) -> BootInstant {
        self.leases
            .retain(|_, entry| entry.validity.state_at(now).loss().is_none());
        self.drop_silent_stream(now);
        self.open(now);
        self.send(now);
        let mut wake = now.after(MAX_SLEEP);
        for entry in self.leases.values() {
            wake = wake.min(entry.validity.next_change(now));
            if matches!(self.link, Link::Open(_)) {
                wake = wake.min(entry.silent_from().unwrap_or(entry.next));
            }
        }
        if let Link::Closed(until) = self.link
            && !self.leases.is_empty()
        {
            wake = wake.min(until);
        }
        let wake = wake.max(now.after(MIN_SLEEP));
        for entry in self.leases.values() {
            entry.validity.due(wake);
        }
        wake
    }

    /// Drops a stream on which a renewal is unanswered for a third of the TTL, and leaves its connection. The
    /// last third of the TTL remains for a renewal on a new one.
    fn drop_silent_stream(&mut self, now: BootInstant) {
        let mut silences = self.leases.values().filter_map(LeaseEntry::silent_from);
        let silent = silences.any(|from| from <= now);
        if silent {
            let link = std::mem::replace(&mut self.link, Link::Closed(now));
            if let Link::Open((_, receiver)) = link {
                receiver.reconnect();
            }
            self.reschedule_pending(now);
        }
    }

    fn open(&mut self, now: BootInstant) {
        let Link::Closed(until) = self.link else {
            return;
        };
        if self.leases.is_empty() || now < until {
            return;
        }
        let (channel, options) = (self.channel.clone(), self.options);
        self.link = Link::Opening(Box::pin(async move {
            channel.open(&rpc::LEASE_KEEP_ALIVE, &options).await
        }));
    }

    fn send(&mut self, now: BootInstant) {
        let Link::Open((sender, _)) = &mut self.link else {
            return;
        };
        for (&id, entry) in &mut self.leases {
            if entry.pending.is_none() && entry.next <= now {
                // Read the clock before sending, because the answer counts from this time.
                entry.pending = Some(PendingRenewal {
                    sent: BootInstant::now(),
                    revision: entry.validity.revision(),
                });
                sender.send(&LeaseKeepAliveRequest { id });
            }
        }
    }

    /// Handles an event. Returns when to check again at the latest.
    fn handle_event(&mut self, event: Event) -> BootInstant {
        let now = BootInstant::now();
        match event {
            Event::Opened(halves) => {
                self.link = Link::Open(halves);
                now
            }
            Event::Answer(answer) => {
                self.failures = 0;
                self.answered(answer, now)
            }
            Event::Ended(error) => {
                self.failures = self.failures.saturating_add(1);
                let closed = Link::Closed(now.after(ATTEMPTS.after(self.failures)));
                // A ping may find the connection dead first. There is then no time to try another dead one.
                if let Link::Open((_, receiver)) = std::mem::replace(&mut self.link, closed)
                    && self.leases.values().any(|entry| entry.is_overdue(now))
                {
                    receiver.reconnect();
                }
                if let Some(error) = error {
                    tracing::debug!(%error, "a keepalive stream ended");
                    if matches!(error.kind, Kind::Unauthenticated | Kind::PermissionDenied) {
                        self.leases
                            .values()
                            .for_each(|entry| entry.validity.refused());
                    }
                }
                self.reschedule_pending(now);
                now
            }
        }
    }

    fn answered(&mut self, answer: LeaseKeepAliveResponse, now: BootInstant) -> BootInstant {
        let never = now.after(MAX_SLEEP);
        let Some(entry) = self.leases.get_mut(&answer.id) else {
            return never;
        };
        let Some(PendingRenewal { sent, revision }) = entry.pending.take() else {
            return never;
        };
        let ttl = ttl_duration(answer.ttl);
        if ttl.is_zero() {
            entry.validity.unknown(answer.header.into(), revision, now);
            self.leases.remove(&answer.id);
            never
        } else {
            entry.validity.renewed(sent, ttl, answer.header.into(), now);
            entry.next = sent.after(interval(ttl));
            entry.next
        }
    }

    /// Schedules the unconfirmed renewals for the next stream.
    fn reschedule_pending(&mut self, now: BootInstant) {
        for entry in self.leases.values_mut() {
            if entry.pending.take().is_some() {
                entry.next = now;
            }
        }
    }
}

/// The time between two renewals: a third of the TTL, minus a random part of up to a tenth. The random part spreads the
/// renewals of clients that started together.
fn interval(ttl: Duration) -> Duration {
    (ttl / 3).mul_f64(0.9 + fastrand::f64() / 10.0)
}
