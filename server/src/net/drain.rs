//! Moves the clients of a stopping member to the others, at the pace at which they arrive there.
//!
//! A reconnection costs as much as many renewals. If thousands of clients moved at once, the other
//! members would respond so late that leases would expire. So each connection with a watch or
//! keepalive stream gets its GOAWAY in turn, and a turn begins when an earlier client has left.
//!
//! The member accepts connections meanwhile, so a client without another endpoint can come back.
//!
//! The GOAWAYs of a member with a fault take turns here too, at a fixed pace.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore, watch};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout_at};

/// Enough to keep the other members busy, without a queue of handshakes ahead of their renewals.
const CONCURRENT_MOVES: usize = 4;
/// The pace of clients that leave before they have another connection.
const SHORTEST_TURN: Duration = Duration::from_millis(1);
/// The pace while no client completes its move.
const LONGEST_TURN: Duration = Duration::from_millis(250);
/// However slowly clients move, each has its turn within this part of the drain's time.
pub(crate) const TIME_FOR_TURNS: f64 = 0.75;

/// The connections of all shards that can be sent away.
#[derive(Debug)]
pub struct Drain {
    connections: Mutex<Connections>,
    turn: Semaphore,
}

#[derive(Debug, Default)]
struct Connections {
    /// By order of arrival.
    open: BTreeMap<u64, Arc<Departure>>,
    arrivals: u64,
}

/// Connects the drain with one connection and its streams.
#[derive(Debug, Default)]
pub struct Departure {
    turn: Notify,
    /// Whether the streams must end. Each of them has a receiver.
    streams: watch::Sender<bool>,
    stranded: Notify,
    /// Its client keeps it only in case another member fails.
    pub(super) is_spare: AtomicBool,
}

/// Keeps a connection in the drain until it is dropped.
pub(super) struct Registration<'a> {
    drain: &'a Drain,
    number: u64,
    pub(super) departure: Arc<Departure>,
}

impl Default for Drain {
    fn default() -> Self {
        Self {
            connections: Mutex::default(),
            turn: Semaphore::new(1),
        }
    }
}

impl Drain {
    pub(super) fn register(&self) -> Registration<'_> {
        let mut connections = self.connections.lock();
        let number = connections.arrivals;
        connections.arrivals += 1;
        Registration {
            drain: self,
            number,
            departure: connections.open.entry(number).or_default().clone(),
        }
    }

    /// Sends the oldest spare connection away. Returns false if there is none.
    pub(super) fn dismiss_spare(&self) -> bool {
        let connections = self.connections.lock();
        let mut open = connections.open.values();
        let spare = open.find(|it| it.is_spare.swap(false, Ordering::Relaxed));
        spare.inspect(|it| it.turn.notify_one()).is_some()
    }

    /// Returns to one caller at a time, each `gap` after the previous one.
    pub(super) async fn paced(&self, gap: Duration) {
        let _turn = self.turn.acquire().await;
        sleep(gap).await;
    }

    /// The number of connections that have yet to move.
    pub(crate) fn remaining(&self) -> usize {
        self.with_streams().len()
    }

    /// Returns when the clients have left or keep coming back, and at the latest at `deadline`.
    pub(crate) async fn run(&self, deadline: Instant) {
        let mut clients = self.with_streams();
        while timeout_at(deadline, send_away(&clients, deadline))
            .await
            .is_ok()
        {
            // A proxy that has not yet seen the failed readiness leads its share of them back.
            let returned = self.with_streams();
            if 4 * returned.len() >= 3 * clients.len() {
                return;
            }
            clients = returned;
        }
    }

    fn with_streams(&self) -> Vec<Arc<Departure>> {
        let connections = self.connections.lock();
        let open = connections.open.values();
        open.filter(|it| !it.streams.is_closed()).cloned().collect()
    }
}

/// Gives each client its turn, and waits until all have left.
async fn send_away(clients: &[Arc<Departure>], deadline: Instant) {
    let mut latest = Instant::now();
    let share = (deadline - latest).mul_f64(TIME_FOR_TURNS / clients.len().max(1) as f64);
    let mut pace = interval(SHORTEST_TURN);
    pace.set_missed_tick_behavior(MissedTickBehavior::Delay);

    let mut moving = FuturesUnordered::new();
    for client in clients {
        let has_room = async {
            while moving.len() >= CONCURRENT_MOVES {
                moving.next().await;
            }
            pace.tick().await;
        };
        let _overdue = timeout_at(latest.min(Instant::now() + LONGEST_TURN), has_room).await;
        latest += share;

        client.turn.notify_one();
        moving.push(client.streams.closed());
    }
    moving.collect().await
}

impl Departure {
    /// Returns when the connection must send GOAWAY.
    pub(super) async fn turn(&self) {
        self.turn.notified().await;
    }

    pub(super) fn note_stranded(&self) {
        self.stranded.notify_one();
    }

    /// Returns once the member has failed this connection's client, also if it did before the call.
    pub(super) async fn stranded(&self) {
        self.stranded.notified().await;
    }

    /// For a client that would not move its streams by itself.
    pub(super) fn end_streams(&self) {
        self.streams.send_replace(true);
    }

    /// Returns when a stream must end. Until then, the drain waits for the caller's stream.
    pub(crate) async fn stream_end(&self) {
        // It cannot fail, because this value holds the sender.
        self.streams.subscribe().wait_for(|ends| *ends).await.ok();
    }
}

impl Drop for Registration<'_> {
    fn drop(&mut self) {
        self.departure.end_streams();
        self.drain.connections.lock().open.remove(&self.number);
    }
}

#[cfg(test)]
mod tests {
    use tokio::task::JoinSet;
    use tokio::time::sleep;

    use super::*;

    const LIMIT: Duration = Duration::from_secs(20);

    /// Drains `count` clients that take `move_ms` for a move, and that come back as often as
    /// `returns` says for their number. Returns its duration and the times of the turns, in ms.
    async fn drain(count: u32, move_ms: u64, returns: fn(u32) -> u32) -> (u128, Vec<u128>) {
        let (drain, turns) = (Arc::new(Drain::default()), Arc::new(Mutex::new(Vec::new())));
        let _idle = drain.register();
        let _clients = JoinSet::from_iter((0..count).map(|number| {
            let (drain, turns) = (drain.clone(), turns.clone());
            async move {
                for _ in 0..=returns(number) {
                    let connection = drain.register();
                    let _stream = connection.departure.streams.subscribe();
                    connection.departure.turn().await;
                    turns.lock().push(Instant::now());
                    sleep(Duration::from_millis(move_ms)).await;
                }
            }
        }));
        sleep(Duration::from_secs(1)).await;

        let began = Instant::now();
        drain.run(began + LIMIT).await;
        let turns = Vec::from_iter(turns.lock().iter().map(|it| (*it - began).as_millis()));
        (began.elapsed().as_millis(), turns)
    }

    #[tokio::test(start_paused = true)]
    async fn the_pace_follows_the_moves_and_every_client_has_a_turn_in_time() {
        #[rustfmt::skip]
        let cases = [
            // Clients, ms per move, ms for all, most turns in a second.
            (0,      0,      0..1,           0),
            (2000,   0,      1990..2010,     1000),
            (1000,   20,     5000..5100,     200),
            (1500,   1000,   15_900..16_100, 105),
            (30_000, 0,      14_900..15_100, 2005),
            (6,      9000,   9000..9600,     6),
            (10,     60_000, 20_000..20_001, 8),
        ];
        for (count, move_ms, expected_ms, most) in cases {
            let (took_ms, turns) = drain(count, move_ms, |_| 0).await;
            assert!(expected_ms.contains(&took_ms), "{count}: {took_ms} ms");
            assert_eq!(turns.len(), count as usize);
            for second in turns.chunk_by(|a, b| a / 1000 == b / 1000) {
                assert!(second.len() <= most, "{count}: {}", second.len());
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn clients_that_come_back_get_another_turn_only_while_that_helps() {
        let (_, turns) = drain(90, 10, |number| u32::from(number % 3 == 0)).await;
        assert_eq!(turns.len(), 120, "behind a proxy");
        let (_, turns) = drain(90, 10, |_| u32::MAX).await;
        assert_eq!(turns.len(), 90, "without another endpoint");
    }
}
