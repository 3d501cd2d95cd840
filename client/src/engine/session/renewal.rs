//! Keeps leases alive. Several sessions share a keepalive stream, and each stream has a task. The
//! task sends renewals, and wakes often enough to publish losses in time. [`Link`] replaces a
//! stream that fails, and [`LeaseValidity`] decides when a lease is lost.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use keystead_proto::etcdserverpb::LeaseKeepAliveResponse;
use tokio::sync::mpsc::{
    UnboundedReceiver, UnboundedSender, WeakUnboundedSender, unbounded_channel,
};
use tokio::time::sleep;

use super::clock::BootInstant;
use super::lease_validity::LeaseValidity;
use super::renewal_link::{Event, Link, PendingRenewal};
use crate::config::options::CallOptions;
use crate::engine::channel::{Channel, Demand, Need};
use crate::types::error::is_refusal;
use crate::types::mutex::Mutex;
use crate::types::ttl::ttl_duration;

/// The most leases on one stream. A server processes the messages of a stream in sequence, so a
/// slow one delays at most this many.
const LEASES_PER_STREAM: usize = 500;
/// The longest time between two checks. The task's timers stop while the machine is suspended, so a
/// loss is published at most this long after it wakes.
const MAX_SLEEP: Duration = Duration::from_secs(1);
/// The shortest time between two checks, so that leases with similar deadlines are handled
/// together.
const MIN_SLEEP: Duration = Duration::from_millis(10);

/// The keepalive streams of a client.
pub(crate) struct KeepaliveStreams {
    channel: Channel,
    options: CallOptions,
    /// Each lease has one sender. A queue holds at most two orders for each lease, because the task
    /// processes them immediately.
    streams: Mutex<Vec<WeakUnboundedSender<Order>>>,
}

enum Order {
    KeepAlive(LeaseEntry),
    Stop(i64),
}

/// Keeps a lease alive until it is dropped.
pub(crate) struct KeepaliveGuard {
    orders: UnboundedSender<Order>,
    lease: i64,
    _demand: Demand,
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
    pub(crate) fn keep(&self, validity: Arc<LeaseValidity>) -> KeepaliveGuard {
        let guard = KeepaliveGuard {
            _demand: self.channel.balancer.demand(Need::Session(validity.ttl())),
            orders: self.stream_with_room(),
            lease: validity.lease(),
        };
        let next = validity.counts_from().after(interval(validity.ttl()));
        let order = Order::KeepAlive(LeaseEntry { validity, next });
        let _ = guard.orders.send(order);
        guard
    }

    /// Starts the task of a stream if necessary. It ends when all senders of orders are dropped.
    fn stream_with_room(&self) -> UnboundedSender<Order> {
        let mut streams = self.streams.lock();
        streams.retain(|it| it.upgrade().is_some_and(|it| !it.is_closed()));
        let mut running = streams.iter().filter_map(WeakUnboundedSender::upgrade);
        if let Some(orders) = running.find(|it| it.strong_count() <= LEASES_PER_STREAM) {
            return orders;
        }

        let (orders, receiver) = unbounded_channel();
        let task = Task {
            leases: HashMap::new(),
            link: Link::new(self.channel.clone(), self.options),
        };
        let task = task.run(self.channel.clone(), receiver);
        self.channel.balancer.tasks.spawn(task);
        streams.push(orders.downgrade());
        orders
    }
}

impl Drop for KeepaliveGuard {
    fn drop(&mut self) {
        let _ = self.orders.send(Order::Stop(self.lease));
    }
}

struct Task {
    leases: HashMap<i64, LeaseEntry>,
    link: Link,
}

struct LeaseEntry {
    validity: Arc<LeaseValidity>,
    /// When the next renewal is due. Only a response moves it on.
    next: BootInstant,
}

impl LeaseEntry {
    /// Schedules the next renewal after a response. Like the lease's validity, the interval counts from
    /// the request. Check: `a_slow_response_does_not_postpone_the_next_renewal`.
    ///
    /// etcd's gRPC proxy responds only once in each third of the TTL. Renewals would drift against that
    /// schedule until each waits for all of it. So behind the proxy, the interval counts from the
    /// response, unless that has taken clearly longer than a third of the TTL.
    /// Checks: `a_proxy_that_renews_leases_on_its_own_schedule`; `becomes_calm_again_after_a_fault`.
    fn schedule(&mut self, now: BootInstant, is_behind_proxy: bool) {
        let (ttl, sent) = (self.validity.ttl(), self.validity.counts_from());
        let follows_proxy = is_behind_proxy && sent.until(now) < ttl * 2 / 5;
        let start = if follows_proxy { now } else { sent };
        self.next = start.after(interval(ttl));
    }
}

impl Drop for LeaseEntry {
    fn drop(&mut self) {
        self.validity.abandoned();
    }
}

impl Task {
    async fn run(mut self, channel: Channel, mut orders: UnboundedReceiver<Order>) {
        let mut wake = BootInstant::now();
        loop {
            let now = BootInstant::now();
            if now >= wake {
                if self.leases.values().any(|entry| entry.next <= now) {
                    channel.balancer.probes.notify_waiters();
                }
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
                () = channel.balancer.probes.notified() => wake = self.renew_early(),
                () = sleep(now.until(wake)) => {}
            }
        }
    }

    fn handle_order(&mut self, order: Order) {
        match order {
            Order::KeepAlive(entry) => {
                self.leases.insert(entry.validity.lease(), entry);
            }
            Order::Stop(lease) => {
                self.leases.remove(&lease);
            }
        }
    }

    /// Sends the renewals that are due soon, because another message wakes the server anyway.
    /// Returns when to check again.
    fn renew_early(&mut self) -> BootInstant {
        let now = BootInstant::now();
        for entry in self.leases.values_mut() {
            if now.until(entry.next) < entry.validity.ttl() / 10 {
                entry.next = now;
            }
        }
        self.check(now)
    }

    /// Publishes losses, opens the stream and sends renewals that are due. Returns when to check
    /// again.
    fn check(&mut self, now: BootInstant) -> BootInstant {
        // Lost leases are removed first: a renewal would prolong keys that their holders have given
        // up.
        self.leases
            .retain(|_, entry| entry.validity.state_at(now).loss().is_none());
        let is_closed = self.link.close_with_client();
        self.link.replace_late_stream(now);

        let mut wake = now.after(MAX_SLEEP);
        for entry in self.leases.values() {
            wake = wake.min(entry.validity.next_change(now));
            if entry.next <= now {
                self.link.renew(&entry.validity, now);
            } else {
                wake = wake.min(entry.next);
            }
        }
        if !self.leases.is_empty() && !is_closed {
            self.link.open();
        }

        let wake = self.link.late_from().map_or(wake, |late| late.min(wake));
        let wake = wake.max(now.after(MIN_SLEEP));
        for entry in self.leases.values() {
            entry.validity.due(wake);
        }
        wake
    }

    /// Handles an event. Returns when to check again at the latest.
    fn handle_event(&mut self, event: Event) -> BootInstant {
        let now = BootInstant::now();
        match event {
            Event::Opened => now,
            Event::Response(response, renewal) => self.on_response(response, renewal, now),
            Event::Ended(error) => {
                let is_refused = matches!(&error, Some(it) if is_refusal(it) && !it.retryable);
                if let Some(error) = &error {
                    tracing::debug!(%error, "a keepalive stream ended");
                }
                for entry in self.leases.values_mut() {
                    // Only a renewal shows whether the next stream works, so send it while most
                    // time is left.
                    entry.next = now;
                    if is_refused {
                        entry.validity.refused();
                    }
                }
                now
            }
        }
    }

    fn on_response(
        &mut self,
        response: LeaseKeepAliveResponse,
        renewal: PendingRenewal,
        now: BootInstant,
    ) -> BootInstant {
        let never = now.after(MAX_SLEEP);
        let Some(entry) = self.leases.get_mut(&response.id) else {
            return never;
        };

        let PendingRenewal { sent, revision, .. } = renewal;
        let ttl = ttl_duration(response.ttl);
        if ttl.is_zero() {
            entry
                .validity
                .unknown(response.header.into(), revision, now);
            self.leases.remove(&response.id);
            never
        } else {
            entry
                .validity
                .renewed(sent, ttl, response.header.into(), now);
            entry.schedule(now, self.link.leads_to_etcd_proxy());
            entry.next
        }
    }
}

/// The time between two renewals: a third of the TTL, minus a random part of up to a tenth. The
/// random part spreads the renewals of clients that started together.
fn interval(ttl: Duration) -> Duration {
    (ttl / 3).mul_f64(0.9 + fastrand::f64() / 10.0)
}
